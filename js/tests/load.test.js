// Tests the retries of `channel.onLoad`.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { connected, latest } from "./fake.js";

const logged = mock.method(console, "error", () => {});

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
  logged.mock.resetCalls();
});

/** Joins a topic with history. The test settles each of the `calls` of its `onLoad`. */
function loading() {
  const socket = connected({ heartbeatIntervalMs: 1e9 });
  const channel = socket.channel("room:1");
  /** @type {{reason: string, signal: AbortSignal, resolve: (value?: unknown) => void, reject: (error: unknown) => void}[]} */
  const calls = [];
  const ref = channel.onLoad((reason, signal) => new Promise((resolve, reject) => calls.push({ reason, signal, resolve, reject })));
  const tell = (/** @type {string} */ state) => latest().say(channel.joinRef(), null, "room:1", "phx_history", { state, at: "@a.1.0" });
  channel.join();
  latest().reply();
  tell("new");
  /** @param {unknown} error @param {number} ms */
  const failAndWait = async (error = new Error("down"), ms = 30_000) => {
    calls.at(-1)?.reject(error);
    await settled();
    mock.timers.tick(ms);
  };
  return { socket, channel, calls, ref, tell, failAndWait };
}

test("a failed load runs again after a growing delay, which a success resets", async () => {
  const { calls, tell, failAndWait } = loading();
  for (const [index, limit] of [1000, 2000, 4000, 8000, 16_000, 30_000, 30_000].entries()) {
    await failAndWait(undefined, limit / 2 - 1);
    assert.equal(calls.length, index + 1);
    mock.timers.tick(limit / 2 + 1);
    assert.equal(calls.length, index + 2);
  }
  calls.at(-1)?.resolve();
  await settled();
  mock.timers.tick(60_000);
  tell("gap");
  await failAndWait(undefined, 1000);
  assert.deepEqual(calls.map(({ reason }) => reason), [...Array(8).fill("join"), "gap", "gap"]);
  assert.equal(logged.mock.callCount(), 8);
});

test("a 4xx status other than 408 and 429 ends the retries, until the next gap", async () => {
  for (const [status, isRetried] of /** @type {const} */ ([[0, true], [403, false], [404, false], [408, true], [429, true], [500, true]])) {
    for (const error of [{ status }, { response: { status } }]) {
      const { calls, tell, failAndWait } = loading();
      await failAndWait(error);
      tell("gap");
      assert.deepEqual(calls.map(({ reason }) => reason), isRetried ? ["join", "join", "gap"] : ["join", "gap"]);
    }
  }
});

test("a newer load aborts the running one, and replaces a pending retry", async () => {
  const { calls, tell, failAndWait } = loading();
  tell("gap");
  calls[0]?.reject(new Error("aborted"));
  await failAndWait(undefined, 0);
  tell("gap");
  mock.timers.tick(60_000);
  assert.deepEqual([calls.map(({ signal }) => signal.aborted), logged.mock.callCount()], [[true, false, false], 1]);
});

/** @type {Record<string, (page: ReturnType<typeof loading>) => unknown>} */
const ENDS = {
  "a leave": ({ channel }) => channel.leave(),
  "a kick": ({ channel }) => latest().say(channel.joinRef(), null, "room:1", "phx_close", { reason: "kicked" }),
  off: ({ channel, ref }) => channel.off("phx_load", ref),
};
for (const [name, end] of Object.entries(ENDS)) {
  test(`${name} aborts a load, and cancels a retry`, async () => {
    const running = loading();
    end(running);
    await running.failAndWait();
    assert.deepEqual(running.calls.map(({ signal }) => signal.aborted), [true]);
    const waiting = loading();
    await waiting.failAndWait(undefined, 0);
    end(waiting);
    mock.timers.tick(60_000);
    assert.equal(waiting.calls.length, 1);
  });
}

test("after a disconnect, a retry waits for the next join, even if that recovers all messages", async () => {
  const { socket, calls, tell, failAndWait } = loading();
  socket.disconnect();
  latest().drop(1000);
  await failAndWait();
  assert.equal(calls.length, 1);
  socket.connect();
  latest().open();
  latest().reply();
  tell("recovered");
  assert.deepEqual(calls.map(({ reason }) => reason), ["join", "join"]);
});

test("only the callback that has failed runs again, and one that throws is reported as a bug", async (t) => {
  const reports = t.mock.method(globalThis, "queueMicrotask", () => {});
  const { channel, calls, tell, failAndWait } = loading();
  const broken = mock.fn(() => assert.fail("a bug"));
  channel.onLoad(broken);
  tell("gap");
  await failAndWait();
  assert.deepEqual([calls.length, broken.mock.callCount(), reports.mock.callCount()], [3, 1, 1]);
});
