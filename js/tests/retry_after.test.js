// The client waits for the time that a server names in a refusal.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { LongPoll, Socket } from "../wingbeat.js";
import { connected, FakeTransport, fakePage, latest } from "./fake.js";
import { fakeFetch, settle } from "./fake_fetch.js";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

/** Checks that `count` grows after 20 s, and within half as long again plus the usual delay. @param {() => number} count */
async function assertWaits20s(count) {
  const before = count();
  mock.timers.tick(20_000);
  await settle();
  assert.equal(count(), before);
  mock.timers.tick(11_000);
  await settle();
  assert.equal(count(), before + 1);
}

test("in the reply to a join", async () => {
  connected({ timeout: 60_000, heartbeatIntervalMs: 60_000 }).channel("room:1").join();
  latest().reply("error", { reason: "rate_limited", retry_after_ms: 20_000 });
  await assertWaits20s(() => latest().sent.length);
});

test("in a Close, which causes no fallback, and whatever happens to the page", async (t) => {
  const page = fakePage();
  t.after(page.remove);
  const socket = connected({ longPollFallbackMs: 60_000 });
  latest().drop(4429, "retry_after_ms=20000; rate_limited");
  for (const event of [page.goOnline, page.show, page.leave, page.comeBack]) event();
  assert.equal(socket.connectionState(), "closed");
  await assertWaits20s(() => FakeTransport.dialled.length);
});

test("in the header of a long-poll response", async (t) => {
  const server = fakeFetch(t);
  for (const [isOpen, body] of [[false, { status: 403 }], [false, undefined], [true, undefined]]) {
    const socket = new Socket("ws://server/socket", { transport: LongPoll, reconnectAfterMs: () => 100 });
    socket.connect();
    await settle();
    if (isOpen) {
      await server.poll.answer({ status: 410, token: "S" });
      await server.poll.answer({ status: 204, token: "S", cursor: 0 });
    }
    await server.poll.answer(body, { "Retry-After": "20" });
    await assertWaits20s(() => server.count("GET"));
    socket.disconnect();
  }
});

test("but at most an hour and a half, and not for a value that is no time", () => {
  for (const [retry_after_ms, ms] of [[1e300, 5_401_000], ["soon", 1000], [-5000, 1000]]) {
    connected({ timeout: 1e9, heartbeatIntervalMs: 1e9 }).channel("room:1").join();
    latest().reply("error", { retry_after_ms });
    mock.timers.tick(Number(ms));
    assert.deepEqual(latest().events, ["phx_join", "phx_join"]);
  }
});
