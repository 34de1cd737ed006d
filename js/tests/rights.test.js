import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { connected, FakeTransport, fakeSocket, latest } from "./fake.js";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

const MISSING = { right: "join" };

/** The arguments of each call, as text. @param {import("node:test").Mock<(...args: any[]) => unknown>} called */
const argumentsOf = (called) => called.mock.calls.map((call) => call.arguments.join());

const ask = (topic = "doc:1", expires_in_ms = 150_000) =>
  latest().say(null, null, "phoenix", "phx_channel_expiring", { topic, expires_in_ms });

/** A transport that reports its subprotocol, as a WebSocket does. */
class Negotiating extends FakeTransport {
  get protocol() {
    return this.protocols?.[2];
  }
}

test("a channel renews its token, and skips the cache after a refusal or near the end", () => {
  const socket = connected();
  const params = mock.fn(() => ({ token: "t" }));
  const handleError = mock.fn();
  socket.onError(({ reason }) => handleError(reason));
  socket.channel("doc:1", params).join();
  ask();
  latest().reply();
  socket.channel("doc:2", { token: "fixed" }).join();
  latest().reply();
  ask("doc:2");
  for (const status of ["error", "ok", "ok"]) {
    ask();
    latest().reply(status);
  }
  latest().bufferedAmount = Infinity;
  ask("doc:1", 18_000);
  assert.deepEqual(latest().sent.at(-1), ["1", "6", "doc:1", "reauth", { token: "t" }]);
  assert.deepEqual(argumentsOf(params), ["", "", "true", "", "true"]);
  assert.deepEqual(argumentsOf(handleError), ["reauth_error"]);
});

test("a token that comes after its join has ended is not sent", async () => {
  const channel = connected().channel("doc:1", async () => ({}));
  channel.join();
  await settled();
  latest().reply();
  ask();
  channel.leave();
  await settled();
  assert.deepEqual(latest().events, ["phx_join", "phx_leave"]);
});

test("joins that lack a right share one renewal, and report only the second reply", () => {
  const authToken = mock.fn(() => "t");
  const socket = connected({ authToken });
  const joins = ["a", "b"].map((topic) => socket.channel(topic).join());
  for (const { ref, channel } of joins) latest().say(ref, ref, channel.topic, "phx_reply", { status: "error", response: MISSING });
  assert.deepEqual(joins.map((join) => join.received), [null, null]);
  latest().reply();
  latest().reply("error", MISSING);
  assert.equal(joins[1]?.received?.status, "error");
  assert.deepEqual(latest().events, ["phx_join", "phx_join", "reauth", "phx_join", "phx_join"]);
  assert.deepEqual(argumentsOf(authToken), ["", "true"]);
});

test("a channel that comes after a rejected join gets a fresh token, as it would alone", () => {
  const authToken = mock.fn(() => "t");
  const socket = connected({ authToken });
  const first = socket.channel("a");
  first.join().receive("error", () => {});
  for (const status of ["error", "ok", "error"]) latest().reply(status, MISSING);
  latest().sent.length = 0;

  const second = socket.channel("a");
  second.join();
  for (const status of ["error", "ok", "ok"]) latest().reply(status, MISSING);
  assert.deepEqual(latest().events, ["phx_join", "reauth", "phx_join"]);
  assert.deepEqual([first.state, second.state], ["joined", "joined"]);
  assert.deepEqual(argumentsOf(authToken), ["", "true", "true"]);
});

test("a refusal of Phoenix or a fixed token causes no renewal", () => {
  for (const { authToken, response } of [
    { authToken: () => "t", response: { reason: "no" } },
    { authToken: "t", response: MISSING },
  ]) {
    const join = connected({ authToken }).channel("a").join();
    latest().reply("error", response);
    assert.deepEqual([latest().events, join.received?.status], [["phx_join"], "error"]);
  }
});

for (const { cause, status = "ok", response = MISSING, give = async () => ({}), calls } of [
  { cause: "lacks a right", calls: [2, 16] },
  { cause: "lacks a right and cannot renew", status: "error", calls: [16, 16] },
  { cause: "has expired tokens", response: { reason: "token has expired", stale: "token" }, calls: [1, 61] },
  { cause: "is one too many", response: { reason: "too many channels joined" }, calls: [1, 1] },
  { cause: "gets no token", give: () => Promise.reject(new Error("403")), calls: [1, 35] },
]) {
  test(`a join that ${cause} for an hour calls the backend rarely`, async (t) => {
    t.mock.method(Math, "random", () => 0);
    const authToken = mock.fn(() => "t");
    const params = mock.fn(give);
    const socket = connected({ authToken });
    socket.channel("a", params).join();
    for (let second = 0; second < 3600; second++) {
      await settled();
      for (const [joinRef, ref, topic, event] of latest().sent.splice(0)) {
        latest().say(joinRef, ref, topic, "phx_reply", { status: event === "phx_join" ? "error" : status, response });
      }
      mock.timers.tick(1000);
    }
    assert.deepEqual([authToken.mock.callCount(), params.mock.callCount()], calls);
    params.mock.resetCalls();
    socket.reauth();
    latest().reply();
    assert.equal(params.mock.callCount(), 1);
  });
}

