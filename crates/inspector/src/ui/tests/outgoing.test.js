// Tests the requests for sending messages, and that a recorded message can be sent again unchanged. A test called
// `cl_in14_..` covers row IN14 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it by name.

import assert from "node:assert/strict";
import { test } from "node:test";
import { draftOf, outgoing } from "../outgoing.js";
import { row } from "./rows.js";

test("cl_in14_each_kind_of_frame_can_be_sent_either_way", () => {
  const channel = { kind: "channel", topic: " room:1 ", event: "said", payload: '{"a": 1}' };
  for (const [from, draft, expected] of /** @type {["client" | "server", any, any][]} */ ([
    ["server", channel, ["send", { kind: "text", text: '[null,null,"room:1","said",{"a":1}]' }]],
    [
      "client",
      { ...channel, joinRef: "3", ref: "9" },
      ["send", { kind: "text", text: '["3","9","room:1","said",{"a":1}]' }],
    ],
    ["server", { ...channel, payload: "" }, ["send", { kind: "text", text: '[null,null,"room:1","said",{}]' }]],
    ["client", { kind: "text", text: " as it is " }, ["send", { kind: "text", text: " as it is " }]],
    ["server", { kind: "binary", hex: "00 ff" }, ["send", { kind: "binary", base64: "AP8=" }]],
    ["server", { kind: "raw", hex: "81 05 48 65 6C 6c 6f" }, ["sendRaw", { hex: "810548656c6c6f" }]],
  ])) {
    const [event, payload] = expected;
    assert.deepEqual(outgoing(7, from, draft), [event, { connection: 7, from, ...payload }]);
  }
});

test("cl_in14_what_cannot_be_sent_is_told_in_words", () => {
  for (const [draft, words] of /** @type {[any, RegExp][]} */ ([
    [{ kind: "channel", event: "said" }, /topic/],
    [{ kind: "channel", topic: "room:1" }, /event/],
    [{ kind: "channel", topic: "room:1", event: "said", payload: "{a}" }, /not JSON/],
    [{ kind: "raw", hex: "" }, /bytes of a frame/],
  ])) {
    assert.throws(() => outgoing(1, "server", draft), words);
  }
});

test("cl_in14_what_was_said_can_be_said_again", () => {
  const opened = (/** @type {string} */ text, /** @type {object} */ known, /** @type {unknown} */ tree) =>
    /** @type {any} */ ({
      row: row({ message_bytes: text.length, ...known }),
      views: [
        { name: "JSON", tree },
        { name: "Base64", text: btoa(text) },
      ],
    });
  const said = '["3",null,"room:1","said",{"b":1.0,"a":9007199254740993}]';
  const again = draftOf(opened(said, {}, JSON.parse(said)));
  assert.equal(again?.kind, "channel");
  assert.deepEqual(outgoing(1, "client", again ?? { kind: "" })[1], {
    connection: 1,
    from: "client",
    kind: "text",
    text: said,
  });
  assert.deepEqual(draftOf(opened("Hello", {}, null)), {
    from: "client",
    kind: "text",
    text: "Hello",
    recorded: "Hello",
  });
  assert.deepEqual(draftOf(opened("\x00\xff", { kind: "binary" }, null)), {
    from: "client",
    kind: "binary",
    hex: "00 ff",
  });
  assert.equal(draftOf(opened("cut sho", { message_bytes: 9 }, null)), null);
  assert.equal(draftOf(opened("", { kind: "ping", fragments: 0 }, null)), null);
});

test("the_form_does_not_change_a_message_that_is_sent_again", () => {
  const sent = (/** @type {string} */ text, edit = (/** @type {string} */ shown) => shown) => {
    const views = [
      { name: "JSON", tree: text.startsWith("[") },
      { name: "Base64", text: btoa(text) },
    ];
    const opened = /** @type {any} */ ({ row: row({ message_bytes: text.length }), views });
    const draft = draftOf(opened) ?? assert.fail("no draft");
    const inField = edit((draft.text ?? "").replace(/\r\n?/g, "\n"));
    return /** @type {{text: string}} */ (outgoing(1, "client", { ...draft, text: inField })[1]).text;
  };
  for (const text of ['[1,2,"room:1","said",{}]', '["","1"," a","",{}]', "PUB a 2\r\nhi\r\n", "a\rb\nc\r\n"]) {
    assert.equal(sent(text), text);
  }
  const edited = sent("PUB a 2\r\nhi\r\n", (shown) => shown.replace("hi", "ho"));
  assert.equal(edited, "PUB a 2\r\nho\r\n");
});

test("a_masked_secret_is_not_sent_until_the_user_replaces_it", () => {
  const again = (/** @type {string} */ text, /** @type {number[][]} */ masked, kind = "text", isJson = false) => {
    const views = [
      { name: "JSON", tree: isJson },
      { name: "Base64", text: btoa(text) },
    ];
    const opened = { row: row({ message_bytes: text.length, kind }), views, masked };
    return draftOf(/** @type {any} */ (opened)) ?? assert.fail("no draft");
  };
  const text = again('{"a":"***","pin":"**"}', [[17, 21]]);
  assert.equal(text.text, '{"a":"***","pin":"‹masked›"}');
  const channel = again('["1","1","room:a","phx_join",{"token":"***"}]', [[39, 42]], "text", true);
  assert.equal(channel.kind, "channel");
  const binary = again("*\xa2**", [[1, 4]], "binary");
  assert.equal(binary.hex, "2a ** ** **");
  for (const draft of [text, channel, binary, { ...binary, kind: "raw" }]) {
    assert.throws(() => outgoing(1, "client", draft), /masked secret/);
  }
  const [, sent] = outgoing(1, "client", { ...text, text: '{"a":"***","pin":1234}' });
  assert.deepEqual(sent, { connection: 1, from: "client", kind: "text", text: '{"a":"***","pin":1234}' });
});
