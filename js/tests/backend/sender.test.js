// The rules for timeouts, queues and outages, on a paused clock and with a transport that the test controls.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as settle } from "node:timers/promises";

import { BaseApi } from "../../backend/api.js";
import { Queue } from "../../backend/queue.js";
import { responseOutcome } from "../../backend/transport.js";

const OK = { json: {} };
const LIMITED = responseOutcome(429, '{"error": "rate_limited", "field": null, "message": ""}', () => "1");

function setUp(t) {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  t.mock.timers.enable({ apis: ["setTimeout", "setInterval"] });
  const attempts = [];
  const transport = {
    isSent: true,
    newKey: () => "key",
    start(request, report) {
      const attempt = { request, report, isSent: transport.isSent, abort: () => Object.assign(attempt, { isAborted: true }) };
      attempts.push(attempt);
      return attempt;
    },
  };
  const api = new BaseApi(transport);

  /** Lets time pass while the process is blocked. */
  async function jump(ms) {
    await settle();
    now += ms;
    t.mock.timers.tick(ms);
    await settle();
  }
  async function pass(ms) {
    for (let passed = 0; passed < ms; passed += 50) await jump(50);
  }
  /** Starts a broadcast, and returns an object that gets its `result`. */
  function broadcast() {
    const call = {};
    api.broadcast("inbox:7", "news").then(() => "ok", (error) => error).then((result) => Object.assign(call, { result }));
    return call;
  }
  /** Lets time pass within one turn of the event loop. */
  function block(ms) {
    now += ms;
  }
  return { api, attempts, transport, block, jump, pass, broadcast };
}

test("a late response to the first attempt counts, and ends the retry", async (t) => {
  const { attempts, pass, broadcast } = setUp(t);
  const call = broadcast();
  await pass(4000);
  assert.equal(attempts.length, 2);
  attempts[0].report(OK);
  await settle();
  assert.equal(call.result, "ok");
  assert.equal(attempts[1].isAborted, true);
});

for (const [name, ...args] of [["revoke", 7], ["revokeSession", 7, "phone"], ["revokeTopics", 7, "team:1"]]) {
  test(`${name} logs an error if the revocation is not stored`, async (t) => {
    const { api, attempts } = setUp(t);
    const { mock } = t.mock.method(console, "error", () => {});
    for (const json of [{}, { stored: false, message: "a restart would undo it" }]) {
      const call = api[name](...args);
      await settle();
      attempts.at(-1).report({ json });
      await call;
    }
    assert.deepEqual(mock.calls.map((call) => call.arguments), [["wingbeat: /api/revoke: a restart would undo it"]]);
    assert.equal(attempts.length, 2);
  });
}

test("when the server hangs, queued calls fail unsent at their own timeout", async (t) => {
  const { attempts, pass, broadcast } = setUp(t);
  const calls = Array.from({ length: 1000 }, broadcast);
  await pass(5000);
  assert.equal(attempts.length, 2 * 32);
  assert.deepEqual(calls.map(({ result }) => result.maybeDone), calls.map((_, index) => index < 32));
  assert.match(calls[32].result.message, /was never sent/);
});

test("one call that times out does not fail a burst that gets responses", async (t) => {
  const { attempts, pass, broadcast } = setUp(t);
  const [unlucky, ...others] = Array.from({ length: 400 }, broadcast);
  await settle();
  const { request } = attempts[0];
  while (others.some(({ result }) => !result)) {
    await pass(1000);
    for (const attempt of attempts.splice(0)) if (attempt.request !== request) attempt.report(OK);
    await settle();
  }
  assert.equal(unlucky.result.code, "timeout");
  assert.deepEqual(new Set(others.map(({ result }) => result)), new Set(["ok"]));
});

test("time in which the process was blocked fails no call", async (t) => {
  const { attempts, jump, broadcast } = setUp(t);
  const call = broadcast();
  await jump(600_000);
  // The server has forgotten the idempotency key, so a retry could deliver the message twice.
  assert.equal(attempts.length, 1);
  attempts[0].report(OK);
  await settle();
  assert.equal(call.result, "ok");
});

