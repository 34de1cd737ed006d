// Tests the warnings for mistakes that would otherwise show nothing.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { connected, fakeSocket, joined, latest } from "./fake.js";

const warn = mock.method(console, "warn");

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
  warn.mock.resetCalls();
});

async function warnings() {
  await settled();
  return warn.mock.calls.map((call) => JSON.stringify(call.arguments));
}

test("a refused join that the page does not handle warns once", async () => {
  connected().channel("room:1").join().receive("ok", () => {});
  for (const ms of [1000, 2000]) {
    latest().reply("error", { reason: "banned" });
    assert.equal((await warnings()).length, 1);
    mock.timers.tick(ms);
  }
  assert.match(String(await warnings()), /room:1.*error.*banned/);
});

test("a join without connect names the missing call, unless the page expects the timeout", async () => {
  fakeSocket().channel("room:1").join().receive("error", () => {});
  fakeSocket().channel("room:2").join().receive("timeout", () => {});
  mock.timers.tick(10_000);
  assert.equal((await warnings()).length, 1);
  assert.match(String(await warnings()), /room:1.*timeout.*socket\.connect/);
});

test("a handled failure does not warn, even if it comes before join returns", async () => {
  const socket = connected();
  const join = (/** @type {string} */ topic) => socket.channel(topic, () => assert.fail()).join();
  join("a").receive("error", () => {});
  join("b").receive("timeout", () => {});
  await assert.rejects(join("c").answer());
  assert.deepEqual(await warnings(), []);
});

test("further channels of a topic with other params warn once", async () => {
  const socket = connected();
  for (let count = 0; count < 3; count++) socket.channel("room:1", { count }).join();
  assert.equal((await warnings()).length, 1);
  assert.match(String(await warnings()), /second channel.*room:1/);
});

test("an effect that React's strict mode cleans up and runs again does not warn", async () => {
  const socket = connected();
  const first = socket.channel("room:1");
  first.join();
  first.leave();
  joined(socket);
  const discarded = fakeSocket({ params: async () => ({}) });
  discarded.connect();
  discarded.channel("room:1").join();
  discarded.disconnect();
  mock.timers.tick(10_000);
  assert.deepEqual(await warnings(), []);
});
