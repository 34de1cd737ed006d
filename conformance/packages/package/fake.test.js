// `wingbeat/testing`. The first cases run against both the fake and the standalone server, with the same expectations.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { reactive } from "vue";

import { FakeServer } from "../../../js/testing.js";
import { Presence, Socket } from "../../../js/wingbeat.js";
import { answer } from "../../kit/channel.js";
import { eventually, limit } from "../../kit/wait.js";
import { SERVERS } from "./servers.js";

function connect(t, server, claims = { sub: "ann" }, options = {}) {
  const socket = new Socket(server.url ?? "ws://fake/socket", { ...options, ...server.socketOptions(claims) });
  socket.connect();
  t.after(() => socket.disconnect());
  return socket;
}

/** Joins a topic. `log` gets the numbers of its messages, its `client` events, and the states of its history. */
function watch(socket, topic, options) {
  const channel = socket.channel(topic, {}, options);
  const log = [];
  channel.on("note", ({ n }) => log.push(n));
  channel.on("client", (push) => log.push(push));
  channel.on("phx_history", ({ state, kept }) => state && log.push(kept === false ? `${state}, not kept` : state));
  const presence = new Presence(channel);
  return { channel, log, list: () => withoutRefs(presence.state), reply: answer(channel.join()) };
}

function withoutRefs(presences) {
  const fieldsOf = ({ phx_ref, phx_ref_prev, ...fields }) => fields;
  return Object.fromEntries(Object.entries(presences).map(([user, { metas }]) => [user, metas.map(fieldsOf)]));
}

const becomes = (read, expected) =>
  eventually(`it becomes ${JSON.stringify(expected)}`, async () => {
    assert.deepEqual(await read(), expected);
    return true;
  });

async function sendNotes(server, topic, from, to = from) {
  for (let n = from; n <= to; n++) await server.broadcast(topic, "note", { n });
}

async function whileOffline(server, socket, action) {
  server.disconnect();
  await eventually("the client notices the loss", () => !socket.isConnected());
  await action();
  server.reconnect();
}

