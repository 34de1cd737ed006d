// Time limits: after a pause, on a slow link, and for attempts to connect.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { LongPoll } from "../wingbeat.js";
import { connected, FakeTransport, fakeSocket, joined, latest } from "./fake.js";
import { fakeFetch, settle } from "./fake_fetch.js";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

const dials = () => FakeTransport.dialled.length;

/** Stops everything for an hour. Then the timers run, before any message. */
function pause() {
  mock.timers.setTime(Date.now() + 3_600_000);
  mock.timers.tick(0);
}

/** Records the causes of a socket's errors. @param {import("../wingbeat.js").Socket} socket */
function causesOf(socket) {
  /** @type {string[]} */
  const causes = [];
  socket.onError(({ reason, cause }) => causes.push(`${reason}: ${cause.message}`));
  return causes;
}

test("a reply that has arrived during a pause counts for a join and a push", () => {
  const channel = connected().channel("t");
  for (const start of [() => channel.join(), () => channel.push("say")]) {
    const push = start();
    const [joinRef, ref] = latest().sent.at(-1);
    pause();
    latest().say(joinRef, ref, "t", "phx_reply", { status: "ok" });
    assert.equal(push.received?.status, "ok");
  }
});

test("a push without a reply times out one second after a pause", () => {
  const push = joined(connected()).push("say");
  pause();
  mock.timers.tick(999);
  assert.equal(push.received, null);
  // Timers of hidden tabs are always late, so there is no second delay.
  pause();
  assert.deepEqual(push.received, { status: "timeout", response: {} });
});

test("a heartbeat's reply that has arrived during a pause keeps the connection", () => {
  const socket = connected();
  mock.timers.tick(30_000);
  pause();
  latest().reply();
  mock.timers.tick(1000);
  assert.deepEqual([socket.isConnected(), dials()], [true, 1]);
});

test("a WebSocket that has opened and answered during pauses is kept", () => {
  const socket = fakeSocket({ longPollFallbackMs: 2500 });
  socket.connect();
  pause();
  latest().open();
  pause();
  latest().say(null, null, "t", "any message, not only the reply to the ping", {});
  mock.timers.tick(1000);
  assert.deepEqual([socket.isConnected(), socket.transport, dials()], [true, FakeTransport, 1]);
});

test("the response to a poll that has arrived during a pause counts", async (t) => {
  const server = fakeFetch(t);
  const socket = fakeSocket({ transport: LongPoll });
  socket.connect();
  await settle();
  pause();
  await server.poll.answer({ status: 410, token: "S" });
  assert.ok(socket.isConnected());
});

test("any message keeps a connection whose heartbeats have no reply, and heartbeats go on", () => {
  const socket = connected();
  mock.timers.tick(30_000);
  for (const count of [2, 3, 4]) {
    latest().say(null, null, "t", "backlog", {});
    mock.timers.tick(30_000);
    assert.deepEqual(latest().events, Array(count).fill("heartbeat"));
  }
  assert.ok(socket.isConnected());
  mock.timers.tick(30_000);
  assert.equal(latest().closedWith?.reason, "heartbeat timeout");
});

test("a handshake that hangs is given up and repeated", () => {
  const socket = fakeSocket();
  const causes = causesOf(socket);
  socket.connect();
  mock.timers.tick(19_999);
  assert.equal(latest().closedWith, null);
  mock.timers.tick(1);
  assert.ok(latest().closedWith);
  assert.deepEqual(causes, ["connection_error: waited 20000 ms (connectTimeoutMs) for the connection to open"]);
  mock.timers.tick(100);
  latest().open();
  mock.timers.tick(20_000);
  assert.deepEqual([socket.isConnected(), dials(), causes.length], [true, 2, 1]);
});

for (const option of ["params", "authToken"]) {
  test(`a function for ${option} that hangs is called again, and its late result is ignored`, async () => {
    /** @type {((value: undefined) => void)[]} */
    const calls = [];
    const socket = fakeSocket({ connectTimeoutMs: 500, [option]: () => new Promise((resolve) => calls.push(resolve)) });
    const causes = causesOf(socket);
    socket.connect();
    mock.timers.tick(500);
    assert.deepEqual(causes, ["connection_error: waited 500 ms (connectTimeoutMs) for the params"]);
    calls[0]?.(undefined);
    await settle();
    assert.equal(dials(), 0);
    mock.timers.tick(100);
    calls[1]?.(undefined);
    await settle();
    assert.equal(dials(), 1);
  });
}

test("long poll that is answered but gets no session is given up and repeated", async (t) => {
  const server = fakeFetch(t);
  const socket = fakeSocket({ transport: LongPoll, connectTimeoutMs: 500 });
  socket.connect();
  await settle();
  await server.poll.answer({ status: 204 });
  mock.timers.tick(500);
  await settle();
  assert.ok(server.poll.signal.aborted);
  mock.timers.tick(100);
  await settle();
  await server.poll.answer({ status: 410, token: "S" });
  assert.ok(socket.isConnected());
});

test("a disconnect ends the time limit of an attempt", () => {
  const socket = fakeSocket({ params: () => new Promise(() => {}) });
  const causes = causesOf(socket);
  socket.connect();
  socket.disconnect();
  mock.timers.tick(20_000);
  assert.deepEqual(causes, []);
});

test("an error before `open` ends the attempt once, also if no close follows", () => {
  for (const fail of [() => latest().onerror?.({}), () => latest().refuse()]) {
    const socket = fakeSocket();
    const causes = causesOf(socket);
    const closed = mock.fn();
    socket.onClose(closed);
    socket.connect();
    const first = latest();
    fail();
    mock.timers.tick(0);
    mock.timers.tick(100);
    assert.notEqual(latest(), first);
    assert.deepEqual([causes.length, closed.mock.callCount(), socket.connectionState()], [1, 1, "connecting"]);
  }
});
