// When the states of answers are read, on a paused clock.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as settle } from "node:timers/promises";

import { HttpPoller } from "../../backend/poller.js";

/** Asks for a state each millisecond, and returns the number of topics in each request. */
async function readOften(t, runningAnswers, reads) {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const sizes = [];
  const poller = new HttpPoller({
    async poll({ body }) {
      const { topics } = JSON.parse(body);
      sizes.push(topics.length);
      return { answers: topics.map(() => null) };
    },
  });
  for (let index = 0; index < runningAnswers; index++) poller.watch({ topic: `old:${index}`, handleState() {} });
  while (now < reads) {
    poller.read(`new:${now}`);
    await settle();
    now += 1;
    t.mock.timers.tick(1);
    await settle();
  }
  return sizes;
}

test("an idle process reads each state at once", async (t) => {
  assert.deepEqual(await readOften(t, 0, 3), [1, 1, 1]);
});

test("a busy process reads the first state at once, and gathers the next for at most 20 ms", async (t) => {
  assert.deepEqual(await readOften(t, 3000, 40), [1, 19, 20]);
});
