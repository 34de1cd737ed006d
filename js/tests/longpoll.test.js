import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { LongPoll, Socket } from "../wingbeat.js";
import { fakeFetch, settle } from "./fake_fetch.js";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

/** The URL of a request that opens a session, without its random part. @param {URL} url */
const withoutNonce = (url) => url.href.replace(/.?_wingbeat_cursor=new-\w+$/, "");

/**
 * A transport that has started to poll, and all its events.
 * @param {import("node:test").TestContext} t
 * @param {string[]} [protocols]
 */
async function polling(t, protocols) {
  const server = fakeFetch(t);
  const transport = new LongPoll("ws://server/socket/websocket?a=1&vsn=2.0.0", protocols);
  /** @type {any[]} */
  const heard = [];
  transport.onopen = () => heard.push(["open"]);
  transport.onmessage = ({ data }) => heard.push(["message", data]);
  transport.onerror = (cause) => heard.push(["error", cause]);
  transport.onclose = (closed) => heard.push(["close", closed.code, closed.reason, closed.wasClean]);
  await settle();
  return { server, transport, heard };
}

/** @param {import("node:test").TestContext} t */
async function open(t) {
  const all = await polling(t);
  await all.server.poll.answer({ status: 410, token: "S", messages: [] });
  all.heard.length = 0;
  return all;
}

test("cl_a_long_poll_opens_with_a_session_and_polls_on", async (t) => {
  const { server, transport, heard } = await polling(t);
  assert.equal(transport.readyState, 0);
  assert.throws(() => transport.send("[]"), /still connecting/);
  assert.equal(withoutNonce(server.poll.url), "http://server/socket/longpoll?a=1&vsn=2.0.0");
  assert.match(server.poll.headers["Accept"] ?? "", /^application\/json; poll=[a-z0-9]+$/);
  await server.poll.answer({ status: 410, token: "S", messages: [] });
  assert.deepEqual([heard, transport.readyState], [[["open"]], 1]);
  assert.equal(server.poll.url.searchParams.get("token"), "S");
  await server.poll.answer({ status: 204, token: "T", messages: [] });
  assert.equal(server.poll.url.searchParams.get("token"), "T");
  assert.equal(server.count("GET"), 3);
});

test("cl_a_long_poll_is_asked_over_the_scheme_of_its_address", async (t) => {
  const server = fakeFetch(t);
  for (const [address, expected] of [
    ["wss://h/socket/websocket?x=%2Fwebsocket%3F", "https://h/socket/longpoll?x=%2Fwebsocket%3F"],
    ["ws://h/websocket/websocket", "http://h/websocket/longpoll"],
    ["http://h/socket/websocket?", "http://h/socket/longpoll?"],
  ]) {
    new LongPoll(String(address));
    await settle();
    assert.equal(withoutNonce(server.poll.url), expected);
  }
});

test("cl_messages_of_a_long_poll_come_one_by_one_in_order", async (t) => {
  const { server, transport, heard } = await open(t);
  transport.onmessage = ({ data }) => {
    heard.push(data);
    queueMicrotask(() => heard.push(`after ${data}`));
  };
  // The fake clock runs all due timers without a break. This lets microtasks run in between, like the real clock.
  /** @type {(() => void)[]} */
  const turns = [];
  const later = globalThis.setTimeout;
  t.mock.method(globalThis, "setTimeout", (/** @type {() => void} */ callback, /** @type {number} */ delay) =>
    delay > 0 ? later(callback, delay) : turns.push(callback),
  );
  await server.poll.answer({ status: 200, token: "S", messages: ["[1]", "[2]"] });
  for (const turn of turns) {
    turn();
    await null;
  }
  assert.deepEqual(heard, ["[1]", "after [1]", "[2]", "after [2]"]);
  assert.equal(server.count("GET"), 3);
});

test("cl_a_message_of_a_long_poll_that_is_no_json_is_binary", async (t) => {
  const { server, heard } = await open(t);
  const bytes = Buffer.from([2, 1, 1, 0x74, 0x65, 0, 255]);
  await server.poll.answer({ status: 200, token: "S", messages: [bytes.toString("base64"), '{"topic":1}', "not-base64"] });
  // The format of Phoenix since 1.8.17.
  await server.poll.answer({ status: 200, token: "S", messages: [{ binary: bytes.toString("base64") }] });
  const [[, data], ...rest] = heard;
  for (const bytesHeard of [data, rest.pop()?.[1]]) {
    assert.ok(bytesHeard instanceof ArrayBuffer);
    assert.deepEqual(Buffer.from(bytesHeard), bytes);
  }
  assert.deepEqual(rest, [["message", '{"topic":1}'], ["message", "not-base64"]]);
});