for (const isAfterOutage of [false, true]) {
  for (const blockedMs of [0, 600, 5500, 20_000]) {
    const when = isAfterOutage ? " after an outage" : "";
    test(`a burst that takes ${blockedMs} ms to start loses nothing${when}`, async (t) => {
      const { api, attempts, block, pass, broadcast } = setUp(t);
      if (isAfterOutage) broadcast();
      await pass(5000);
      attempts.length = 0;
      const calls = Array.from({ length: 200 }, (_, user) => (user % 4 ? api.revoke(user) : api.broadcast("a", "b")));
      const all = Promise.all(calls);
      block(blockedMs);
      await settle();
      assert.equal(attempts.length, 32 + 128);
      while (attempts.length > 0) {
        for (const attempt of attempts.splice(0)) attempt.report(OK);
        await settle();
      }
      await all;
    });
  }
}

test("during an outage, queued calls wait only a tenth of the timeout", async (t) => {
  const { pass, broadcast } = setUp(t);
  broadcast();
  await pass(5000);
  const calls = Array.from({ length: 100 }, broadcast);
  await pass(500);
  assert.deepEqual(new Set(calls.map(({ result }) => result?.code)), new Set(["timeout"]));
});

test("a call gets its full timeout back when the server responds to another", async (t) => {
  const { attempts, pass, broadcast } = setUp(t);
  broadcast();
  await pass(5000);
  attempts.length = 0;
  const [, slow] = [broadcast(), broadcast()];
  await settle();
  attempts[0].report(OK);
  await pass(2000);
  assert.equal(attempts.length, 2);
  attempts[1].report(OK);
  await settle();
  assert.equal(slow.result, "ok");
});

test("a timeout from a minute ago shortens no call", async (t) => {
  const { jump, pass, broadcast } = setUp(t);
  broadcast();
  await pass(5000);
  await jump(60_000);
  const call = broadcast();
  await pass(4000);
  assert.equal(call.result, undefined);
});

test("a process that wakes after the server has forgotten the idempotency key does not retry", async (t) => {
  const { attempts, jump, pass, broadcast } = setUp(t);
  const call = broadcast();
  await jump(600_000);
  attempts[0].report(responseOutcome(502, "", () => null));
  await pass(1000);
  assert.equal(attempts.length, 1);
  assert.equal(call.result.maybeDone, true);
});

for (const isSent of [true, false]) {
  test(`a slow server ends an outage if the call that was cut short was ${isSent ? "sent" : "not sent"}`, async (t) => {
    const { attempts, transport, pass, broadcast } = setUp(t);
    broadcast();
    await pass(5000);
    transport.isSent = isSent;
    const short = broadcast();
    await pass(500);
    assert.equal(short.result.maybeDone, isSent);
    const running = attempts.filter(({ isAborted }) => !isAborted);
    assert.deepEqual(running.map(({ request }) => request.body !== undefined), [isSent]);
    await pass(1000);
    running[0].report(OK);
    await settle();
    const later = broadcast();
    await pass(2000);
    assert.equal(later.result, undefined);
  });
}

for (const [others, code] of [[0, "rate_limited"], [1, "rate_limited"], [32, undefined]]) {
  test(`the rate limit ${code ? "fails" : "only delays"} a call while ${others} others succeed at once`, async (t) => {
    const { attempts, pass, broadcast } = setUp(t);
    const call = broadcast();
    await settle();
    const { request } = attempts[0];
    for (let round = 0; round < 40; round++) {
      Array.from({ length: others }, broadcast);
      await settle();
      for (const attempt of attempts.splice(0)) attempt.report(attempt.request === request ? LIMITED : OK);
      await pass(500);
    }
    assert.equal(call.result?.code, code);
  });
}

test("a call that an edge runtime has canceled does not keep its place", async (t) => {
  const { jump } = setUp(t);
  const queue = new Queue(1, 5000);
  queue.enter({ deadline: 0 });
  const begin = t.mock.fn();
  queue.enter({ deadline: 0 }).then(begin);
  await jump(5000);
  assert.equal(begin.mock.callCount(), 0);
  await jump(5000);
  assert.equal(begin.mock.callCount(), 1);
});
