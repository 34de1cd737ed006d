// A push between a join and a leave or a disconnect is sent.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { connected, FakeTransport, fakeSocket, joined, latest } from "./fake.js";
import { settle } from "./fake_fetch.js";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

/** Joins and pushes, and returns the channel and the push. @param {import("../wingbeat.js").Socket} socket */
function notify(socket, params = {}) {
  const channel = socket.channel("room:1", params);
  channel.join();
  return { channel, push: channel.push("notice") };
}

test("a push goes before the leave, even if the connection or the params are not there yet", async () => {
  for (const isOpen of [true, false]) {
    for (const params of [{}, async () => ({})]) {
      const socket = fakeSocket();
      socket.connect();
      if (isOpen) latest().open();
      notify(socket, params).channel.leave();
      notify(socket, params).channel.leave();
      if (!isOpen) latest().open();
      await settle();
      assert.deepEqual(latest().events, ["phx_join", "notice", "phx_leave", "phx_join", "notice", "phx_leave"]);
    }
  }
});

test("a second leave does not drop the push that the first one waits for", () => {
  const socket = fakeSocket();
  socket.connect();
  const { channel } = notify(socket);
  const leaves = [channel.leave(), channel.leave()];
  latest().open();
  assert.deepEqual(latest().events.slice(0, 3), ["phx_join", "notice", "phx_leave"]);
  latest().reply();
  assert.deepEqual([channel.state, ...leaves.map((leave) => leave.received?.status)], ["closed", "ok", "ok"]);
});

test("a leave that waits for the connection ends with the attempt", () => {
  const socket = fakeSocket();
  socket.connect();
  const { channel, push } = notify(socket);
  const leave = channel.leave();
  latest().refuse();
  assert.deepEqual([channel.state, push.received?.response.reason, leave.received?.status], ["closed", "channel_closed", "ok"]);
});

test("late params of a channel that has left do not replace the join of a newer one", async () => {
  const socket = connected();
  const { channel, push } = notify(socket, async () => ({}));
  channel.leave();
  joined(socket);
  await settle();
  assert.deepEqual([latest().events, push.received?.response.reason], [["phx_join"], "channel_closed"]);
});

test("a disconnect waits for the join of a push, and no longer than that attempt", () => {
  for (const { end, events } of [
    { end: () => latest().reply(), events: ["phx_join", "notice"] },
    { end: () => latest().reply("error"), events: ["phx_join"] },
    { end: () => mock.timers.tick(10_000), events: ["phx_join", "heartbeat", "phx_leave"] },
    { end: () => latest().drop(), events: ["phx_join"] },
  ]) {
    const [socket, done] = [fakeSocket(), mock.fn()];
    socket.connect();
    notify(socket);
    socket.disconnect(done);
    latest().open();
    assert.ok(socket.isConnected());
    end();
    assert.deepEqual([socket.isConnected(), latest().events], [false, events]);
    for (let second = 0; second < 60; second++) mock.timers.tick(1000);
    assert.deepEqual([done.mock.callCount(), FakeTransport.dialled.length], [1, 1]);
  }
});

test("a connect after a disconnect that waits makes a new connection, which sends the push", () => {
  const socket = connected();
  notify(socket);
  socket.disconnect();
  socket.connect();
  latest().open();
  latest().reply();
  assert.deepEqual([FakeTransport.dialled.length, latest().events], [2, ["phx_join", "notice"]]);
});

test("after push, leave and join, the push gets its reply or `no_reply`, and never an error", () => {
  const noReply = { status: "timeout", response: { source: "client", reason: "no_reply" } };
  for (const reply of [{ status: "ok", response: {} }, undefined]) {
    const socket = connected();
    const channel = joined(socket);
    const push = channel.push("save");
    channel.leave();
    socket.channel("room:1").join();
    if (reply) latest().say("1", push.ref, "room:1", "phx_reply", reply);
    latest().say("1", "1", "room:1", "phx_close", {});
    assert.deepEqual(push.received, reply ?? noReply);
  }
});

test("a rejoin ends the pushes that were sent, and sends those that were not", () => {
  const channel = joined(connected());
  const sent = channel.push("sent");
  latest().say("1", "1", "room:1", "phx_error", {});
  const buffered = channel.push("buffered");
  mock.timers.tick(1000);
  latest().reply();
  assert.deepEqual([sent.received?.response.reason, buffered.received], ["no_reply", null]);
  assert.deepEqual(latest().events, ["phx_join", "sent", "phx_join", "buffered"]);
});

test("a push that is sent again after `no_reply` waits for the next join", () => {
  const channel = joined(connected());
  const push = channel.push("save");
  push.receive("timeout", () => push.resend(10_000));
  latest().drop();
  mock.timers.tick(1000);
  latest().open();
  assert.deepEqual(latest().events, ["phx_join"]);
  latest().reply();
  assert.deepEqual(latest().events, ["phx_join", "save"]);
  latest().reply();
  assert.equal(push.received?.status, "ok");
});
