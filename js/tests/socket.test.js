import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { LongPoll, RECONNECT_DELAYS, Serializer, Socket } from "../wingbeat.js";
import { connected, FakeTransport, fakePage, fakeSocket, joined, latest } from "./fake.js";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

const dials = () => FakeTransport.dialled.length;

test("cl_j1_reconnects_with_growing_delays_until_a_connection_lasts", () => {
  const socket = fakeSocket({ reconnectAfterMs: (tries) => RECONNECT_DELAYS[tries - 1] ?? 5000 });
  socket.connect();
  for (const delay of RECONNECT_DELAYS) {
    const before = dials();
    latest().refuse();
    mock.timers.tick(delay - 1);
    assert.equal(dials(), before, `${delay}`);
    mock.timers.tick(1);
    assert.equal(dials(), before + 1, `${delay}`);
  }
  latest().open();
  mock.timers.tick(5000);
  latest().drop();
  mock.timers.tick(10);
  assert.equal(dials(), 12);
});

test("cl_j2_comes_back_after_every_close_that_it_did_not_ask_for", () => {
  for (const code of [1000, 1001, 1002, 1005, 1006, 1011, 1012, 1013, 3410]) {
    const socket = connected();
    const channel = joined(socket);
    latest().drop(code);
    mock.timers.tick(100);
    assert.equal(dials(), 2, `${code}`);
    latest().open();
    latest().reply();
    assert.equal(channel.state, "joined", `${code}`);
    socket.disconnect();
    latest().drop(code);
    mock.timers.tick(60_000);
    assert.equal(dials(), 2, `${code}, asked for`);
  }
});

test("cl_j2_may_stay_away_after_1000", () => {
  for (const [code, comesBack] of /** @type {[number, boolean][]} */ ([[1000, false], [1001, true], [1006, true]])) {
    const socket = connected({ reconnectAfterNormalClose: false });
    latest().drop(code);
    assert.equal(socket.connectionState(), "closed");
    mock.timers.tick(60_000);
    assert.equal(dials() > 1, comesBack, `${code}`);
    socket.disconnect();
  }
});

test("cl_j2_connect_works_again_after_1000", () => {
  const socket = connected({ reconnectAfterNormalClose: false });
  const channel = joined(socket);
  latest().drop(1000);
  socket.connect();
  latest().open();
  latest().reply();
  assert.equal(channel.state, "joined");
});

test("cl_j5_a_mute_server_is_left", () => {
  const socket = connected();
  const channel = joined(socket);
  /** @type {any[]} */
  const heard = [];
  channel.onError((reason) => heard.push(reason));
  socket.onClose((closed) => heard.push(closed.reason));
  const mute = latest();
  mock.timers.tick(30_000);
  assert.deepEqual(mute.sent.at(-1).slice(2), ["phoenix", "heartbeat", {}]);
  assert.equal(mute.sent.at(-1)[0], null);
  mock.timers.tick(30_000);
  assert.deepEqual(mute.closedWith, { code: 1000, reason: "heartbeat timeout" });
  assert.deepEqual(heard, [{ source: "transport", reason: "heartbeat_timeout" }, "heartbeat timeout"]);
  mock.timers.tick(100);
  latest().open();
  latest().reply();
  assert.equal(channel.state, "joined");
});

test("cl_j5_an_answered_heartbeat_is_followed_by_the_next", () => {
  const socket = connected({ heartbeatIntervalMs: 1000 });
  for (const beat of [1, 2, 3]) {
    mock.timers.tick(1000);
    assert.equal(latest().sent.length, beat);
    latest().reply();
    mock.timers.tick(999);
  }
  assert.equal(dials(), 1);
  assert.ok(socket.isConnected());
});