test("cl_what_a_server_that_marks_bytes_sends_as_a_string_is_text", async (t) => {
  const { server, heard } = await open(t);
  assert.equal(server.poll.url.searchParams.get("_wingbeat_binary"), "object");
  const messages = ["aGk=", { binary: "aGk=" }];
  await server.poll.answer({ status: 200, token: "S", messages, cursor: 2, binary: "object" });
  assert.deepEqual(heard[0], ["message", "aGk="]);
  assert.deepEqual(Buffer.from(heard[1]?.[1]).toString(), "hi");
});

test("cl_frames_of_one_turn_go_in_one_request", async (t) => {
  const { server, transport } = await open(t);
  transport.send('["1"]');
  transport.send(Uint8Array.from([9, 0, 1, 2, 255]).subarray(1));
  transport.send(Uint8Array.from([3]).buffer);
  assert.equal(transport.bufferedAmount, 5 + 8 + 4);
  await settle();
  assert.equal(server.post.url.href, "http://server/socket/longpoll?a=1&vsn=2.0.0&token=S");
  assert.equal(server.post.headers["Content-Type"], "application/x-ndjson");
  assert.deepEqual(server.post.lines, ['["1"]', "AAEC/w==", "Aw=="]);
  await server.post.answer({ status: 200 });
  assert.equal(transport.bufferedAmount, 0);
  assert.equal(server.count("POST"), 1);
});

test("cl_one_request_carries_frames_at_a_time", async (t) => {
  const { server, transport } = await open(t);
  transport.send("[1]");
  await settle();
  transport.send("[2]");
  await settle();
  transport.send("[3]");
  await settle();
  assert.equal(server.count("POST"), 1);
  await server.post.answer({ status: 200 });
  assert.deepEqual(server.post.lines, ["[2]", "[3]"]);
  await server.post.answer({ status: 200 });
  assert.equal(server.count("POST"), 2);
  transport.send("[4]");
  await settle();
  assert.deepEqual(server.post.lines, ["[4]"]);
});

test("cl_a_request_carries_a_hundred_frames", async (t) => {
  const { server, transport } = await open(t);
  for (let n = 0; n < 250; n++) transport.send(`[${n}]`);
  await settle();
  /** @type {number[]} */
  const counts = [];
  for (const first of ["[0]", "[100]", "[200]"]) {
    assert.equal(server.post.lines[0], first);
    counts.push(server.post.lines.length);
    await server.post.answer({ status: 200 });
  }
  assert.deepEqual(counts, [100, 100, 50]);
});

test("a request carries 128 KiB, and up to 1 MiB after a fast one", async (t) => {
  const { server, transport } = await open(t);
  for (let n = 0; n < 40; n++) transport.send(`["${"x".repeat(60_000)}"]`);
  await settle();
  /** @type {number[]} */
  const counts = [];
  for (const ms of [100, 15_000, 0]) {
    counts.push(server.post.lines.length);
    mock.timers.tick(ms);
    await server.post.answer({ status: 200 });
  }
  assert.deepEqual(counts, [2, 17, 5]);
});

test("cl_text_that_is_no_array_has_a_request_to_itself", async (t) => {
  const { server, transport } = await open(t);
  for (const frame of ["[1]", '{"topic":"a"}', '{"topic":"b"}', "[2]"]) transport.send(frame);
  await settle();
  /** @type {string[][]} */
  const sent = [];
  for (let n = 0; n < 4; n++) {
    sent.push([String(server.post.headers["Content-Type"]), ...server.post.lines]);
    await server.post.answer({ status: 200 });
  }
  assert.deepEqual(sent, [
    ["application/x-ndjson", "[1]"],
    ["application/json", '{"topic":"a"}'],
    ["application/json", '{"topic":"b"}'],
    ["application/x-ndjson", "[2]"],
  ]);
});

