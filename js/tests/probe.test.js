// A hint that the connection may be dead starts a test of it, which must spare a connection that is only slow.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { LongPoll, Socket } from "../wingbeat.js";
import { connected, fakePage, joined, latest } from "./fake.js";
import { fakeFetch, settle } from "./fake_fetch.js";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

/** The seconds until the socket gives up its connection. @param {Socket} socket */
function patience(socket) {
  let ms = 0;
  for (; socket.isConnected(); ms += 50) mock.timers.tick(50);
  return Math.round(ms / 1000);
}

test("a silent server has 3 s after `online`, and the full time when the page is visible again", (t) => {
  const page = fakePage();
  t.after(page.remove);
  for (const { hints, heartbeats, seconds } of [
    { hints: [page.goOnline, page.goOnline, page.show], heartbeats: 1, seconds: 3 },
    { hints: [page.show, page.goOnline], heartbeats: 2, seconds: 3 },
    { hints: [page.show, page.show], heartbeats: 1, seconds: 30 },
    { hints: [page.comeBack], heartbeats: 1, seconds: 30 },
  ]) {
    const socket = connected();
    for (const hint of hints) hint();
    assert.deepEqual([latest().events.length, patience(socket)], [heartbeats, seconds]);
    socket.disconnect();
  }
});

test("the time in which a device has slept counts as silence", (t) => {
  const page = fakePage();
  t.after(page.remove);
  const { now } = Date;
  for (const { sleptMs, seconds } of [{ sleptMs: 50_000, seconds: 10 }, { sleptMs: 3_600_000, seconds: 3 }]) {
    const socket = connected();
    Date.now = () => now() + sleptMs;
    page.show();
    assert.equal(patience(socket), seconds);
    Date.now = now;
    socket.disconnect();
  }
});

test("a message of 29 s survives a visible page and the timeout of a push", (t) => {
  const page = fakePage();
  t.after(page.remove);
  const channel = joined(connected());
  const push = channel.push("typing", {}, 1000);
  page.show();
  for (let second = 0; second < 29; second++) mock.timers.tick(1000);
  assert.deepEqual([push.received?.status, latest().closedWith, channel.state], ["timeout", null, "joined"]);
});

test("any message ends a probe, and the regular heartbeats keep their times", (t) => {
  const page = fakePage();
  t.after(page.remove);
  const socket = connected();
  page.goOnline();
  latest().say(null, null, "room:1", "news", {});
  assert.equal(patience(socket), 60);
});

test("a probe waits for the output that no reply has confirmed", (t) => {
  const page = fakePage();
  t.after(page.remove);
  for (const { options, answered, seconds } of [
    { options: {}, answered: -1, seconds: 33 },
    { options: {}, answered: 1, seconds: 13 },
    { options: {}, answered: 2, seconds: 3 },
    { options: { heartbeatTimeoutMs: 100_000 }, answered: 2, seconds: 10 },
  ]) {
    const socket = connected(options);
    const channel = joined(socket);
    const pushes = [0, 1, 2].map(() => channel.push("say", "x".repeat(19_900)));
    latest().say("1", pushes[answered]?.ref ?? null, "room:1", "phx_reply", { status: "ok" });
    page.goOnline();
    assert.equal(patience(socket), seconds);
    socket.disconnect();
  }
});

test("only a push that no later reply has confirmed is followed by a heartbeat", () => {
  for (const { isConfirmed, seconds } of [{ isConfirmed: false, seconds: 35 }, { isConfirmed: true, seconds: 60 }]) {
    const channel = joined(connected());
    channel.push("typing");
    channel.push("say");
    if (isConfirmed) latest().reply();
    assert.equal(patience(channel.socket), seconds);
  }
});

test("after a failed probe, the client sends no probe until a heartbeat is answered", (t) => {
  const page = fakePage();
  t.after(page.remove);
  const socket = connected();
  for (const { isAnswered, seconds } of [{ seconds: 3 }, { seconds: 60 }, { seconds: 60 }, { isAnswered: true, seconds: 3 }]) {
    if (isAnswered) {
      mock.timers.tick(30_000);
      latest().reply();
    }
    page.goOnline();
    assert.equal(patience(socket), seconds);
    mock.timers.tick(100);
    latest().open();
  }
});

test("pushes that get no reply by design cause few probes", () => {
  const channel = joined(connected());
  for (let tenth = 0; tenth < 200; tenth++) {
    channel.push("typing");
    mock.timers.tick(100);
    if (latest().events.at(-1) === "heartbeat") latest().reply();
  }
  assert.equal(latest().events.filter((event) => event === "heartbeat").length, 4);
});

test("on long poll, a part of a response ends a probe, and the answer to a POST does not", async (t) => {
  const [page, server] = [fakePage(), fakeFetch(t)];
  t.after(page.remove);
  const socket = new Socket("ws://server/socket", { transport: LongPoll });
  socket.connect();
  await settle();
  await server.poll.answer({ status: 410, token: "S" });
  const parts = await server.poll.begin();
  for (const isAlive of [true, false]) {
    page.show();
    await settle();
    await server.post.answer({ status: 200 });
    if (isAlive) parts.enqueue(Uint8Array.of(32));
    await settle();
    mock.timers.tick(3000);
    assert.equal(socket.isConnected(), isAlive);
  }
});

test("the replies to a burst of pushes don't each start a search at the oldest push", (t) => {
  const channel = joined(connected());
  const pushes = Array.from({ length: 100 }, () => channel.push("said"));
  // In V8, a new iterator has to skip all entries that were deleted.
  const keys = t.mock.method(Map.prototype, "keys");
  for (const { ref } of pushes) latest().say(channel.joinRef(), ref, channel.topic, "phx_reply", { status: "ok", response: {} });
  assert.equal(keys.mock.callCount(), 0);
  assert.equal(pushes.at(-1)?.received?.status, "ok");
});