test("cl_j9_params_are_asked_for_each_connect", () => {
  let asked = 0;
  const socket = fakeSocket({ params: () => ({ asked: ++asked }) });
  socket.connect();
  assert.equal(latest().url, "ws://server/socket/websocket?asked=1&vsn=2.0.0&phx_history=1");
  assert.equal(socket.endPointURL(), latest().url);
  latest().refuse();
  mock.timers.tick(100);
  assert.equal(latest().url, "ws://server/socket/websocket?asked=2&vsn=2.0.0&phx_history=1");
});

test("cl_j9_params_may_come_later", async () => {
  const socket = fakeSocket({ params: async () => ({ token: "abc" }) });
  socket.connect();
  socket.connect();
  assert.equal(dials(), 0);
  assert.equal(socket.connectionState(), "connecting");
  await null;
  assert.equal(dials(), 1);
  assert.match(latest().url, /token=abc/);
});

test("cl_j9_params_that_come_too_late_are_not_used", async () => {
  const socket = fakeSocket({ params: async () => ({}) });
  socket.connect();
  socket.disconnect();
  await null;
  assert.equal(dials(), 0);
  assert.equal(socket.connectionState(), "closed");
});

test("cl_j9_params_that_fail_are_asked_for_again", async () => {
  let asked = 0;
  /** @type {any[]} */
  const errors = [];
  const socket = fakeSocket({
    params: async () => {
      if (++asked === 1) throw new Error("offline");
      return {};
    },
  });
  socket.onError(({ source, reason, cause }) => errors.push([source, reason, cause.message]));
  socket.connect();
  await null;
  await null;
  assert.deepEqual(errors, [["transport", "connection_error", "offline"]]);
  mock.timers.tick(100);
  await null;
  assert.equal(dials(), 1);
});

test("cl_j9_params_may_come_with_connect", () => {
  const socket = fakeSocket({ params: { token: "old" } });
  socket.connect({ token: "new" });
  latest().refuse();
  mock.timers.tick(100);
  for (const { url } of FakeTransport.dialled) assert.match(url, /token=new&/);
  assert.equal(dials(), 2);
});

test("cl_j9_an_application_may_have_nothing_to_give", () => {
  const nothing = /** @type {any} */ (null);
  const socket = fakeSocket({ params: nothing, authToken: nothing, longPollFallbackMs: nothing, heartbeatIntervalMs: 0 });
  socket.connect();
  assert.deepEqual([latest().url, latest().protocols], ["ws://server/socket/websocket?vsn=2.0.0&phx_history=1", undefined]);
  latest().open();
  mock.timers.tick(29_999);
  assert.deepEqual([latest().sent, dials()], [[], 1]);
});

test("cl_j9_auth_token_travels_as_a_subprotocol_that_phoenix_reads", () => {
  let token = "tok>?~";
  const socket = fakeSocket({ authToken: () => token });
  socket.connect();
  assert.deepEqual(latest().protocols, ["phoenix", "base64url.bearer.phx.dG9rPj9+", "wingbeat.refusal"]);
  token = "new";
  latest().refuse();
  mock.timers.tick(100);
  assert.deepEqual(latest().protocols, ["phoenix", "base64url.bearer.phx.bmV3", "wingbeat.refusal"]);
  // In standard base64, this token has a slash, which browsers refuse in a subprotocol.
  token = "a>?";
  latest().refuse();
  mock.timers.tick(200);
  assert.deepEqual(latest().protocols, ["phoenix", "base64url.bearer.phx.YT4_", "wingbeat.refusal"]);
});

test("cl_j13_socket_callbacks_have_refs", () => {
  const socket = fakeSocket();
  /** @type {string[]} */
  const heard = [];
  const refs = [socket.onOpen(() => heard.push("open")), socket.onMessage(() => heard.push("message"))];
  socket.onClose(() => heard.push("close"));
  socket.connect();
  latest().open();
  latest().say(null, null, "t", "e", {});
  latest().drop();
  socket.off(refs);
  mock.timers.tick(100);
  latest().open();
  latest().say(null, null, "t", "e", {});
  latest().drop();
  assert.deepEqual(heard, ["open", "message", "close", "close"]);
});

