// Tests undocumented behaviour of the npm package `phoenix` that applications rely on.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { connected, FakeTransport, fakeSocket, joined, latest } from "./fake.js";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

test("a transport needs no bufferedAmount", () => {
  const socket = connected();
  Reflect.deleteProperty(latest(), "bufferedAmount");
  assert.equal(joined(socket).state, "joined");
});

test("a transport may close without an event or without a code", () => {
  for (const event of [undefined, {}]) {
    connected();
    latest().onclose?.(event);
    mock.timers.tick(100);
    assert.equal(FakeTransport.dialled.length, 2);
  }
});

test("a transport may report its close before close returns", () => {
  const socket = connected();
  latest().close = () => latest().drop(1000);
  const done = mock.fn();
  socket.disconnect(done);
  assert.equal(done.mock.callCount(), 1);
  socket.connect();
  latest().open();
  mock.timers.tick(5000);
  assert.ok(socket.isConnected());
});

test("params are a function", () => {
  const socket = connected({ params: { token: "a" } });
  assert.deepEqual(socket.params(), { token: "a" });
  socket.connect({ token: "b" });
  assert.deepEqual(socket.params.call(socket), { token: "b" });
  assert.deepEqual(socket.channel("t", { n: 1 }).params(), { n: 1 });
  assert.deepEqual(socket.channel("t", () => ({ n: 2 })).params(), { n: 2 });
  assert.deepEqual(socket.channel("t").params(), {});
});

test("params can be read and changed as the object that was given", () => {
  const socket = connected();
  const { params } = socket.channel("t", Object.freeze({ name: "Ada", length: 3 }));
  assert.deepEqual([params.name, "name" in params, { ...params }], ["Ada", true, { name: "Ada", length: 3 }]);
  assert.equal(JSON.stringify(params), '{"name":"Ada","length":3}');

  const channel = socket.channel("t", { old: 1 });
  assert.deepEqual([channel.params.name, "name" in channel.params], [undefined, false]);
  channel.params.token = "a";
  delete channel.params.old;
  channel.join();
  assert.deepEqual(latest().sent[0][4], { token: "a" });

  socket.params.token = "b";
  channel.params = { ...channel.params, more: 1 };
  latest().drop();
  mock.timers.tick(100);
  latest().open();
  assert.match(latest().url, /\?token=b&/);
  assert.deepEqual(latest().sent[0][4], { token: "a", more: 1 });
});

test("endPoint ends with /websocket, and can be set with or without that", () => {
  const socket = fakeSocket();
  assert.equal(socket.endPoint, "ws://server/socket/websocket");
  for (socket.endPoint of ["ws://other/socket", "ws://other/socket/websocket"]) {
    assert.equal(socket.endPointURL(), "ws://other/socket/websocket?vsn=2.0.0&phx_history=1");
  }
});

test("a function that wraps socket.push need not return its result", () => {
  const socket = connected();
  const push = socket.push.bind(socket);
  /** @type {unknown[]} */
  const senders = [];
  socket.push = /** @type {any} */ ((/** @type {any} */ message, /** @type {unknown} */ channel) => {
    senders.push(channel);
    push(message);
  });
  const channel = joined(socket);
  assert.deepEqual([channel.state, senders], ["joined", [channel]]);
});

test("a connection needs neither TextEncoder nor URLSearchParams", (t) => {
  for (const name of /** @type {const} */ (["TextEncoder", "URLSearchParams"])) {
    const original = globalThis[name];
    t.after(() => Reflect.set(globalThis, name, original));
    Reflect.set(globalThis, name, undefined);
  }
  connected({ authToken: "ż 100%", params: { name: "a b&c" } });
  assert.deepEqual(latest().protocols, ["phoenix", "base64url.bearer.phx.xbwgMTAwJQ", "wingbeat.refusal"]);
  assert.match(latest().url, /\?name=a%20b%26c&/);
});

test("a leave is ok if the connection or the channel ends before its reply", () => {
  for (const end of [() => latest().drop(), () => latest().say("1", "1", "room:1", "phx_close", {})]) {
    const leave = joined(connected()).leave();
    end();
    assert.deepEqual(leave.received, { status: "ok", response: {} });
  }
});

test("onError can replace the transport, and a waiting join gets no error", () => {
  class Other extends FakeTransport {}
  const socket = fakeSocket();
  socket.onError(() => {
    socket.replaceTransport(/** @type {any} */ (Other));
    socket.connect();
  });
  socket.connect();
  const channel = socket.channel("t");
  const onError = mock.fn();
  channel.onError(onError);
  channel.join();
  latest().refuse();
  latest().open();
  assert.deepEqual([latest() instanceof Other, latest().events, onError.mock.callCount()], [true, ["phx_join"], 0]);
});

test("a channel errors even if its onMessage throws", (t) => {
  const channel = joined(connected());
  const report = t.mock.method(globalThis, "queueMicrotask", () => {});
  channel.onMessage = () => undefined;
  latest().drop();
  assert.deepEqual([channel.state, report.mock.callCount()], ["errored", 1]);
});

test("tests can trigger replies and events, and isMember can drop messages", () => {
  const channel = connected().channel("t");
  const onSaid = mock.fn();
  channel.on("said", onSaid);
  channel.join().trigger("ok", {});
  channel.trigger("said", { n: 1 });
  channel.isMember = () => false;
  latest().say(null, null, "t", "said", { n: 2 });
  assert.deepEqual([channel.state, onSaid.mock.calls.map((call) => call.arguments[0])], ["joined", [{ n: 1 }]]);
});

test("a channel whose join was only triggered errors with its connection", () => {
  const socket = fakeSocket();
  socket.connect();
  const channel = socket.channel("t");
  channel.join().trigger("ok", {});
  latest().drop();
  assert.equal(channel.state, "errored");
});

test("a callback that is added during an event waits for the next one", () => {
  const channel = joined(connected());
  const later = mock.fn();
  channel.on("said", () => channel.on("said", later));
  latest().say(null, null, "room:1", "said", {});
  assert.equal(later.mock.callCount(), 0);
});

test("a frame that is encoded after its connection has closed is dropped", () => {
  let finish = () => {};
  const socket = connected({
    encode: (_, callback) => {
      finish = () => callback("[]");
    },
  });
  socket.channel("t").join();
  latest().drop();
  finish();
  assert.deepEqual(latest().sent, []);
});