test("cl_ends_of_a_long_poll", async (t) => {
  for (const [answer, code, reason] of /** @type {[any, number, string][]} */ ([
    [{ status: 410, token: "T", messages: [] }, 3410, "session_gone"],
    [{ status: 403 }, 3410, "session_gone"],
    [{ status: 500 }, 1011, "internal server error"],
    [null, 1011, "internal server error"],
    [7, 1011, "internal server error"],
  ])) {
    const { server, transport, heard } = await open(t);
    await server.poll.answer(answer);
    assert.deepEqual(heard.map(([what]) => what), ["error", "close"], reason);
    assert.deepEqual(heard[1], ["close", code, reason, false]);
    assert.equal(transport.readyState, 3);
    transport.send("[1]");
    await settle();
    assert.deepEqual([server.count("GET"), server.count("POST")], [2, 0], "nothing is asked any more");
    t.mock.restoreAll();
  }
});

test("a 403 is a refused login only for the request that opens a session", async (t) => {
  const server = fakeFetch(t);
  let calls = 0;
  const params = () => ({ token: `login${++calls}` });
  const socket = new Socket("ws://server/socket", { transport: LongPoll, params, reconnectAfterMs: () => 10 });
  /** @type {unknown[]} */
  const heard = [];
  socket.onError(({ cause }) => heard.push(cause));
  socket.onClose(({ code, reason }) => heard.push(code, reason));
  socket.connect();
  await settle();
  await server.poll.answer({ status: 410, token: "S", messages: [] });
  await server.poll.answer({ status: 403 });
  assert.deepEqual(heard.splice(0), [410, 3410, "session_gone"]);
  mock.timers.tick(10);
  await settle();
  assert.equal(server.poll.url.searchParams.get("token"), "login2");
  await server.poll.answer({ status: 403 });
  assert.deepEqual(heard, [403, 1008, "forbidden"]);
  socket.disconnect();
});

test("cl_a_request_that_fails_ends_a_long_poll", async (t) => {
  for (const end of [{ status: 410 }, { status: 408 }, null]) {
    const { server, transport, heard } = await open(t);
    transport.send("[1]");
    await settle();
    transport.send("[2]");
    const { post, poll } = server;
    await (end ? post.answer(end) : post.lose());
    assert.deepEqual(heard, [["error", end?.status ?? 0], ["close", 1011, "internal server error", false]]);
    assert.ok(poll.signal.aborted);
    assert.equal(server.count("POST"), 1);
    t.mock.restoreAll();
  }
});

test("cl_requests_have_a_timeout", async (t) => {
  const { server, transport, heard } = await open(t);
  transport.timeout = 300;
  await server.poll.answer({ status: 204, token: "S", messages: [] });
  mock.timers.tick(299);
  await settle();
  assert.equal(heard.length, 0);
  mock.timers.tick(1);
  await settle();
  assert.deepEqual(heard.map(([what]) => what), ["error", "close"]);
});

test("cl_a_lost_answer_is_asked_for_again_where_the_server_counts", async (t) => {
  const { server, heard } = await open(t);
  assert.equal(server.poll.url.searchParams.get("_wingbeat_cursor"), "0");
  await server.poll.answer({ status: 200, token: "S", messages: ["[1]", "[2]"], cursor: 2 });
  for (const delay of [100, 500, 2000]) {
    const before = server.count("GET");
    assert.equal(server.poll.url.searchParams.get("_wingbeat_cursor"), "2");
    await server.poll.lose();
    mock.timers.tick(delay - 1);
    await settle();
    assert.equal(server.count("GET"), before, `${delay}`);
    mock.timers.tick(1);
    await settle();
    assert.equal(server.count("GET"), before + 1, `${delay}`);
  }
  await server.poll.answer({ status: 200, token: "S", messages: ["[3]"], cursor: 3 });
  assert.deepEqual(heard.map(([, data]) => data), ["[1]", "[2]", "[3]"]);
  // A response resets the number of retries. After the last retry, the connection closes.
  for (const delay of [100, 500, 2000, 0]) {
    await server.poll.lose();
    mock.timers.tick(delay);
    await settle();
  }
  assert.deepEqual(heard.at(-1), ["close", 1011, "internal server error", false]);
});

test("cl_what_counts_answers_leaves_the_params_of_the_application_alone", async (t) => {
  const server = fakeFetch(t);
  new LongPoll("ws://server/socket/websocket?cursor=mine&vsn=2.0.0");
  await settle();
  await server.poll.answer({ status: 410, token: "S", messages: [] });
  await server.poll.answer({ status: 200, token: "S", messages: ["[1]"], cursor: 1 });
  const { searchParams } = server.poll.url;
  assert.deepEqual([searchParams.getAll("cursor"), searchParams.get("_wingbeat_cursor")], [["mine"], "1"]);
});

