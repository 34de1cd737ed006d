// Tests `socket.renewed`, the repetition of a demanded renewal, and what a login leaves of the former user.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { connected, FakeTransport, fakeSocket, latest } from "./fake.js";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

/** A token function with a cache. A token is its user's name. */
class Backend {
  user = "bob";
  cached = "";
  /** @type {(() => any)[]} replace the next requests */
  mishaps = [];
  requests = 0;

  params = (skipCache = false) => {
    if (this.cached && !skipCache) return { token: this.cached };
    this.requests += 1;
    const mishap = this.mishaps.shift();
    if (mishap) return mishap();
    this.cached = this.user;
    return { token: this.cached };
  };
}

const fails = () => assert.fail("the backend is down");
const hangs = () => new Promise(() => {});
const users = () => FakeTransport.dialled.map(({ url }) => /token=(\w+)/.exec(url)?.[1]);

/** Connects as Bob. From then on, the backend gives Cleo's token. @param {...() => any} mishaps */
function beforeCleo(...mishaps) {
  const backend = new Backend();
  const socket = connected({ params: backend.params, heartbeatIntervalMs: 3_600_000 });
  Object.assign(backend, { user: "cleo", mishaps });
  return { socket, backend };
}

/** Returns a function that tells the present state of the promise. @param {Promise<unknown>} promise */
function watch(promise) {
  let state = "pending";
  promise.then(
    () => (state = "resolved"),
    (error) => (state = error.message ?? error.status),
  );
  return () => settled().then(() => state);
}

test("renewed resolves at once without a reauth, and otherwise when the server accepts the latest one", async () => {
  const socket = connected();
  await socket.renewed();
  socket.reauth();
  const state = watch(socket.renewed());
  socket.reauth();
  latest().reply();
  assert.equal(await state(), "pending");
  latest().reply();
  assert.equal(await state(), "resolved");
});

test("after a failed call, reauth gives false at once, and renewed waits for the next user's connection", async () => {
  const { socket } = beforeCleo(fails);
  assert.equal(await socket.reauth(), false);
  const state = watch(socket.renewed());
  mock.timers.tick(100);
  latest().reply("error", { other_user: true });
  mock.timers.tick(100);
  assert.equal(await state(), "pending");
  latest().open();
  assert.equal(await state(), "resolved");
  assert.deepEqual(users(), ["bob", "cleo"]);
});

test("a renewal with the cached token does not count", async () => {
  const { socket } = beforeCleo(fails);
  socket.reauth();
  const state = watch(socket.renewed());
  latest().say(null, null, "phoenix", "phx_expiring", { expires_in_ms: 150_000 });
  latest().reply();
  assert.equal(await state(), "pending");
  mock.timers.tick(100);
  assert.match(latest().sent.at(-1)[4].auth_query, /cleo/);
});

test("renewed rejects after its timeout and at a disconnect, and a call that hangs is repeated", async () => {
  const { socket, backend } = beforeCleo(hangs);
  socket.reauth();
  const [short, long] = [watch(socket.renewed()), watch(socket.renewed(60_000))];
  mock.timers.tick(10_000);
  assert.match(await short(), /within 10000 ms/);
  mock.timers.tick(9999);
  assert.equal(backend.requests, 2);
  mock.timers.tick(6000);
  assert.equal(backend.requests, 3);
  socket.disconnect();
  assert.match(await long(), /disconnected/);
});

test("a refused renewal is repeated only if its token was invalid, or the refusal is temporary", () => {
  for (const { response, renewals } of [
    { response: { stale: "token" }, renewals: 2 },
    { response: { reason: "reauth timeout" }, renewals: 2 },
    { response: { reason: "reauth crashed" }, renewals: 2 },
    { response: { reason: "rate_limited", retry_after_ms: 0 }, renewals: 2 },
    { response: { reason: "unmatched topic" }, renewals: 1 },
  ]) {
    beforeCleo().socket.reauth();
    latest().reply("error", response);
    mock.timers.tick(5000);
    assert.equal(latest().events.length, renewals);
  }
});