test("cl_j15_ping", () => {
  const socket = fakeSocket();
  /** @type {number[]} */
  const rtts = [];
  assert.equal(socket.ping((rtt) => rtts.push(rtt)), false);
  socket.connect();
  latest().open();
  assert.equal(socket.ping((rtt) => rtts.push(rtt)), true);
  mock.timers.tick(42);
  latest().reply();
  latest().reply();
  assert.deepEqual(rtts, [42]);
});

test("cl_j16_own_encoding", () => {
  const socket = connected({
    encode: ({ topic, event }, callback) => callback(JSON.stringify({ topic, event })),
    decode: (_, callback) => callback({ join_ref: null, ref: null, topic: "t", event: "e", payload: 1 }),
  });
  /** @type {any[]} */
  const heard = [];
  socket.onMessage(({ payload }) => heard.push(payload));
  socket.channel("t").join();
  assert.deepEqual(latest().sent, [{ topic: "t", event: "phx_join" }]);
  latest().say();
  assert.deepEqual(heard, [1]);
});

test("cl_j16_msgpack_and_the_like_may_take_their_time", () => {
  /** @type {(() => void)[]} */
  const later = [];
  const socket = connected({
    encode: (message, callback) => void later.push(() => callback(JSON.stringify(Object.values(message)))),
    decode: (frame, callback) => void later.push(() => callback(JSON.parse(String(frame)))),
  });
  /** @type {any[]} */
  const heard = [];
  socket.onMessage(({ topic }) => heard.push(topic));
  const finish = () => later.splice(0).forEach((act) => act());
  socket.channel("t").join();
  assert.deepEqual(latest().events, []);
  finish();
  assert.deepEqual(latest().events, ["phx_join"]);
  latest().onmessage?.({ data: '{"topic":"in time"}' });
  finish();
  latest().onmessage?.({ data: '{"topic":"of an older connection"}' });
  latest().drop();
  mock.timers.tick(100);
  latest().open();
  finish();
  assert.deepEqual(heard, ["in time"]);
});

test("cl_j16_long_poll_keeps_the_encoding_of_its_version", () => {
  const encode = () => assert.fail("nobody asked");
  const socket = new Socket("ws://server/socket", { transport: LongPoll, encode, decode: encode });
  assert.deepEqual([socket.encode, socket.decode], [Serializer.encode, Serializer.decode]);
});

test("cl_version_1_speaks_in_objects", () => {
  const socket = connected({ vsn: "1.0.0" });
  assert.match(latest().url, /vsn=1\.0\.0&/);
  const channel = socket.channel("room:1");
  channel.join();
  const { ref, topic, event } = latest().sent[0];
  assert.deepEqual([topic, event], ["room:1", "phx_join"]);
  const reply = { topic, event: "phx_reply", ref, payload: { status: "ok", response: {} } };
  latest().onmessage?.({ data: JSON.stringify(reply) });
  assert.equal(channel.state, "joined");
});

test("cl_binary_goes_both_ways", () => {
  const socket = connected();
  assert.equal(latest().binaryType, "arraybuffer");
  const channel = joined(socket, "t");
  /** @type {any[]} */
  const heard = [];
  channel.on("bin", (payload) => heard.push(payload));
  channel.push("bin", Uint8Array.from([1, 2])).receive("ok", (response) => heard.push(response));
  const [joinRef, ref] = [String(channel.joinRef()), "2"];
  const bytes = (/** @type {any[]} */ ...parts) => {
    const all = Buffer.concat(parts.map((part) => Buffer.from(part)));
    return all.buffer.slice(all.byteOffset, all.byteOffset + all.length);
  };
  assert.deepEqual(latest().sent[1], bytes([0, 1, 1, 1, 3], joinRef, ref, "t", "bin", [1, 2]));
  latest().onmessage?.({ data: bytes([1, 1, 1, 1, 2], joinRef, ref, "t", "ok", [3]) });
  latest().onmessage?.({ data: bytes([0, 1, 1, 3], joinRef, "t", "bin", [4]) });
  latest().onmessage?.({ data: bytes([2, 1, 3], "t", "bin", []) });
  assert.deepEqual(heard, [bytes([3]), bytes([4]), bytes([])]);
});

