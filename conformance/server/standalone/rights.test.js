// Tests what patterns and rights let a client of the standalone server do.

import assert from "node:assert/strict";
import { test } from "node:test";
import { WebSocket } from "ws";

import { answer, join } from "../../kit/channel.js";
import { client } from "../../kit/clients.js";
import { limit } from "../../kit/wait.js";
import { api, now, serve, sign } from "./server.js";
import { User } from "./user.js";

/** Connects a user who has `rights` in `topic`, and joins it. */
async function member(server, sub, topic, rights, claims = {}) {
  const user = await User.connect(server, sign({ sub, topics: { [topic]: rights }, ...claims }));
  assert.equal((await user.join(topic)).status, "ok");
  return user;
}

/** Returns the events that `user` has got before a new broadcast to `topic`. */
async function eventsSoFar(server, user, topic) {
  await api(server, "broadcast", { topic, event: "end", payload: {} });
  await user.first(topic, "end");
  return user.heard.splice(0).map(({ event }) => event).slice(0, -1);
}

test("who may join which topic", limit, async (t) => {
  const server = await serve(t, "--allow inbox:{sub} --allow mail:{sub}:* --allow lobby --public prices:*");
  const all = { sub: "8", topics: { "*": ["join"] } };
  for (const [claims, topic, expected] of [
    [null, "prices:eur", /^ok/],
    [null, "lobby", /has no token/],
    [null, "inbox:", /has no token/],
    [{ sub: "7" }, "prices:eur", /^ok/],
    [{ sub: "7" }, "lobby", /^ok/],
    [{ sub: "7" }, "inbox:7", /^ok/],
    [{ sub: "7" }, "inbox:70", /none of/],
    [{ sub: "7" }, "inbox:{sub}", /none of/],
    [{ sub: "7" }, "mail:7:sent", /^ok/],
    [{ sub: "auth0|Zoë" }, "inbox:auth0|Zoë", /^ok/],
    [{ sub: "*" }, "inbox:7", /none of/],
    [{ sub: "*" }, "inbox:*", /^ok/],
    [{ sub: "a:b" }, "mail:a:b:sent", /empty or has a colon/],
    [{ sub: "a:b" }, "lobby", /^ok/],
    [{ sub: "" }, "inbox:", /empty or has a colon/],
    [{ sub: "7", topics: { "doc:12:*": ["send"] } }, "doc:12:a", /^ok/],
    [{ sub: "7", topics: { "doc:12:*": ["send"] } }, "doc:123:a", /none of/],
    [{ sub: "7", topics: { "doc:1": [] } }, "doc:1", /none of/],
    [{ sub: "7", topics: { lobby: [] } }, "lobby", /^ok/],
    [all, "doc:1", /^ok/],
    [all, "7", /only topics with a colon/],
    [all, "private/realtime:a", /reserves/],
    [all, "realtime:a", /reserves/],
    [all, "phx_node:1", /reserves/],
    [all, "phx_revoked:7", /unmatched topic/],
  ]) {
    const { status, reason } = await (await User.connect(server, claims && sign(claims))).join(topic);
    assert.match(`${status} ${reason}`, expected, `${JSON.stringify(claims)} joins ${topic}`);
  }
  const user = await User.connect(server, sign({ sub: "7", topics: { "doc:1": ["join"] } }));
  assert.deepEqual(await user.join("doc:2"), {
    status: "error",
    reason: "missing the permission join in doc:2: none of the client's patterns matches",
    topic: "doc:2",
    right: "join",
    patterns: ["prices:*", "inbox:{sub}", "mail:{sub}:*", "lobby", "doc:1"],
  });
});

