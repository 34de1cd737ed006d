// Tests the suggestions for filters, and which words look like unknown keys. In the examples, `|` is the cursor. A test
// called `cl_in7_..` covers row IN7 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it by name.

import assert from "node:assert/strict";
import { test } from "node:test";
import { complete, suggest, unknownKeys } from "../completion.js";

const choices = [
  { name: "client", about: "Who has asked." },
  { name: "server", about: "Who has accepted." },
];
const KEYS = [
  { name: "from", about: "Who said it.", example: "from:client", choices },
  { name: "topic", about: "What it is about.", example: "topic:chat:*", choices: [] },
  { name: "time", about: "How long after.", example: "time:>2s", choices: [] },
];
const known = (/** @type {string} */ key) => (key === "topic" ? ["chat:global", "my room"] : []);

test("cl_in7_a_filter_is_completed_where_the_cursor_stands", () => {
  for (const [text, expected] of /** @type {[string, string[]][]} */ ([
    ["", ["from:", "topic:", "time:"]],
    ["t|", ["topic:", "time:"]],
    ["hello -f|", ["from:"]],
    ["(from:|", ["client", "server"]],
    ["from:s|", ["server"]],
    ["from:client,s|", ["server"]],
    ["from:client|", []],
    ["FROM:C|", ["client"]],
    ["topic:|", ["chat:global", '"my room"']],
    ["topic:chat:|", ["chat:global"]],
    ["https:|", []],
    ['"t|', []],
    ["/t|", []],
    ["t| from:client", ["topic:", "time:"]],
  ])) {
    const cursor = text.includes("|") ? text.indexOf("|") : text.length;
    const found = suggest(text.replace("|", ""), cursor, KEYS, known).map((suggestion) => suggestion.text);
    assert.deepEqual(found, expected, text);
  }
});

test("cl_in7_what_is_chosen_takes_the_place_of_what_was_begun", () => {
  for (const [text, chosen, expected] of /** @type {[string, string, string][]} */ ([
    ["-f|", "from:", "-from:|"],
    ["from:cl|", "client", "from:client |"],
    ["from:client,s| hello", "server", "from:client,server| hello"],
    ["topic:|", '"my room"', 'topic:"my room" |'],
  ])) {
    const cursor = text.indexOf("|");
    const plain = text.replace("|", "");
    const suggestion = suggest(plain, cursor, KEYS, known).find(({ text }) => text === chosen);
    assert.ok(suggestion, text);
    const [completed, at] = complete(plain, cursor, suggestion);
    assert.equal(`${completed.slice(0, at)}|${completed.slice(at)}`, expected);
  }
});

test("cl_in7_what_only_looks_like_a_key_is_told", () => {
  for (const [text, expected] of /** @type {[string, string[]][]} */ ([
    ["latency:>1ms", ["latency"]],
    ["from:client (-is:x or TIME:>1s)", ["is"]],
    ['topic:chat:global "a: b:c" /a:b/ $.a=b:c', []],
  ])) {
    assert.deepEqual(unknownKeys(text, KEYS), expected, text);
  }
});
