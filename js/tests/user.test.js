// Tests that a socket follows its user. channels-client/tests/user.rs has the same tests. A token is its user's name.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { connected, FakeTransport, joined, latest } from "./fake.js";

const REFUSALS = JSON.parse(readFileSync(new URL("refusals.json", import.meta.url), "utf8"));
const OTHER_USER = REFUSALS["other user"];

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

/** Connects. The function for the params gives `tokens` in turn, and `calls` gets its arguments. */
function logIn(/** @type {(string | Promise<string>)[]} */ tokens, options = {}) {
  /** @type {boolean[]} */
  const calls = [];
  const params = (skipCache = false) => {
    const token = tokens[calls.length % tokens.length];
    calls.push(skipCache);
    return token instanceof Promise ? token.then((token) => ({ token })) : { token };
  };
  const socket = connected({ params, ...options });
  /** @type {string[]} */
  const seen = [];
  socket.onError(({ reason }) => seen.push(reason));
  socket.onClose(({ reason }) => seen.push(reason));
  return { socket, calls, seen };
}

const users = () => FakeTransport.dialled.map(({ url }) => /token=(\w+)/.exec(url)?.[1]);
const ask = () => latest().say(null, null, "phoenix", "phx_expiring", { expires_in_ms: 150_000 });

function reconnect() {
  mock.timers.tick(100);
  latest().open();
}

test("a refused join leads to a connection as the next user, and reports no error", () => {
  const { socket, calls, seen } = logIn(["bob", "cleo", "cleo"], { reconnectAfterNormalClose: false });
  const join = socket.channel("inbox:cleo").join();
  const refused = mock.fn();
  join.receive("error", refused);
  latest().reply("error", REFUSALS["no right"]);
  latest().reply("error", OTHER_USER);
  assert.equal(latest().closedWith?.code, 1000);
  reconnect();
  latest().reply();
  assert.equal(join.received?.status, "ok");
  assert.equal(refused.mock.callCount(), 0);
  assert.deepEqual(users(), ["bob", "cleo"]);
  assert.deepEqual(calls, [false, true, true]);
  assert.deepEqual(seen, ["user changed"]);
});

test("the former user's pushes fail, and are never sent for the next user", async () => {
  const { socket } = logIn(["bob", "cleo", "cleo"]);
  const channel = joined(socket);
  const sent = channel.push("sent");
  sent.receive("timeout", () => sent.resend(10_000));
  const answered = channel.push("answered");
  latest().reply();
  channel.trigger("phx_error", {});
  const buffered = channel.push("buffered");
  buffered.receive("error", () => channel.push("new"));
  const isRenewed = socket.reauth();
  latest().reply("error", OTHER_USER);
  reconnect();
  latest().reply();
  answered.resend(10_000);
  const failure = { status: "error", response: { source: "client", reason: "user_changed" } };
  for (const push of [sent, answered, buffered]) assert.deepEqual(push.received, failure, push.event);
  assert.deepEqual(latest().events, ["phx_join", "new"]);
  assert.equal(await isRenewed, false);
});

test("after a logout that leaves and disconnects, the next user connects without the former user's pushes", () => {
  const { socket, calls } = logIn(["bob", "cleo"]);
  const channel = joined(socket);
  latest().drop();
  const buffered = channel.push("buffered");
  channel.leave();
  socket.disconnect();
  socket.reauth();
  socket.connect();
  latest().open();
  assert.equal(buffered.received?.response.reason, "channel_closed");
  assert.deepEqual(users(), ["bob", "cleo"]);
  assert.deepEqual(calls, [false, true]);
  assert.deepEqual(latest().events, []);
});

test("a channel joins again with a fresh token, at its position in the history", () => {
  const { socket } = logIn(["bob", "cleo", "cleo"]);
  socket.channel("doc:1", (skipCache = false) => ({ skipCache }), { history: true }).join();
  latest().reply();
  latest().say(null, null, "doc:1", "phx_history", { state: "new", at: "@1" });
  ask();
  latest().reply("error", OTHER_USER);
  latest().reply("error", OTHER_USER);
  reconnect();
  assert.deepEqual(latest().sent[0][4], { skipCache: true, phx_history: { at: "@1" } });
});

test("a cached token of another user changes nothing unless a fresh one confirms it", () => {
  const { socket, calls, seen } = logIn(["cleo", "cleo", "bob", "cleo"]);
  socket.reauth();
  latest().reply();
  ask();
  latest().reply("error", OTHER_USER);
  latest().reply();
  assert.deepEqual(calls, [false, true, false, true]);
  assert.deepEqual(seen, []);
});

test("a late token of another user changes nothing", async () => {
  let give = (/** @type {string} */ _) => {};
  const { socket, calls, seen } = logIn(["cleo", new Promise((resolve) => (give = resolve)), "cleo"]);
  socket.reauth();
  mock.timers.tick(10_000);
  socket.reauth();
  latest().reply();
  give("bob");
  await settled();
  latest().reply("error", OTHER_USER);
  assert.deepEqual(latest().events, ["reauth", "reauth"]);
  assert.deepEqual(calls, [false, true, true]);
  assert.deepEqual(seen, []);
});

test("a cached token does not take the place of the newest one", () => {
  const { socket } = logIn(["bob", "cleo", "bob", "cleo"]);
  socket.reauth();
  ask();
  assert.deepEqual(latest().events, ["reauth"]);
  latest().reply("error", OTHER_USER);
  reconnect();
  assert.deepEqual(users(), ["bob", "cleo"]);
});

test("an invalid token and credentials without an id keep the connection", () => {
  for (const refusal of [REFUSALS.expired, { reason: "reauth needs credentials with the id of this socket" }]) {
    const { socket, seen } = logIn(["bob", "cleo"]);
    socket.reauth();
    latest().reply("error", refusal);
    assert.deepEqual(seen, ["reauth_error"]);
  }
});

test("a function that alternates between two users gets the growing delays of a failing connection", (t) => {
  t.mock.method(Math, "random", () => 0.99);
  const { socket } = logIn(["bob", "cleo"], { reconnectAfterMs: undefined, rejoinAfterMs: undefined });
  // A new channel has no pause yet, so its refusal causes a renewal at once.
  const mount = () => socket.channel("inbox:cleo").join();
  socket.onOpen(mount);
  mount();
  for (let ms = 0; ms < 600_000; ms += 50) {
    if (latest().readyState === 0) latest().open();
    for (const [joinRef, ref, topic] of latest().sent.splice(0)) {
      const response = topic === "phoenix" ? OTHER_USER : REFUSALS["no right"];
      latest().say(joinRef, ref, topic, "phx_reply", { status: "error", response });
    }
    mock.timers.tick(50);
  }
  assert.ok(users().length <= 600 / 4, `${users().length} connections`);
});