test("a slow join shares a renewal that has ended, and a later join's renewal wakes no other channel", async () => {
  const socket = connected({ authToken: () => "t" });
  socket.channel("slow", async () => ({})).join();
  const refuse = (/** @type {string} */ topic) => {
    socket.channel(topic).join();
    for (const status of ["error", "ok", "error"]) latest().reply(status, MISSING);
  };
  refuse("a");
  await settled();
  latest().reply("error", MISSING);
  refuse("b");
  assert.deepEqual(latest().sent.map((message) => message[2]), ["a", "phoenix", "a", "slow", "b", "phoenix", "b"]);
});

test("reauth also renews the channels that have a token, if the server offers that", () => {
  const socket = connected({ authToken: () => null });
  for (const token of [null, "t"]) {
    socket.channel(`doc:${token}`, (skipCache = false) => ({ token, skipCache })).join();
    latest().reply();
  }
  socket.reauth();
  latest().reply();
  assert.equal(latest().sent.length, 3);
  socket.reauth();
  latest().reply("ok", { renews_channels: true });
  assert.deepEqual(latest().sent.slice(4), [["2", "5", "doc:t", "reauth", { token: "t", skipCache: true }]]);
});

test("a refused channel leaves no timer after a disconnect", () => {
  const socket = connected();
  socket.channel("a").join();
  latest().reply("error", MISSING);
  socket.disconnect();
  latest().drop(1000);
  const isConnected = mock.method(socket, "isConnected");
  mock.timers.tick(600_000);
  assert.equal(isConnected.mock.callCount(), 0);
});

test("a channel does not send the same JWT again", () => {
  const params = { token: "eyJ.1" };
  connected().channel("doc:1", () => params).join();
  for (const token of ["eyJ.1", "eyJ.2", "eyJ.2"]) {
    latest().reply();
    params.token = token;
    ask();
  }
  assert.deepEqual(latest().sent.map((message) => message[4].token), ["eyJ.1", "eyJ.2"]);
});

test("a function that fails with the argument is next called without it", () => {
  const give = (/** @type {any} */ path = "/token") => ({ token: path.slice(1) });
  const socket = connected({ params: give });
  latest().drop();
  socket.reauth();
  for (const ms of [100, 200]) mock.timers.tick(ms);
  const handleError = mock.fn();
  socket.onError(({ reason }) => handleError(reason));
  latest().open();
  assert.deepEqual(argumentsOf(handleError), ["reauth_error"], "the renewal is not forgotten");
  socket.channel("a", give).join();
  latest().reply("error", { reason: "token has expired", stale: "token" });
  for (const ms of [1000, 2000]) mock.timers.tick(ms);
  assert.deepEqual(latest().events, ["phx_join", "phx_join"]);
});

test("a refusal is not final while the backend hangs, or if the last fresh token is old", () => {
  const hangs = { authToken: (skipCache = false) => (skipCache ? new Promise(() => {}) : "t"), isDown: () => false };
  const isOld = { authToken: () => "t", isDown: (/** @type {number} */ second) => second > 0 && second < 120 };
  for (const { authToken, isDown } of [hangs, isOld]) {
    const socket = fakeSocket({ authToken, connectTimeoutMs: 5000, reconnectAfterMs: () => 2000 });
    const handleError = mock.fn();
    socket.onError(({ reason }) => handleError(reason));
    socket.connect();
    for (let second = 0; second <= 120; second += 2) {
      latest().drop(isDown(second) ? 1006 : 3003);
      mock.timers.tick(2000);
    }
    socket.disconnect();
    assert.ok(!argumentsOf(handleError).includes("token_refused"));
  }
});

test("calls of reauth during a renewal share the next one, and each call ends", async () => {
  const socket = connected();
  const results = [socket.reauth(), socket.reauth(), socket.reauth()];
  latest().reply("error");
  latest().reply();
  assert.deepEqual(latest().events, ["reauth", "reauth"]);
  results.push(socket.reauth());
  mock.timers.tick(10_000);
  results.push(socket.reauth(), socket.reauth());
  latest().drop();
  assert.deepEqual(await Promise.all(results), [true, true, true, false, false, false]);
});

test("reauth during a handshake renews the connection when it opens", () => {
  const socket = fakeSocket();
  socket.connect();
  socket.reauth();
  latest().open();
  assert.deepEqual(latest().events, ["reauth"]);
});