const CASES = {
  async "a broadcast reaches the members of its topic, in order"(t, server) {
    const socket = connect(t, server);
    const one = watch(socket, "live:1");
    const two = watch(socket, "live:2");
    assert.deepEqual(await one.reply, { status: "ok", response: {} });
    await two.reply;
    await sendNotes(server, "live:1", 1, 3);
    await sendNotes(server, "live:2", 4);
    await becomes(() => [one.log, two.log], [[1, 2, 3], [4]]);
  },

  async "a client catches up only in a topic with history"(t, server) {
    const socket = connect(t, server);
    await sendNotes(server, "board:1", 1);
    const board = watch(socket, "board:1");
    const live = watch(socket, "live:1");
    await live.reply;
    await becomes(() => board.log, ["new"]);
    await whileOffline(server, socket, async () => {
      await sendNotes(server, "board:1", 2, 3);
      await sendNotes(server, "live:1", 2, 3);
    });
    await becomes(() => board.log, ["new", "recovered", 2, 3]);
    await eventually("the client rejoins", () => live.channel.isJoined());
    await sendNotes(server, "live:1", 4);
    await becomes(() => live.log, [4]);
  },

  async "a history keeps 100 messages"(t, server) {
    const socket = connect(t, server);
    const { log } = watch(socket, "board:1");
    await becomes(() => log, ["new"]);
    await whileOffline(server, socket, () => sendNotes(server, "board:1", 1, 100));
    await becomes(() => log.length, 102);
    await whileOffline(server, socket, () => sendNotes(server, "board:1", 101, 201));
    await becomes(() => log.slice(101), [100, "gap"]);
  },

  async "last applies to the first join and after a gap"(t, server) {
    const socket = connect(t, server);
    await sendNotes(server, "board:1", 1, 3);
    const { log } = watch(socket, "board:1", { history: { last: 2 } });
    await becomes(() => log, ["new", 2, 3]);
    await whileOffline(server, socket, async () => {
      await server.gap("board:1");
      await sendNotes(server, "board:1", 4);
    });
    await becomes(() => log, ["new", 2, 3, "gap", 4]);
  },

  async "a request for history is answered if the topic has none"(t, server) {
    const socket = connect(t, server);
    const { log } = watch(socket, "live:1", { history: true });
    await becomes(() => log, ["new, not kept"]);
    await whileOffline(server, socket, () => {});
    await becomes(() => log, ["new, not kept", "gap, not kept"]);
  },

  async "a later channel gets its own last messages and the presence list, and the first gets no repeat"(t, server) {
    const socket = connect(t, server);
    const first = watch(socket, "board:1");
    await first.reply;
    await sendNotes(server, "board:1", 1, 3);
    await becomes(() => first.log, ["new", 1, 2, 3]);
    const second = watch(socket, "board:1", { history: { last: 2 } });
    await becomes(() => second.log, ["new", 2, 3]);
    await sendNotes(server, "board:1", 4);
    await becomes(() => [first.log, second.log], [["new", 1, 2, 3, 4], ["new", 2, 3, 4]]);
    await becomes(second.list, { ann: [{}] });
  },

  async "a later channel causes no reload in a topic without history"(t, server) {
    const socket = connect(t, server);
    const first = watch(socket, "live:1");
    first.channel.onLoad(() => first.log.push("load"));
    await first.reply;
    await watch(socket, "live:1").reply;
    await sendNotes(server, "live:1", 1);
    await becomes(() => first.log, ["load", 1]);
  },

  async "a later channel needs no join unless it wants stored messages"(t, server) {
    const socket = connect(t, server);
    const first = watch(socket, "board:1");
    await becomes(first.list, { ann: [{}] });
    const joinRef = first.channel.joinRef();
    const second = watch(socket, "board:1");
    await becomes(second.list, { ann: [{}] });
    await sendNotes(server, "board:1", 1);
    await becomes(() => [first.log.at(-1), second.log.at(-1)], [1, 1]);
    assert.equal(first.channel.joinRef(), joinRef);

    const third = watch(socket, "board:1", { history: { last: 1 } });
    await becomes(() => third.log, ["new", 1]);
    assert.notEqual(first.channel.joinRef(), joinRef);
  },

  async "a member whose role is lowered returns with its new permissions, and misses nothing"(t, server) {
    const { channel, log } = watch(connect(t, server, { sub: "ann", topics: { "board:1": ["presence", "send"] } }), "board:1");
    const bob = watch(connect(t, server, { sub: "bob" }), "board:1");
    channel.onClose(() => log.push("closed"));
    await becomes(bob.list, { ann: [{}], bob: [{}] });
    await server.revoke("ann", "board:1", ["watch"]);
    await sendNotes(server, "board:1", 1);
    await becomes(() => [log, bob.log], [["new", "recovered", 1], ["new", 1]]);
    assert.equal((await answer(channel.push("typing"))).response.right, "send");
    await becomes(bob.list, { bob: [{}] });
  },

  async "a revocation closes the channels of a member who has no permission left"(t, server) {
    const socket = connect(t, server, { sub: "ann", topics: { "live:1": ["join"], "live:2": ["join"] } });
    const removed = [watch(socket, "live:1"), watch(socket, "live:1")];
    const other = watch(socket, "live:2");
    await Promise.all([...removed, other].map(({ reply }) => reply));
    await server.revoke("ann", "live:1");
    await sendNotes(server, "live:1", 1);
    await sendNotes(server, "live:2", 2);
    await becomes(() => removed.map(({ channel }) => channel.state), ["closed", "closed"]);
    assert.deepEqual([...removed, other].map(({ log }) => log), [[], [], [2]]);
    assert.equal(await server.hasMembers("live:1"), false);
  },

  async "a push reaches the other members as a client event"(t, server) {
    const ann = watch(connect(t, server), "live:1");
    const bob = watch(connect(t, server, { sub: "bob" }), "live:1");
    await Promise.all([ann.reply, bob.reply]);
    assert.deepEqual(await ann.channel.push("typing", { line: 3 }).answer(), {});
    const fromAnn = { from: "ann", event: "typing", payload: { line: 3 } };
    await becomes(() => bob.log, [fromAnn]);
    await server.pushAs("cleo", "live:1", "wave", [1]);
    const fromCleo = { from: "cleo", event: "wave", payload: [1] };
    await becomes(() => [ann.log, bob.log], [[fromCleo], [fromAnn, fromCleo]]);
  },

  async "an invalid push gets an error"(t, server) {
    const { channel } = watch(connect(t, server), "live:1");
    const reasonOf = async (event, payload) => (await answer(channel.push(event, payload))).response.reason;
    assert.equal(await reasonOf("presence_diff", {}), 'the event "presence_diff" is reserved by the protocol');
    assert.equal(await reasonOf("é", new Uint8Array(2)), "expected JSON as the payload, found bytes");
    assert.equal(await reasonOf("a", "é".repeat(32_767)), "expected at most 65536 bytes in event and payload, found 65537");
    assert.equal(await reasonOf("phx_presence", { state: "x".repeat(1023) }), "expected at most 1024 bytes in the presence state, found 1025");
  },

  async "permissions decide who may join, push and see the list"(t, server) {
    const socket = connect(t, server, { sub: "ann", topics: { "live:1": ["join"], "live:2*": ["watch"] } });
    await server.setPresence("live:1", "bob", {});
    await server.setPresence("live:22", "bob", {});
    const reason = "missing the permission join in live:3: none of the client's patterns matches";
    const response = { reason, topic: "live:3", right: "join", patterns: ["live:1", "live:2*"] };
    assert.deepEqual(await watch(socket, "live:3").reply, { status: "error", response });

    const member = watch(socket, "live:1");
    const watcher = watch(socket, "live:22");
    const noSend = { reason: "missing the permission send in live:1", topic: "live:1", right: "send" };
    assert.deepEqual(await answer(member.channel.push("typing")), { status: "error", response: noSend });
    await becomes(watcher.list, { bob: [{}] });
    assert.deepEqual(member.list(), {});
  },

  async "the presence list follows other users and their states"(t, server) {
    await server.setPresence("live:1", "bob", { name: "Bob" });
    const { list } = watch(connect(t, server, { sub: "ann", info: { name: "Ann" } }), "live:1");
    const ann = [{ name: "Ann" }];
    await becomes(list, { ann, bob: [{ name: "Bob" }] });
    await server.setPresence("live:1", "bob", { name: "Bob", phx_state: { ticket: 12 } });
    await becomes(list, { ann, bob: [{ name: "Bob", phx_state: { ticket: 12 } }] });
    await server.setPresence("live:1", "bob", null);
    await becomes(list, { ann });
  },

  async "the page's state is listed, restored after a reconnect, and cleared"(t, server) {
    const socket = connect(t, server);
    const { channel, list } = watch(socket, "board:1");
    const listed = async () => withoutRefs(await server.presence("board:1"));
    channel.setPresence({ ticket: 12 });
    await becomes(listed, { ann: [{ phx_state: { ticket: 12 } }] });
    await whileOffline(server, socket, () => server.gap("board:1"));
    await server.joined("board:1");
    await becomes(listed, { ann: [{ phx_state: { ticket: 12 } }] });
    channel.setPresence(null);
    await becomes(list, { ann: [{}] });
    await channel.leave().answer();
    await becomes(listed, {});
    await becomes(() => server.hasMembers("board:1"), false);
  },

  async "each tab of a user has its own meta"(t, server) {
    const first = watch(connect(t, server), "live:1");
    const second = watch(connect(t, server), "live:1");
    await becomes(first.list, { ann: [{}, {}] });
    second.channel.leave();
    await becomes(first.list, { ann: [{}] });
  },
};

