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

test("after a push without space, earlier ones get their replies, later ones are refused, and the channel joins again", () => {
  for (const maxBufferedBytes of [undefined, 10]) {
    const channel = joined(connected({ maxBufferedBytes }));
    const connection = latest();
    /** @type {string[]} */
    const heard = [];
    channel.onError(({ reason }) => heard.push(`channel ${reason}`));
    const push = (/** @type {string} */ event) =>
      channel
        .push(event)
        .receive("ok", () => heard.push(`${event} ok`))
        .receive("error", ({ reason }) => heard.push(`${event} ${reason}`));
    push("sent");
    connection.bufferedAmount = channel.socket.maxBufferedBytes + 1;
    push("refused");
    connection.bufferedAmount = 0;
    push("later");
    assert.equal(channel.state, "joined");
    connection.reply();
    assert.deepEqual(heard, ["refused buffer_full", "later buffer_full", "sent ok", "channel buffer_full"]);
    push("again");
    connection.say("1", "1", "room:1", "phx_close", {});
    connection.reply();
    assert.deepEqual(connection.events, ["phx_join", "sent", "phx_leave", "phx_join", "again"]);
  }
});

test("joins, leaves, renewals and heartbeats are sent although the buffer is full", () => {
  const socket = connected();
  const [channel, connection] = [joined(socket), latest()];
  channel.push("sent");
  connection.bufferedAmount = 17 << 20;
  channel.push("refused");
  channel.leave();
  socket.channel("room:2").join();
  connection.say(null, null, "phoenix", "phx_expiring", {});
  socket.ping(() => {});
  assert.deepEqual(connection.events, ["phx_join", "sent", "phx_leave", "phx_join", "reauth", "heartbeat"]);
});

test("a heartbeat may wait behind pushes while the server sends or reads", () => {
  for (const { backlog, reads, sends, seconds } of [
    { backlog: 1e6, reads: 0, sends: true, seconds: 300 },
    // The application pushes faster than this server reads.
    { backlog: 1e6, reads: 10, sends: false, seconds: 300 },
    { backlog: 1e6, reads: 0, sends: false, seconds: 60 },
    // Output that never had to wait is no sign of life. The first push that stays unconfirmed starts a probe.
    { backlog: 0, reads: 1e6, sends: false, seconds: 35 },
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

test("in version 1, the close of the old join does not end the channel", () => {
  const socket = connected({ vsn: "1.0.0" });
  const [channel, connection] = [socket.channel("room:1"), latest()];
  const say = (/** @type {string} */ event, payload = {}) =>
    connection.onmessage?.({ data: JSON.stringify({ topic: "room:1", ref: "1", event, payload }) });
  channel.join();
  say("phx_reply", { status: "ok", response: {} });
  connection.bufferedAmount = 17 << 20;
  channel.push("refused");
  say("phx_close");
  assert.equal(channel.state, "joining");
});
