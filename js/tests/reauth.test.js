import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { connected, latest } from "./fake.js";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

const ask = (topic = "phoenix") => latest().say(null, null, topic, "phx_expiring", { expires_in_ms: 1000 });

test("the socket sends fresh credentials each time the server asks, and only then", () => {
  let [calls, log] = [0, ""];
  const socket = connected({
    params: () => ({ user: { ticket: `hush ${++calls}` } }),
    authToken: () => `hush${calls}`,
    logger: (...line) => (log += JSON.stringify(line)),
  });
  ask("room:1");
  assert.deepEqual(latest().sent, []);
  ask();
  latest().reply("error", { reason: "banned" });
  ask();
  const payload = (/** @type {number} */ n) => ({
    auth_query: `user%5Bticket%5D=hush%20${n}&vsn=2.0.0`,
    auth_token: `hush${n}`,
  });
  assert.deepEqual(latest().sent, [
    [null, "1", "phoenix", "reauth", payload(2)],
    [null, "2", "phoenix", "reauth", payload(3)],
  ]);
  assert.ok(socket.isConnected());
  assert.doesNotMatch(log, /hush/);
});

test("a refused renewal is reported, and an accepted one is not", () => {
  const socket = connected();
  /** @type {unknown[]} */
  const errors = [];
  socket.onError(({ reason, cause }) => errors.push([reason, cause]));
  ask();
  latest().reply("ok", { expires_in_ms: 5000 });
  ask();
  latest().say(null, "99", "phoenix", "phx_reply", { status: "error", response: {} });
  latest().reply("error", { reason: "banned" });
  assert.deepEqual([errors, socket.isConnected()], [[["reauth_error", { reason: "banned" }]], true]);
});

test("params that are no function are sent as they are now", () => {
  const params = { token: "old" };
  connected({ params });
  params.token = "new";
  ask();
  assert.deepEqual(latest().sent[0][4], { auth_query: "token=new&vsn=2.0.0" });
});

test("a function that throws or hangs ends neither the connection nor later renewals", async () => {
  const results = [() => ({}), () => assert.fail(), async () => assert.fail(), () => new Promise(() => {}), async () => ({})];
  const socket = connected({ params: () => /** @type {any} */ (results.shift())() });
  /** @type {string[]} */
  const errors = [];
  socket.onError(({ reason }) => errors.push(reason));
  while (results.length) ask();
  await settled();
  assert.deepEqual([errors, latest().events, socket.isConnected()], [["reauth_error", "reauth_error"], ["reauth"], true]);
});

test("credentials that come after their connection has ended are dropped", async () => {
  for (const hasReconnected of [false, true]) {
    let isSlow = false;
    connected({ params: () => (isSlow ? Promise.resolve({}) : {}) });
    isSlow = true;
    ask();
    isSlow = false;
    latest().drop();
    if (!hasReconnected) await settled();
    mock.timers.tick(100);
    latest().open();
    await settled();
    assert.deepEqual(latest().sent, []);
  }
});