test("a push reaches the others only as the event `client`, and no history keeps it", limit, async (t) => {
  const server = await serve(t, "--history doc:*");
  const [ann, bob] = [await member(server, "ann", "doc:1", ["send"]), await member(server, "bob", "doc:1", ["join"])];
  const reserved = "presence_diff presence_state phx_expiring wingbeat_dropped phx_close disconnect".split(" ");
  const sent = [];
  for (const [user, event, payload, expected] of [
    [ann, "reauth", {}, /token is missing/],
    [bob, "typing", {}, /missing the permission send in doc:1/],
    ...reserved.map((event) => [ann, event, { token: "secret" }, /reserved/]),
    [ann, "x", "x".repeat(65_534), /at most 65536 bytes in event and payload, found 65537/],
    [ann, "x", "x".repeat(65_533), /^ok/],
    [ann, "x", JSON.parse("[".repeat(101) + "]".repeat(101)), /at most 100 levels of nesting, found 101/],
    [ann, "x", JSON.parse("[".repeat(100) + "]".repeat(100)), /^ok/],
    [ann, "paid", { from: "backend" }, /^ok/],
    [ann, '","from":"bob', [1], /^ok/],
    [ann, "last", null, /^ok/],
  ]) {
    const { status, reason } = await user.push("doc:1", event, payload);
    assert.match(`${status} ${reason}`, expected, event);
    if (status === "ok") sent.push({ topic: "doc:1", event: "client", payload: { from: "ann", event, payload } });
  }
  await bob.first("doc:1", "client", ({ event }) => event === "last");
  assert.deepEqual(bob.heard, sent);
  assert.deepEqual(await eventsSoFar(server, ann, "doc:1"), []);
  await bob.join("doc:1", { phx_history: { last: 10 } });
  assert.equal((await bob.first("doc:1", "phx_history")).missed, 1);
});

test("bytes, floods and huge messages are refused", limit, async (t) => {
  const server = await serve(t, "--allow doc:*=send");
  const { Socket } = await client("phoenix");
  const socket = new Socket(`ws://${server.address}/socket`, { transport: WebSocket, authToken: sign({ sub: "7" }) });
  t.after(() => socket.disconnect());
  socket.connect();
  assert.match((await answer((await join(socket, "doc:1")).push("x", new ArrayBuffer(1)))).response.reason, /bytes/);

  const [user, start] = [await member(server, "8", "doc:2", []), performance.now()];
  const replies = await Promise.all(Array.from({ length: 500 }, () => user.push("doc:2", "x")));
  const passed = replies.filter(({ reason }) => reason !== "rate_limited").length;
  assert.ok(passed >= 100 && passed <= 101 + (performance.now() - start) * 0.06, `${passed}`);
  const longestWait = Math.max(...replies.map((reply) => reply.retry_after_ms ?? 0));
  assert.ok(longestWait > 0 && longestWait <= 17, `a cursor may move at 60 Hz, but must wait for ${longestWait} ms`);
  user.push("doc:2", "x", "x".repeat(256 * 1024));
  assert.equal(await user.closed, 1009);
});

test("a slow member misses the pushes of others, but no event of the backend", limit, async (t) => {
  const server = await serve(t, "--allow doc:*=send --history doc:*");
  const slow = await User.connect(server, sign({ sub: "slow" }));
  await slow.join("doc:1", { phx_history: {} });
  slow.socket.pause();
  const numbers = [1, 2, 3, 4, 5, 6];
  for (const n of numbers) {
    const sender = await member(server, "sender", "doc:1", []);
    for (let count = 0; count < 100; count++) await sender.push("doc:1", "x", "x".repeat(65_000));
    sender.socket.close();
    await api(server, "broadcast", { topic: "doc:1", event: "note", payload: { n } });
  }
  slow.socket.resume();
  await slow.first("doc:1", "wingbeat_dropped");
  await slow.first("doc:1", "note", ({ n }) => n === 6);
  assert.deepEqual(slow.all("doc:1", "note").map(({ n }) => n), numbers);
});

test("a topic with the name of an id shares nothing with that user", limit, async (t) => {
  const server = await serve(t, "--history doc:*");
  const victim = await member(server, "doc:1", "other:1", ["join"]);
  const spy = await member(server, "spy", "doc:1", ["send"]);
  await spy.push("doc:1", "disconnect");
  await spy.push("doc:1", "hello");
  assert.deepEqual(await eventsSoFar(server, victim, "other:1"), []);
  await api(server, "kick", { id: "doc:1", topic: "other:1" });
  await api(server, "revoke", { id: "doc:1" });
  await victim.closed;
  assert.deepEqual(await eventsSoFar(server, spy, "doc:1"), []);
});

test("a kicked user gets nothing more of the topic", limit, async (t) => {
  const server = await serve(t, "--allow inbox:{sub}");
  const user = await member(server, "7", "doc:1", ["join"]);
  await user.join("inbox:7");
  await api(server, "kick", { id: 7, topic: "inbox:7" });
  await api(server, "broadcast", { topic: "inbox:7", event: "secret", payload: {} });
  assert.deepEqual(await eventsSoFar(server, user, "doc:1"), ["phx_close"]);
});