test("cl_what_cannot_be_encoded_is_answered_and_stops_nothing", () => {
  const channel = connected().channel("t");
  channel.join();
  /** @type {any[]} */
  const heard = [];
  const circle = {};
  Object.assign(circle, { circle });
  channel.push("x".repeat(256), new ArrayBuffer(1)).receive("error", (response) => heard.push(response));
  channel.push("circle", circle).receive("error", (response) => heard.push(response));
  channel.push("after", {});
  latest().reply();
  assert.deepEqual(heard.map(({ source, reason }) => [source, reason]), Array(2).fill(["client", "cannot_encode"]));
  assert.deepEqual(latest().events, ["phx_join", "after"]);
});

test("cl_a_frame_that_is_no_message_is_dropped", () => {
  const socket = connected();
  /** @type {string[]} */
  const reasons = [];
  socket.onError(({ reason }) => reasons.push(reason));
  for (const data of ["{", "[]", "42"]) latest().onmessage?.({ data });
  assert.deepEqual(reasons, ["bad_message", "bad_message", "bad_message"]);
  assert.ok(socket.isConnected());
});

test("cl_raw_messages_wait_for_the_connection_within_a_limit", () => {
  const socket = fakeSocket({ maxBufferedMessages: 1 });
  const message = { join_ref: null, ref: "1", topic: "t", event: "e", payload: {} };
  assert.equal(socket.push(message), true);
  assert.equal(socket.push(message), false);
  socket.connect();
  latest().open();
  assert.deepEqual(latest().events, ["e"]);
});

test("cl_disconnect_stays_away_and_connect_comes_back", () => {
  const socket = connected();
  const channel = joined(socket);
  let disconnected = false;
  socket.disconnect(() => (disconnected = true), 3000, "bye");
  assert.deepEqual(latest().closedWith, { code: 3000, reason: "bye" });
  assert.equal(socket.connectionState(), "closing");
  latest().drop(3000);
  assert.ok(disconnected);
  mock.timers.tick(60_000);
  assert.equal(dials(), 1);
  socket.connect();
  latest().open();
  latest().reply();
  assert.equal(channel.state, "joined");
});

test("cl_a_close_that_is_never_answered_is_over_after_two_seconds", () => {
  const socket = connected();
  let disconnected = false;
  socket.disconnect(() => (disconnected = true));
  mock.timers.tick(1999);
  assert.ok(!disconnected);
  mock.timers.tick(1);
  assert.ok(disconnected);
  assert.equal(socket.connectionState(), "closed");
});

test("cl_who_hears_of_a_loss_may_connect_or_disconnect", () => {
  for (const [act, expected] of /** @type {[(socket: Socket) => void, number][]} */ ([
    [(socket) => socket.connect(), 2],
    [(socket) => socket.disconnect(null), 1],
  ])) {
    const socket = connected();
    joined(socket).onError(() => act(socket));
    latest().drop();
    mock.timers.tick(5000);
    assert.equal(dials(), expected);
  }
});

test("cl_who_connects_whenever_it_closes_has_one_connection", () => {
  const socket = connected();
  socket.onClose(() => socket.connect());
  socket.disconnect();
  socket.connect();
  assert.equal(dials(), 2);
  latest().open();
  assert.ok(socket.isConnected());
});

test("cl_a_close_that_was_never_needed_does_not_end_the_next_connection", () => {
  const socket = fakeSocket();
  socket.disconnect();
  socket.connect();
  latest().open();
  mock.timers.tick(5000);
  assert.ok(socket.isConnected());
});