test("cl_a_lost_answer_ends_it_where_the_server_does_not_count", async (t) => {
  const { server, heard } = await open(t);
  await server.poll.answer({ status: 204, token: "S", messages: [] });
  assert.equal(server.poll.url.searchParams.get("_wingbeat_cursor"), null);
  await server.poll.lose();
  assert.deepEqual(heard.map(([what]) => what), ["error", "close"]);
});

test("cl_closing_a_long_poll_sends_what_is_left", async (t) => {
  const { server, transport, heard } = await open(t);
  transport.send("[1]");
  await settle();
  transport.send("[2]");
  transport.close(3000, "bye");
  transport.send("[3]");
  await settle();
  assert.equal(transport.readyState, 2);
  await server.poll.answer({ status: 200, token: "S", messages: ["[0]"], cursor: 1 });
  assert.deepEqual([server.poll.url.searchParams.get("_wingbeat_cursor"), server.poll.signal.aborted], ["1", false]);
  await server.post.answer({ status: 200 });
  assert.deepEqual([server.post.lines, server.post.keepalive], [["[2]"], true]);
  await server.post.answer({ status: 200 });
  assert.deepEqual([heard, transport.readyState], [[["close", 3000, "bye", true]], 3]);
  assert.ok(server.poll.signal.aborted);
  transport.close();
  await settle();
  assert.equal(heard.length, 1);
});

test("a poll that fails while closing ends the polls, but not the POSTs", async (t) => {
  const { server, transport, heard } = await open(t);
  transport.send("[1]");
  transport.close();
  await server.poll.answer({ status: 500 });
  assert.deepEqual([server.count("GET"), server.post.signal.aborted], [2, false]);
  await server.post.answer({ status: 200 });
  assert.deepEqual(heard, [["close", 1005, "", true]]);
});

test("each small POST outlives its page, and no poll does", async (t) => {
  const { server, transport } = await open(t);
  for (const letters of [15_000, 17_000]) {
    transport.send(`["${"x".repeat(letters)}"]`);
    await settle();
    assert.deepEqual([server.post.keepalive, server.poll.keepalive], [letters < 16_000, false]);
    await server.post.answer({ status: 200 });
  }
});

test("cl_what_is_said_last_is_sent_before_the_page_is_gone", async (t) => {
  const { server, transport } = await open(t);
  transport.send("[1]");
  transport.close();
  assert.deepEqual([server.post.lines, server.post.keepalive], [["[1]"], true], "at once, without a turn between");
});

test("cl_what_is_said_last_is_measured_in_bytes", async (t) => {
  for (const [letter, times, keepalive] of /** @type {[string, number, boolean][]} */ ([
    ["x", 59_995, true],
    ["x", 59_996, false],
    ["ż", 29_997, true],
    ["ż", 29_998, false],
    ["🐦", 14_998, true],
    ["🐦", 14_999, false],
  ])) {
    const { server, transport } = await open(t);
    transport.send(`["${letter.repeat(times)}"]`);
    transport.close();
    assert.equal(server.post.keepalive, keepalive, `${letter} ${times}`);
    t.mock.restoreAll();
  }
});

test("cl_messages_that_come_after_closing_are_not_heard", async (t) => {
  const { server, transport, heard } = await open(t);
  transport.onmessage = () => {
    heard.push("message");
    transport.close();
  };
  await server.poll.answer({ status: 200, token: "S", messages: ["[1]", "[2]"] });
  assert.deepEqual(heard, ["message", ["close", 1005, "", true]]);
});

test("cl_handlers_that_throw_do_not_stop_a_long_poll", async (t) => {
  /** @type {unknown[]} */
  const surfaced = [];
  t.mock.method(globalThis, "queueMicrotask", (/** @type {() => void} */ callback) => {
    try {
      callback();
    } catch (error) {
      surfaced.push(/** @type {Error} */ (error).message);
    }
  });
  const { server, transport } = await polling(t);
  let closed = 0;
  for (const name of /** @type {const} */ (["onopen", "onerror", "onclose"])) {
    transport[name] = () => {
      if (name === "onclose") closed += 1;
      throw new Error(name);
    };
  }
  await server.poll.answer({ status: 410, token: "S", messages: [] });
  assert.deepEqual([server.count("GET"), transport.readyState], [2, 1], "it polls on");
  await server.poll.answer({ status: 500 });
  assert.deepEqual([closed, transport.readyState], [1, 3]);
  assert.deepEqual(surfaced, ["onopen", "onerror", "onclose"]);
});