test("only a member with the right `presence` is listed, and gets the list", limit, async (t) => {
  const server = await serve(t, "--history doc:*");
  const silent = await member(server, "cy", "doc:1", ["send"]);
  const ann = await member(server, "ann", "doc:1", ["presence"], { info: { name: "Ann" } });
  const bob = await member(server, "bob", "doc:1", ["presence"]);
  const list = await bob.first("doc:1", "presence_state");
  assert.deepEqual(Object.keys(list).toSorted(), ["ann", "bob"]);
  assert.equal(list.ann.metas[0].name, "Ann");
  await bob.renew(sign({ sub: "bob", info: { name: "Bob" }, topics: { "doc:*": ["presence"] } }));
  await ann.first("doc:1", "presence_diff", ({ joins }) => joins.bob?.metas.at(-1).name === "Bob");
  assert.deepEqual(await eventsSoFar(server, silent, "doc:1"), []);
});

test("after a renewal, a client has exactly the rights of its new token", limit, async (t) => {
  const server = await serve(t, "");
  const changes = {
    same: [["send"], ["send"], "ok"],
    lost: [["send"], [], "unmatched topic"],
    muted: [["send"], ["join"], "missing the permission send in muted"],
    promoted: [["join"], ["send"], "ok"],
    hidden: [["presence"], ["join"], "unmatched topic"],
    shown: [["join"], ["presence"], "unmatched topic"],
  };
  const token = (index) => {
    return sign({ sub: "7", topics: Object.fromEntries(Object.entries(changes).map(([topic, row]) => [topic, row[index]])) });
  };
  const user = await User.connect(server, token(0));
  for (const topic in changes) await user.join(topic);
  await user.first("hidden", "presence_state");
  assert.equal((await user.renew(sign({ sub: "8", topics: { "*": ["send"] } }))).status, "error");
  assert.equal((await user.renew(token(1))).status, "ok");
  for (const [topic, [, , expected]] of Object.entries(changes)) {
    const { status, reason } = await user.push(topic, "x");
    assert.equal(reason ?? status, expected, topic);
    assert.equal(user.all(topic, "phx_error").length, expected === "unmatched topic" ? 1 : 0, topic);
  }
  assert.equal((await user.join("lost")).right, "join");
  assert.deepEqual((await api(server, "presence?topic=hidden")).presences, {});
});

test("the token of a join adds rights to this channel, until it expires", limit, async (t) => {
  const server = await serve(t, "--public doc:open");
  const [user, guest] = [await User.connect(server, sign({ sub: "7" })), await User.connect(server)];
  const ticket = (claims) => ({ token: sign({ sub: "7", topics: { "doc:*": ["send"] }, ...claims }) });
  assert.match((await user.join("doc:1", ticket({ sub: "8" }))).reason, /same sub/);
  assert.match((await guest.join("doc:1", ticket({ sub: "" }))).reason, /same sub/);
  assert.match((await user.join("doc:1", { token: 7 })).reason, /a string/);

  for (const topic of ["doc:1", "doc:narrowed"]) assert.equal((await user.join(topic, ticket())).status, "ok");
  assert.equal((await user.join("doc:2")).right, "join");
  await user.renew(sign({ sub: "7" }));
  assert.equal((await user.push("doc:1", "x")).status, "ok");
  await user.push("doc:narrowed", "reauth", ticket({ topics: {} }));
  await user.first("doc:narrowed", "phx_error");

  const short = ticket({ exp: now() + 8 });
  for (const topic of ["doc:renewed", "doc:3", "doc:open"]) assert.equal((await user.join(topic, short)).status, "ok");
  await user.push("doc:renewed", "reauth", ticket());
  for (const topic of ["doc:3", "doc:open"]) await user.first(topic, "phx_error");
  assert.equal((await user.join("doc:3", short)).reason, "token has expired");
  assert.equal((await user.join("doc:open", short)).status, "ok");
  assert.equal((await user.push("doc:open", "x")).right, "send");
  assert.equal((await user.push("doc:renewed", "x")).status, "ok");
});