test("a renewal is repeated after the time that the server names", async () => {
  const { socket } = beforeCleo();
  socket.reauth();
  const state = watch(socket.renewed());
  latest().reply("error", { reason: "token cannot be verified yet", retry_after_ms: 2000 });
  mock.timers.tick(1999);
  assert.deepEqual(latest().events, ["reauth"]);
  mock.timers.tick(1101);
  assert.deepEqual(latest().events, ["reauth", "reauth"]);
  latest().reply();
  assert.equal(await state(), "resolved");
});

for (const { name, before, after, response } of [
  { name: "the server cannot renew", before: "bob", after: "cleo", response: { reason: "reauth is not supported" } },
  { name: "a user has no token", before: "bob", after: null, response: { reason: "token is missing", stale: "token" } },
  { name: "a guest stays a guest", before: null, after: null, response: { reason: "unmatched topic" } },
]) {
  test(`if ${name}, renewed rejects with the reason until the next reauth or connection`, async () => {
    let token = before;
    const socket = connected({ authToken: () => token, heartbeatIntervalMs: 3_600_000 });
    token = after;
    for (const renewals of [1, 2]) {
      socket.reauth();
      const state = watch(socket.renewed());
      assert.equal(await state(), "pending");
      latest().reply("error", response);
      assert.match(await state(), RegExp(response.reason));
      mock.timers.tick(60_000);
      assert.match(await watch(socket.renewed())(), RegExp(response.reason));
      assert.equal(latest().events.length, renewals);
    }
    latest().drop();
    mock.timers.tick(1000);
    latest().open();
    assert.equal(await watch(socket.renewed())(), "resolved");
  });
}

test("the refusal of a cached token is not final for a later reauth", async () => {
  const { socket } = beforeCleo(fails);
  socket.reauth();
  const state = watch(socket.renewed());
  latest().say(null, null, "phoenix", "phx_expiring", { expires_in_ms: 150_000 });
  latest().reply("error", { reason: "the account is closed" });
  mock.timers.tick(5000);
  latest().reply();
  assert.equal(await state(), "resolved");
});

test("a connection that may have opened only for a refusal counts after its first reply", async () => {
  const { socket } = beforeCleo();
  latest().drop(1001);
  socket.reauth();
  const state = watch(socket.renewed(Infinity));
  const open = () => {
    mock.timers.tick(5000);
    assert.match(latest().url, /_wingbeat_refusal=1/);
    latest().open();
  };
  open();
  assert.equal(await state(), "pending");
  latest().drop(3003, "token is invalid");
  open();
  latest().drop(3003, "token is invalid");
  assert.match(await state(), /refused: token is invalid/);
  open();
  latest().reply();
  assert.equal(await watch(socket.renewed())(), "resolved");
});

test("renewed can wait without a limit", async () => {
  mock.timers.reset();
  const socket = fakeSocket();
  socket.reauth();
  const state = watch(socket.renewed(Infinity));
  await new Promise((resolve) => setTimeout(resolve, 10));
  socket.disconnect();
  assert.match(await state(), /disconnected/);
});

test("a new socket does not connect with the cached token after reauth", () => {
  const { backend } = beforeCleo(fails, fails);
  const socket = fakeSocket({ params: backend.params });
  socket.reauth();
  socket.connect();
  for (const ms of [100, 200]) mock.timers.tick(ms);
  assert.deepEqual(users(), ["cleo"]);
});

test("a disconnect after reauth also forbids the cached token", () => {
  const { socket } = beforeCleo(fails, fails);
  socket.reauth();
  socket.disconnect();
  socket.connect();
  for (const ms of [100, 200]) mock.timers.tick(ms);
  assert.deepEqual(users(), ["bob", "cleo"]);
});

test("after a logout, a failed call does not lead to a connection with the cached token", () => {
  const { socket } = beforeCleo(fails, fails);
  socket.disconnect();
  socket.reauth();
  socket.connect();
  for (const ms of [100, 200]) mock.timers.tick(ms);
  assert.deepEqual(users(), ["bob", "cleo"]);
});

test("if a slow call puts the former user's token back into the cache, the next connection skips the cache", async () => {
  let arrive = () => {};
  const { socket, backend } = beforeCleo(() => new Promise((resolve) => (arrive = () => resolve({ token: "bob" }))));
  socket.reauth();
  latest().drop();
  socket.reauth();
  mock.timers.tick(100);
  latest().open();
  await socket.renewed();
  backend.cached = "bob";
  arrive();
  await settled();
  latest().drop();
  mock.timers.tick(1000);
  assert.deepEqual(users(), ["bob", "cleo", "cleo"]);
});

