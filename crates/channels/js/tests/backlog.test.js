// A client that sends more than the server takes at once, with default limits.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { connected, joined, latest } from "./fake.js";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

/** Lets the latest connection count what it has not sent, as a browser does. */
function buffering() {
  const connection = latest();
  const send = connection.send.bind(connection);
  connection.send = (frame) => {
    connection.bufferedAmount += frame.length;
    send(frame);
  };
  return connection;
}

test("a full buffer is sent in order, with the largest push in it", () => {
  const channel = connected().channel("room:1");
  channel.join();
  const payloads = Array.from({ length: 100 }, (_, n) => ({ n, text: "x".repeat(n === 50 ? 9_999_900 : 1) }));
  for (const payload of payloads) channel.push("say", payload);
  const connection = buffering();
  connection.reply();
  assert.deepEqual(
    connection.sent.slice(1).map((message) => message[4].n),
    payloads.map(({ n }) => n),
  );
});

test("after a push without room, its channel joins again before it sends another", () => {
  const channel = joined(connected());
  const connection = latest();
  /** @type {string[]} */
  const reasons = [];
  channel.onError(({ reason }) => reasons.push(reason));
  connection.bufferedAmount = (16 << 20) + 1;
  channel.push("refused").receive("error", ({ reason }) => reasons.push(reason));
  assert.deepEqual(reasons, ["buffer_full", "buffer_full"]);
  connection.bufferedAmount = 0;
  channel.push("later");
  mock.timers.tick(1000);
  connection.reply();
  assert.deepEqual(connection.events, ["phx_join", "phx_join", "later"]);
});

test("a heartbeat may wait behind pushes while the server sends or reads", () => {
  for (const { backlog, reads, sends, seconds } of [
    { backlog: 1e6, reads: 0, sends: true, seconds: 300 },
    // The application pushes faster than this server reads.
    { backlog: 1e6, reads: 10, sends: false, seconds: 300 },
    { backlog: 1e6, reads: 0, sends: false, seconds: 60 },
    // Output that never had to wait is no sign of life.
    { backlog: 0, reads: 1e6, sends: false, seconds: 60 },
  ]) {
    const socket = connected();
    const [channel, connection] = [joined(socket), buffering()];
    channel.push("say", { text: "x".repeat(backlog) });
    let passed = 0;
    for (; passed < 300 && socket.isConnected(); passed++) {
      channel.push("say", {});
      connection.bufferedAmount = Math.max(0, connection.bufferedAmount - reads);
      if (sends) connection.say(null, null, "room:1", "news", {});
      mock.timers.tick(1000);
    }
    assert.equal(passed, seconds, JSON.stringify({ backlog, reads, sends }));
    socket.disconnect();
  }
});