test("cl_a_closing_connection_is_waited_for_while_something_leaves", () => {
  const socket = connected();
  let isClosed = false;
  latest().bufferedAmount = 300;
  socket.disconnect(() => (isClosed = true));
  for (const left of [200, 100, 0]) {
    latest().bufferedAmount = left;
    mock.timers.tick(2000);
    assert.ok(!isClosed, `${left}`);
  }
  mock.timers.tick(2000);
  assert.ok(isClosed);
});

test("cl_connect_while_closing_dials_anew", () => {
  const socket = connected();
  const old = latest();
  socket.disconnect();
  socket.connect();
  assert.equal(dials(), 2);
  latest().open();
  old.drop(1000);
  assert.ok(socket.isConnected());
  mock.timers.tick(5000);
  assert.equal(dials(), 2);
});

test("cl_refs_are_counted", () => {
  const socket = new Socket("ws://server/socket", { transport: /** @type {any} */ (FakeTransport) });
  assert.deepEqual([socket.makeRef(), socket.makeRef()], ["1", "2"]);
});

test("cl_replace_transport", () => {
  const socket = fakeSocket();
  class Other extends FakeTransport {}
  socket.replaceTransport(/** @type {any} */ (FakeTransport));
  assert.equal(dials(), 0, "nothing is dialled before connect");
  socket.connect();
  latest().open();
  const old = latest();
  socket.replaceTransport(/** @type {any} */ (Other));
  assert.ok(latest() instanceof Other);
  assert.ok(old.closedWith);
  latest().open();
  mock.timers.tick(5000);
  assert.equal(dials(), 2);
  assert.equal(socket.protocol(), "ws");
});

test("cl_logger_is_told_of_everything_but_the_params", () => {
  /** @type {string[]} */
  const lines = [];
  const logger = (/** @type {any[]} */ ...args) => void lines.push(JSON.stringify(args));
  const socket = fakeSocket({ logger, params: { token: "secret" } });
  assert.ok(socket.hasLogger());
  socket.connect();
  latest().open();
  joined(socket);
  latest().drop();
  assert.ok(lines.length >= 4);
  assert.ok(!lines.some((line) => line.includes("secret")));
});

test("cl_j17_a_hidden_page_waits_and_a_visible_one_reconnects_at_once", (t) => {
  const page = fakePage();
  t.after(page.remove);
  const socket = connected({ reconnectWhenHidden: false });
  page.hide();
  latest().drop();
  mock.timers.tick(60_000);
  assert.equal(dials(), 1);
  page.show();
  assert.equal(dials(), 2);
  latest().open();
  assert.ok(socket.isConnected());
  socket.disconnect();
  latest().drop(1005);
  page.hide();
  page.show();
  page.comeBack();
  assert.equal(dials(), 2, "who has disconnected is not brought back");
});

test("cl_j17_hidden_while_waiting_to_reconnect", (t) => {
  const page = fakePage();
  t.after(page.remove);
  connected({ reconnectWhenHidden: false });
  latest().drop();
  page.hide();
  mock.timers.tick(60_000);
  assert.equal(dials(), 1);
  page.show();
  assert.equal(dials(), 2);
});

test("cl_j17_a_first_connect_does_not_wait_for_the_page_to_be_seen", (t) => {
  const page = fakePage();
  t.after(page.remove);
  page.hide();
  fakeSocket().connect();
  assert.equal(dials(), 1);
});

test("cl_j17_who_stays_away_is_not_brought_back_by_showing_the_page", (t) => {
  const page = fakePage();
  t.after(page.remove);
  connected({ reconnectAfterNormalClose: false });
  page.hide();
  latest().drop(1000);
  page.show();
  assert.equal(dials(), 1);
});

test("cl_j17_a_page_put_away_disconnects_and_comes_back", (t) => {
  const page = fakePage();
  t.after(page.remove);
  connected();
  page.comeBack();
  assert.equal(dials(), 1, "the first pageshow changes nothing");
  page.leave();
  assert.ok(latest().closedWith);
  latest().drop(1005);
  page.comeBack();
  assert.equal(dials(), 2);
  latest().open();
  mock.timers.tick(10_000);
  assert.equal(dials(), 2);
});