test("after a logout, reauth ends the messages of the closing connection", () => {
  const { socket } = beforeCleo();
  const handleMessage = mock.fn();
  socket.onMessage(handleMessage);
  socket.disconnect();
  socket.reauth();
  latest().say(null, null, "inbox:bob", "note", {});
  assert.equal(handleMessage.mock.callCount(), 0);
});

for (const verb of /** @type {const} */ (["connect", "reauth"])) {
  test(`${verb} during a waiting disconnect fails the pushes of channels that have left, and keeps the others`, () => {
    const socket = fakeSocket();
    socket.connect();
    const [left, kept] = ["left", "kept"].map((topic) => socket.channel(topic).join().channel.push("say"));
    left?.channel.leave();
    socket.disconnect();
    assert.equal(latest().closedWith, null);
    socket[verb]();
    assert.equal(Boolean(FakeTransport.dialled[0]?.closedWith), verb === "connect");
    assert.equal(left?.received?.response.reason, "channel_closed");
    assert.equal(kept?.received, null);
  });
}

test("after reauth, a disconnect still waits for the pushes of a channel that has not left", () => {
  const socket = fakeSocket();
  socket.connect();
  socket.channel("kept").join().channel.push("say");
  socket.disconnect();
  socket.reauth();
  latest().open();
  latest().reply();
  assert.equal(latest().events.at(-1), "say");
  assert.ok(latest().closedWith);
});

test("connect fails the pushes of a channel that has left after the disconnect", () => {
  const socket = connected();
  latest().drop();
  const push = socket.channel("left").join().channel.push("say");
  socket.disconnect();
  push.channel.leave();
  socket.connect();
  assert.equal(push.received?.response.reason, "channel_closed");
});

for (const mishap of [fails, hangs]) {
  test(`a channel's function that ${mishap.name} after reauth is called again, until it gives a token`, () => {
    const backend = new Backend();
    const socket = connected({ heartbeatIntervalMs: 3_600_000 });
    socket.channel("doc:1", backend.params).join();
    latest().reply();
    backend.mishaps = [mishap];
    socket.reauth();
    latest().reply("ok", { renews_channels: true });
    for (const _ of [1, 2, 3]) mock.timers.tick(40_000);
    assert.deepEqual(latest().events.filter((event) => event !== "heartbeat"), ["phx_join", "reauth", "reauth"]);
    assert.equal(backend.requests, 3);
  });
}

test("the promise of a join rejects with timeout without a connection, while the channel keeps trying", async () => {
  const socket = fakeSocket();
  socket.connect();
  const handleTimeout = mock.fn();
  const join = socket.channel("room:1").join(5000).receive("timeout", handleTimeout);
  const state = watch(join.answer());
  latest().refuse();
  mock.timers.tick(4999);
  assert.equal(await state(), "pending");
  mock.timers.tick(1);
  assert.equal(await state(), "timeout");
  assert.equal(handleTimeout.mock.callCount(), 0);
  const again = join.answer();
  latest().open();
  latest().reply("ok", { n: 1 });
  assert.deepEqual(await again, { n: 1 });
});

test("the promise of a join keeps no timer of Node after a disconnect, and resolves after the next connect", async () => {
  mock.timers.reset();
  const timers = () => process.getActiveResourcesInfo().filter((name) => name === "Timeout").length;
  const before = timers();
  const socket = fakeSocket();
  socket.connect();
  const state = watch(socket.channel("room:1").join().answer());
  latest().refuse();
  socket.disconnect();
  assert.equal(timers(), before);
  socket.connect();
  latest().open();
  latest().reply();
  socket.disconnect();
  latest().drop(1000);
  assert.equal(await state(), "resolved");
});

test("the promise of a join rejects when its channel leaves, and after that", async () => {
  const join = fakeSocket().channel("room:1").join();
  const early = join.answer();
  join.channel.leave();
  for (const promise of [early, join.answer()]) {
    await assert.rejects(promise, { status: "timeout", response: { source: "client", reason: "no_reply" } });
  }
});
