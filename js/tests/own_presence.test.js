// Tests `channel.setPresence`.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { connected, joined, latest } from "./fake.js";

const warn = mock.method(console, "warn");

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
  warn.mock.resetCalls();
});

const states = () => latest().sent.filter((message) => message[3] === "phx_presence").map((message) => message[4].state);

/** Replies to the latest message, after the client has had time to send it. @param {string} [status] @param {object} [response] */
async function reply(status, response) {
  await settled();
  latest().reply(status, response);
  await settled();
}

test("the newest state is sent once joined, and again after a reconnect", async () => {
  const channel = connected().channel("room:1");
  channel.setPresence({ ticket: 1 });
  channel.join();
  channel.setPresence({ ticket: 2 });
  await reply();
  await reply();
  channel.setPresence({ ticket: 2 });
  await settled();
  assert.deepEqual([latest().sent[0][4], states()], [{}, [{ ticket: 2 }]]);
  latest().drop();
  mock.timers.tick(100);
  latest().open();
  await reply();
  assert.deepEqual([latest().sent[0][4], states()], [{ phx_presence: { state: { ticket: 2 } } }, [{ ticket: 2 }]]);
});

test("a change in each frame stays below the server's rate, and the last one arrives", async () => {
  const channel = joined(connected());
  for (let frame = 0; frame < 500; frame++) {
    channel.setPresence(frame);
    await reply();
    mock.timers.tick(10);
    assert.ok(states().length <= 20 + frame / 10);
  }
  mock.timers.tick(125);
  assert.equal(states().at(-1), 499);
});

test("a state that crosses a revocation causes no warning, and is sent after the next join", async () => {
  const channel = joined(connected());
  channel.setPresence("a");
  await settled();
  latest().say(channel.joinRef(), null, channel.topic, "phx_close", { reason: "revoked" });
  await reply("error", { reason: "unmatched topic" });
  mock.timers.tick(5000);
  await reply();
  assert.deepEqual([states(), warn.mock.callCount()], [["a", "a"], 0]);
});

test("a state is repeated after the rate limit, and any other rejection is logged", async () => {
  joined(connected()).setPresence("a");
  await reply("error", { reason: "rate_limited", retry_after_ms: 300 });
  mock.timers.tick(300);
  await reply("error", { reason: "missing the permission send" });
  mock.timers.tick(1000);
  assert.deepEqual([states(), warn.mock.callCount()], [["a", "a"], 1]);
});

test("a server that crashes on the event does not get it again", async () => {
  joined(connected()).setPresence("a");
  await settled();
  latest().say("1", "1", "room:1", "phx_error", {});
  mock.timers.tick(1000);
  await reply();
  assert.deepEqual([states(), warn.mock.callCount()], [["a"], 1]);
});

test("in a shared join, the last state of a channel that has not left applies", async () => {
  const socket = connected();
  const channels = ["a", "b", "c"].map((state) => {
    const channel = socket.channel("room:1");
    channel.setPresence(state);
    channel.join();
    return channel;
  });
  await reply();
  for (const channel of channels.slice(1).reverse()) {
    await reply();
    channel.leave();
  }
  await reply();
  channels[0]?.setPresence(undefined);
  await settled();
  assert.deepEqual(states(), ["c", "b", "a", null]);
});

test("the next user does not inherit the state", async () => {
  const socket = connected({ authToken: () => "token" });
  joined(socket).setPresence("a");
  await reply();
  socket.reauth();
  await reply("error", { other_user: true });
  mock.timers.tick(100);
  latest().open();
  await reply();
  assert.deepEqual([latest().sent[0].slice(3), states()], [["phx_join", {}], []]);
});

test("a state that is cleared while a join carries it is cleared on the server", async () => {
  const socket = connected();
  const channel = joined(socket);
  for (const state of ["a", null]) {
    channel.setPresence(state);
    await reply();
  }
  socket.channel("room:1").join();
  channel.setPresence("b");
  await reply();
  assert.deepEqual(latest().sent.at(-1).slice(3), ["phx_join", { phx_presence: { state: "b" } }]);
  channel.setPresence(null);
  await reply();
  assert.deepEqual(states(), ["a", null, null]);
});

test("a state that has timed out is sent again, if the server knows the event", async () => {
  const channel = joined(connected());
  for (const state of ["ignored", "a", "b"]) {
    channel.setPresence(state);
    await settled();
    if (state === "a") latest().reply();
    else mock.timers.tick(10_000);
    await settled();
  }
  assert.deepEqual(states(), ["ignored", "a", "b", "b"]);
});

test("a renewal of the socket's token repeats the state, even if its rejection is still on its way", async () => {
  const socket = connected({ authToken: () => "token" });
  const channel = joined(socket);
  channel.setPresence("a");
  await settled();
  const [joinRef, ref] = latest().sent.at(-1);
  socket.reauth();
  await reply();
  latest().say(joinRef, ref, "room:1", "phx_reply", { status: "error", response: { right: "send" } });
  await reply();
  assert.deepEqual(states(), ["a", "a"]);
  channel.setPresence(null);
  await reply();
  socket.reauth();
  await reply();
  assert.deepEqual(states(), ["a", "a", null]);
});

test("a renewal of the topic's token repeats the state", async () => {
  let tokens = 0;
  const channel = connected().channel("room:1", () => ({ token: `token ${++tokens}` }));
  channel.setPresence("a");
  channel.join();
  await reply();
  await reply();
  latest().say(null, null, "phoenix", "phx_channel_expiring", { topic: "room:1", expires_in_ms: 5000 });
  await reply();
  assert.deepEqual(latest().events, ["phx_join", "phx_presence", "reauth", "phx_presence"]);
});
