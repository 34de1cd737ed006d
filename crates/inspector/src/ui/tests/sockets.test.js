// Tests how connections are described and found in the list of sockets. Node has no page, so `sockets.js` must not use
// one while it loads. A test called `cl_in2_..` covers row IN2 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec`
// finds it by name.

import assert from "node:assert/strict";
import { test } from "node:test";
import { describe, isFound, programOf } from "../sockets.js";

const said = { frames: 2, messages: 2, wireBytes: 1234 };
/** @type {import("../protocol.js").Connection} */
const open = {
  id: 3,
  url: "wss://example.com/socket/websocket?vsn=2.0.0",
  status: 101,
  isOpen: true,
  openedAt: 1000,
  client: "127.0.0.1:50501",
  userAgent: "Mozilla/5.0 (X11; Linux x86_64; rv:146.0) Gecko/20100101 Firefox/146.0",
  socketId: "users:7",
  version: "HTTP/1.1",
  topics: ["chat:global"],
  fromClient: said,
  fromServer: { ...said, messages: 1000 },
  forgotten: 0,
};
const end = { at: 1002.5, by: null, code: 1006, name: "lost without a Close", reason: "", isClean: false };

test("cl_in2_a_connection_in_few_words", () => {
  for (const [known, expected] of /** @type {[object, string[]][]} */ ([
    [
      { rtt: 0.0004, queueBytes: 12_345 },
      [
        "3 /socket/websocket",
        "1 min 5 s",
        "users:7 · 127.0.0.1:50501 · Firefox 146",
        "↑ 2 (1.23 kB) ↓ 1,000 (1.23 kB) · 0.4 ms · 12.3 kB wait",
      ],
    ],
    [
      { isOpen: false, end, socketId: null, userAgent: null },
      ["3 /socket/websocket", "lost 1006", "127.0.0.1:50501", "↑ 2 (1.23 kB) ↓ 1,000 (1.23 kB)"],
    ],
    [
      { isOpen: false, socketId: null, userAgent: null },
      ["3 /socket/websocket", "end unknown", "127.0.0.1:50501", "↑ 2 (1.23 kB) ↓ 1,000 (1.23 kB)"],
    ],
    [
      { isOpen: false, status: 403 },
      ["3 /socket/websocket", "refused 403", "users:7 · 127.0.0.1:50501 · Firefox 146", ""],
    ],
    [
      { status: 200, version: "HTTP/2.0" },
      [
        "3 /socket/websocket",
        "1 min 5 s",
        "users:7 · 127.0.0.1:50501 · Firefox 146",
        "↑ 2 (1.23 kB) ↓ 1,000 (1.23 kB)",
      ],
    ],
  ])) {
    assert.deepEqual(describe({ ...open, ...known }, 1065), expected);
  }
});

test("cl_in7_sockets_are_found_by_what_is_known_of_them", () => {
  for (const [search, expected] of /** @type {[string, boolean][]} */ ([
    ["", true],
    ["chat:global", true],
    ["USERS:7 firefox", true],
    ["#3", true],
    ["open", true],
    ["lost", false],
    ["chrome", false],
  ])) {
    assert.equal(isFound(open, search), expected, search);
  }
});

test("cl_in2_programs_by_their_names", () => {
  const chrome =
    "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/143.0.0.0 Safari/537.36";
  for (const [agent, expected] of /** @type {[string, string][]} */ ([
    [chrome, "Chrome 143"],
    [chrome.replace("Chrome", "HeadlessChrome"), "Chrome 143"],
    [`${chrome} Edg/143.0.0.0`, "Edge 143"],
    ["Mozilla/5.0 (Macintosh) AppleWebKit/605.1.15 (KHTML, like Gecko) Version/19.1 Safari/605.1.15", "Safari 19"],
    ["curl/8.14.1", "curl 8.14.1"],
    ["", ""],
  ])) {
    assert.equal(programOf(agent), expected);
  }
});
