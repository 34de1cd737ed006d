// A hint that the connection may be dead starts a short test of it.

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
  let seconds = 0;
  for (; socket.isConnected(); seconds++) mock.timers.tick(1000);
  return seconds;
}

test("a page that is online or visible again gives a silent server 3 s", (t) => {
  const page = fakePage();
  t.after(page.remove);
  for (const hint of [page.goOnline, page.show, page.comeBack]) {
    const socket = connected();
    hint();
    hint();
    assert.deepEqual([latest().events, patience(socket)], [["heartbeat"], 3]);
    socket.disconnect();
  }
});

test("any message ends a probe, and the regular heartbeats keep their times", (t) => {
  const page = fakePage();
  t.after(page.remove);
  const socket = connected();
  page.goOnline();
  latest().say(null, null, "room:1", "news", {});
  assert.equal(patience(socket), 60);
});

test("a probe waits longer on a link that may be slow", () => {
  for (const { options, bytes, seconds } of [
    { options: {}, bytes: 0, seconds: 13 },
    { options: {}, bytes: 39_000, seconds: 24 },
    { options: {}, bytes: 1e6, seconds: 60 },
    { options: { heartbeatTimeoutMs: 100_000 }, bytes: 0, seconds: 20 },
  ]) {
    const socket = connected(options);
    joined(socket).push("say", "x".repeat(bytes));
    assert.equal(patience(socket), seconds);
  }
});

test("after a probe has failed, the next connection gets the full time", () => {
  const socket = connected();
  const channel = joined(socket);
  channel.push("say");
  assert.equal(patience(socket), 13);
  mock.timers.tick(100);
  latest().open();
  latest().reply();
  channel.push("say");
  assert.equal(patience(socket), 60);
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
    page.goOnline();
    await settle();
    await server.post.answer({ status: 200 });
    if (isAlive) parts.enqueue(Uint8Array.of(32));
    await settle();
    mock.timers.tick(3000);
    assert.equal(socket.isConnected(), isAlive);
  }
});