test("cl_closing_before_anything_was_asked", async (t) => {
  const server = fakeFetch(t);
  const transport = new LongPoll("ws://server/socket/websocket");
  let closed = 0;
  transport.onclose = ({ code }) => (closed = code);
  transport.close();
  await settle();
  assert.deepEqual([server.count("GET"), closed], [0, 1005]);
});

test("cl_the_auth_token_travels_in_a_header", async (t) => {
  const { server, transport } = await polling(t, ["phoenix", "base64url.bearer.phx.dG9rPj9-"]);
  assert.equal(server.poll.headers["X-Phoenix-AuthToken"], "tok>?~");
  await server.poll.answer({ status: 410, token: "S", messages: [] });
  transport.send("[1]");
  await settle();
  assert.equal(server.post.headers["X-Phoenix-AuthToken"], "tok>?~");
});

test("cl_a_socket_joins_by_long_poll", async (t) => {
  const server = fakeFetch(t);
  const socket = new Socket("ws://server/socket", { transport: LongPoll, params: { token: "mine" }, authToken: "x" });
  socket.connect();
  await settle();
  assert.equal(withoutNonce(server.poll.url), "http://server/socket/longpoll?token=mine&vsn=2.0.0&phx_history=1");
  const channel = socket.channel("room:1");
  channel.join();
  await server.poll.answer({ status: 410, token: "S", messages: [] });
  assert.equal(server.poll.url.searchParams.get("token"), "S");
  const [joinRef, ref] = JSON.parse(String(server.post.lines[0]));
  await server.post.answer({ status: 200 });
  const reply = [joinRef, ref, "room:1", "phx_reply", { status: "ok", response: {} }];
  await server.poll.answer({ status: 200, token: "S", messages: [JSON.stringify(reply)] });
  assert.equal(channel.state, "joined");
  // There are no heartbeats: for a minute, nothing is sent besides polls.
  for (let n = 0; n < 6; n++) {
    mock.timers.tick(10_000);
    await server.poll.answer({ status: 204, token: "S", messages: [] });
  }
  assert.equal(server.count("POST"), 1);
  socket.disconnect();
  await settle();
  assert.equal(socket.connectionState(), "closed");
});

test("cl_a_socket_without_a_websocket_polls", (t) => {
  const scope = /** @type {any} */ (globalThis);
  const { WebSocket } = scope;
  t.after(() => (scope.WebSocket = WebSocket));
  scope.WebSocket = undefined;
  const socket = new Socket("ws://server/socket");
  assert.equal(socket.transport, LongPoll);
  assert.equal(socket.getLongPollTransport(), LongPoll);
});

test("cl_longpoller_timeout_is_handed_to_the_transport", async (t) => {
  const server = fakeFetch(t);
  new Socket("ws://server/socket", { transport: LongPoll, longpollerTimeout: 50 }).connect();
  await settle();
  mock.timers.tick(50);
  assert.ok(server.poll.signal.aborted);
});

test("a large message that ends the session closes with 1009", async (t) => {
  for (const [text, code] of /** @type {const} */ ([["x".repeat(200_000), 1011], ["é".repeat(200_000), 1009]])) {
    const { server, transport, heard } = await open(t);
    transport.send(`[${text}`);
    await settle();
    await server.post.answer({ status: 408 });
    assert.deepEqual(heard.at(-1).slice(0, 2), ["close", code]);
  }
});

test("a message that is too big for the server closes with 1009", async (t) => {
  for (const [text, code] of /** @type {const} */ ([["x".repeat(7_999_999), 1011], ["é".repeat(4_000_000), 1009]])) {
    const { server, transport, heard } = await open(t);
    transport.send(`[${text}`);
    await settle();
    await server.post.lose();
    assert.deepEqual(heard.at(-1).slice(0, 2), ["close", code]);
  }
});

test("each POST has the next number", async (t) => {
  const { server, transport } = await open(t);
  for (const number of [1, 2, 3]) {
    transport.send("[1]");
    await settle();
    assert.equal(server.post.headers["Accept"], `application/json; post=${number}`);
    await server.post.answer({ status: 200 });
  }
});