for (const [name, start] of Object.entries(SERVERS)) {
  describe(`the ${name} server`, () => {
    for (const [title, run] of Object.entries(CASES)) test(title, limit, async (t) => run(t, await start(t)));
  });
}

describe("only the fake", () => {
  test("delivers before its methods return, even with fake timers", async (t) => {
    t.mock.timers.enable();
    const server = new FakeServer({ history: ["board:*"] });
    const { channel, log } = watch(connect(t, server), "board:1");
    await server.joined("board:1");
    server.broadcast("board:1", "note", { n: 1 });
    server.gap("board:1");
    server.broadcast("board:1", "note", { n: 2 });
    assert.deepEqual(log, ["new", 1, "gap", 2]);
    channel.push("typing", { line: 3 });
    assert.deepEqual(server.pushes, [{ topic: "board:1", event: "typing", payload: { line: 3 } }]);

    server.disconnect();
    assert.deepEqual(server.topics, []);
    server.broadcast("board:1", "note", { n: 3 });
    server.reconnect();
    t.mock.timers.tick(1);
    await server.joined("board:1");
    assert.deepEqual(log.slice(4), ["recovered", 3]);
  });

  test("lets a revoked client return with fake timers, and a new token grant the topic again", async (t) => {
    t.mock.timers.enable();
    const server = new FakeServer();
    const { channel } = watch(connect(t, server, { sub: 7 }), "live:1");
    await server.joined("live:1");
    server.revoke(7, "live:1", ["join"]);
    assert.deepEqual(server.topics, []);
    t.mock.timers.tick(5000);
    await server.joined("live:1");
    assert.deepEqual([channel.state, server.presence("live:1")], ["joined", {}]);

    server.revoke(7, "live:1");
    assert.equal((await watch(connect(t, server, { sub: 7 }), "live:1").reply).status, "ok");
  });

  test("keeps the order if a handler calls it", async (t) => {
    const server = new FakeServer();
    const socket = connect(t, server);
    const first = watch(socket, "live:1");
    const second = watch(socket, "live:1");
    await second.reply;
    first.channel.on("note", ({ n }) => n === 1 && server.broadcast("live:1", "note", { n: 2 }));
    server.broadcast("live:1", "note", { n: 1 });
    assert.deepEqual([first.log, second.log], [[1, 2], [1, 2]]);
  });

  test("needs neither the page's backend nor long polling", async (t) => {
    const server = new FakeServer();
    const fetch = t.mock.method(globalThis, "fetch", assert.fail);
    server.disconnect();
    const socket = connect(t, server, { sub: 7 }, { authToken: () => fetch("/token"), longPollFallbackMs: 1, connectTimeoutMs: 2 });
    watch(socket, "live:1");
    await new Promise((resolve) => socket.onError(resolve));
    server.reconnect();
    await server.joined("live:1");
    assert.deepEqual(Object.keys(server.presence("live:1")), ["7"]);
    assert.equal(fetch.mock.callCount(), 0);
  });

  test("names the mistakes of a test", () => {
    const server = new FakeServer();
    assert.throws(() => new FakeServer({ history: "board:*" }), /expected a list of patterns/);
    assert.throws(() => new FakeServer({ history: ["board:*=100/1h"] }), /expected a list of patterns/);
    assert.throws(() => server.socketOptions("ann"), /expected claims/);
    assert.throws(() => server.socketOptions({ sub: "ann", topics: { "a:1": ["write"] } }), /expected a list of permissions/);
    assert.throws(() => server.broadcast("a:1", { text: "Hi" }), /expected a string as the event/);
    assert.throws(() => server.broadcast("a:1", "phx_close"), /reserved/);
    assert.throws(() => server.broadcast("a:1", "note", "Hi"), /expected an object as the payload/);
    assert.throws(() => server.setPresence("a:1", "bob"), /expected an object or null/);
    assert.throws(() => server.revoke("a:1", "ann"), /expected a user that was passed to socketOptions/);
    assert.throws(() => server.revoke("ann", "a:1", "watch"), /expected a list of permissions/);
    assert.throws(() => server.gap("a:1"), /expected a topic with history/);
  });
});

test("a channel in Vue's reactive state works with the fake", limit, async (t) => {
  const server = new FakeServer();
  const channel = reactive(connect(t, server).channel("board:1"));
  await channel.join().answer();
  await channel.push("typing", {}).answer();
  assert.deepEqual(server.pushes, [{ topic: "board:1", event: "typing", payload: {} }]);
});