test("a refusal opens nothing, causes no fallback, and is final only when a later token is refused too", () => {
  const authToken = mock.fn(() => "t");
  const see = mock.fn();
  const transport = /** @type {any} */ (Negotiating);
  const reconnectAfterMs = (/** @type {number} */ tries) => (tries === 2 ? 8000 : 1000);
  const socket = fakeSocket({ authToken, transport, longPollFallbackMs: 2500, reconnectAfterMs });
  socket.onOpen(() => see("open"));
  socket.onClose(({ code }) => see(code));
  socket.onError(({ reason }) => see(reason));
  socket.connect();
  for (let attempt = 0; attempt < 3; attempt++) {
    latest().open();
    assert.ok(!socket.isConnected());
    latest().drop(3003, "token is revoked");
    mock.timers.tick(attempt === 1 ? 4500 : 1000);
  }
  assert.deepEqual(argumentsOf(see), ["connection_error", "1006", "connection_error", "1006", "token_refused", "4403"]);
  assert.deepEqual(argumentsOf(authToken), ["", "true", "true", ""]);
  assert.equal(FakeTransport.dialled.length, 4);
});

test("with a token in the params, only every second failing attempt has another URL than that of phoenix.js", () => {
  fakeSocket({ params: { token: "t" }, transport: /** @type {any} */ (Negotiating) }).connect();
  for (const asks of [false, true, false]) {
    assert.deepEqual([latest().url.includes("_wingbeat"), latest().protocols], [asks, undefined]);
    latest().refuse();
    mock.timers.tick(1000);
  }
});

test("a function without a token also asks for refusals, unless its params may sign the URL", () => {
  const asks = [{}, { token: null, locale: "de" }, { signature: "s" }].map((params) => {
    connected({ params: () => params });
    latest().drop(1001);
    mock.timers.tick(100);
    return latest().url.includes("_wingbeat");
  });
  assert.deepEqual(asks, [true, true, false]);
});

test("the pauses of refused channels differ from page to page", async (t) => {
  const pages = [];
  for (const random of [0, 0.9]) {
    t.mock.method(Math, "random", () => random);
    const channel = connected({ heartbeatIntervalMs: 3_600_000 }).channel("a", async () => ({}));
    channel.join();
    let seconds = 0;
    for (let refusals = 0; refusals < 4; refusals++) {
      await settled();
      latest().reply("error", MISSING);
      for (seconds = 0; channel.isErrored() && seconds < 600; seconds++) mock.timers.tick(1000);
    }
    pages.push(seconds);
    channel.leave();
  }
  assert.deepEqual(pages, [68, 83]);
});

for (const { state, give = () => "t", reply, calls = ["true"] } of [
  { state: "running", give: () => new Promise(() => {}) },
  { state: "unanswered" },
  { state: "refused", reply: "error" },
  { state: "failed", give: () => assert.fail(), calls: ["", "true"] },
  { state: "accepted", reply: "ok", calls: [""] },
]) {
  test(`a demand for a fresh token lasts beyond its connection until it is met: the renewal is ${state}`, () => {
    for (const isByPage of [false, true]) {
      const authToken = mock.fn(/** @returns {any} */ () => "t");
      const socket = connected({ authToken });
      authToken.mock.mockImplementationOnce(give);
      socket.reauth();
      if (reply) latest().reply(reply);
      authToken.mock.resetCalls();
      authToken.mock.mockImplementation(() => "t");
      if (isByPage) socket.disconnect();
      latest().drop();
      if (isByPage) socket.connect();
      mock.timers.tick(100);
      latest().open();
      // A disconnect may be a logout, so the cached token is not used after it.
      assert.deepEqual(argumentsOf(authToken), isByPage ? calls.slice(-1) : calls);
    }
  });
}

test("a channel's demand for a fresh token lasts beyond its connection", () => {
  const params = mock.fn(/** @returns {any} */ () => ({ token: "t" }));
  connected().channel("doc:1", params).join();
  latest().reply();
  params.mock.mockImplementationOnce(() => new Promise(() => {}));
  ask("doc:1", 1000);
  latest().drop();
  mock.timers.tick(100);
  latest().open();
  assert.deepEqual(argumentsOf(params), ["", "true", "true"]);
});

test("a sleep between two failures of a channel's function does not count as an outage", async (t) => {
  t.mock.method(Math, "random", () => 0);
  const params = mock.fn(() => Promise.reject(new Error("offline")));
  connected({ heartbeatIntervalMs: 7_200_000 }).channel("a", params).join();
  await settled();
  mock.timers.setTime(Date.now() + 3_600_000);
  mock.timers.tick(1000);
  await settled();
  // The second rejoin has a delay of 2 s, and the pause adds 2 s.
  mock.timers.tick(4000);
  assert.equal(params.mock.callCount(), 3);
});