test("no two GETs have the same Accept, even in different sessions", async (t) => {
  const { server } = await polling(t);
  const accepts = new Set();
  for (const _session of [1, 2]) {
    for (const status of [410, 204, 204]) {
      accepts.add(server.poll.headers.Accept);
      await server.poll.answer({ status, token: "S", messages: [] });
    }
    new LongPoll("ws://server/socket/websocket?a=1&vsn=2.0.0");
    await settle();
  }
  assert.equal(accepts.size, 6);
});

test("no two sessions are opened with the same URL", async (t) => {
  const { server } = await polling(t);
  const first = server.poll.url.href;
  new LongPoll("ws://server/socket/websocket?a=1&vsn=2.0.0");
  await settle();
  assert.notEqual(server.poll.url.href, first);
});

test("a response may take any time while its bytes keep coming", async (t) => {
  const { server, heard } = await open(t);
  const parts = await server.poll.begin();
  for (const byte of Buffer.from(JSON.stringify({ status: 200, token: "S", messages: ['["ż🐦"]'] }))) {
    mock.timers.tick(19_999);
    parts.enqueue(Uint8Array.of(byte));
    await settle();
  }
  parts.close();
  await settle();
  assert.deepEqual(heard.splice(0), [["message", '["ż🐦"]']]);

  (await server.poll.begin()).enqueue(Buffer.from("{"));
  await settle();
  mock.timers.tick(20_000);
  await settle();
  assert.deepEqual(heard.map(([what]) => what), ["error", "close"]);
});

test("a POST has the time that its body needs on a slow link, up to five minutes", async (t) => {
  for (const [letters, ms] of /** @type {const} */ ([[19_998, 30_000], [1_000_000, 300_000]])) {
    const { server, transport } = await open(t);
    const polled = await server.poll.begin();
    transport.send(`[${"€".repeat(letters)}]`);
    await settle();
    for (let waited = 0; waited < 20_000 + ms; waited += 10_000) {
      assert.ok(!server.post.signal.aborted, `after ${waited} ms`);
      polled.enqueue(Buffer.from(" "));
      await settle();
      mock.timers.tick(10_000);
    }
    assert.ok(server.post.signal.aborted);
    t.mock.restoreAll();
  }
});

test("a session that fails gives up its POST and the messages that wait", async (t) => {
  const { server, transport } = await open(t);
  transport.send("[1]");
  await settle();
  transport.send("[2]");
  await server.poll.answer({ status: 500 });
  assert.deepEqual([server.post.signal.aborted, server.count("POST")], [true, 1]);
});

test("a session that fails begins no POST for a message of the same turn", async (t) => {
  const { server, transport } = await open(t);
  const failed = server.poll.answer({ status: 500 });
  transport.send("[1]");
  await failed;
  await settle();
  assert.equal(server.count("POST"), 0);
});

test("the token of the session replaces only the param with that name", async (t) => {
  const server = fakeFetch(t);
  for (const [query, expected] of /** @type {const} */ ([
    ["", []],
    ["?token=mine", []],
    ["?a=1&token=mine&vsn=2", ["a=1", "vsn=2"]],
    ["?my_token=1&token%5Bid%5D=2", ["my_token=1", "token[id]=2"]],
  ])) {
    new LongPoll(`ws://server/socket/websocket${query}`);
    await settle();
    await server.poll.answer({ status: 410, token: "a+b=&", messages: [] });
    const pairs = [...server.poll.url.searchParams].map((pair) => pair.join("="));
    assert.deepEqual(pairs, [...expected, "token=a+b=&", "_wingbeat_cursor=0", "_wingbeat_binary=object"]);
  }
});

for (const [cursor, hasAuthToken] of [[0, true], [0, false], [undefined, true]]) {
  test(`the session's token is in a header if the server takes it there: cursor ${cursor}, authToken ${hasAuthToken}`, async (t) => {
    const { server, transport } = await polling(t, hasAuthToken ? ["phoenix", "base64url.bearer.phx.YQ"] : undefined);
    await server.poll.answer({ status: 410, token: "S", messages: [], cursor });
    const first = server.poll;
    await first.answer({ status: 204, token: "S", messages: [], cursor });
    transport.send("[]");
    await settle();
    for (const { url, headers } of [first, server.poll, server.post]) {
      const places = [url.searchParams.get("token"), headers["X-Phoenix-LongPoll-Token"]];
      assert.deepEqual(places, cursor === 0 && hasAuthToken ? [null, "S"] : ["S", undefined]);
    }
  });
}
