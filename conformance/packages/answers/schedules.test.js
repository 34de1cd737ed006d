// Orders questions, Stops, retries, kills and reloads at random, on two nodes. No body may mix two attempts, and in the
// end, every tab must show the text and the ending of the winning attempt. SEED repeats one schedule.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { skipWithout } from "../../kit/installed.js";
import { randomNumbers } from "../../kit/random.js";
import { eventually, limit } from "../../kit/wait.js";
import { Chat } from "./chat.js";
import { AnswerCluster } from "./cluster.js";
import { exposeTimeLimits } from "./time_limits.js";

const SCHEDULES = Number(process.env.SCHEDULES ?? 16);
const SEEDS = process.env.SEED ? [Number(process.env.SEED)] : Array.from({ length: SCHEDULES }, (_, seed) => seed);
const STEPS = 25;

exposeTimeLimits();

/** Returns the possible steps, each with its weight. */
function stepsOf(chat, random) {
  const pick = (list) => list[random(list.length || 1)];
  // Mostly the newest, but an earlier job may also start late, and an earlier worker may go on.
  const recent = (list) => (random(4) ? list.at(-1) : pick(list));
  const worker = () => recent(chat.workers);
  // A few pieces, so that tabs have text which the next attempt could be spliced onto.
  async function run(ticket) {
    const started = await chat.run(ticket);
    for (let pieces = random(4); pieces > 0; pieces -= 1) {
      started.write(1);
      await pause(110);
    }
  }
  return {
    ask: [3, async () => run(await pick(chat.tabs).ask())],
    "ask without a worker": [1, () => pick(chat.tabs).ask()],
    "ask twice at once": [1, async () => Promise.all((await Promise.all(chat.tabs.slice(1).map((tab) => tab.ask()))).map(run))],
    retry: [4, () => run(recent(chat.tickets))],
    write: [12, () => worker()?.write(1 + random(5))],
    finish: [1, () => worker()?.finish()],
    fail: [1, () => worker()?.finish("failed")],
    stop: [1, () => chat.api.stopAnswer(chat.topic)],
    kill: [2, () => worker()?.kill()],
    "cut a worker off": [1, () => worker()?.cutOff()],
    "reconnect a worker": [1, () => pick(chat.workers)?.reconnect()],
    reload: [4, () => pick(chat.tabs).reload()],
    "cut a tab's link": [2, () => pick(chat.tabs).link.cut()],
    "let a minute pass": [1, () => globalThis.endSilence()],
    pause: [6, () => pause(random(150))],
  };
}

async function play(chat, seed, diary) {
  const random = randomNumbers(seed);
  for (let count = 0; count < 3; count += 1) await chat.openTab();
  const steps = stepsOf(chat, random);
  const names = Object.entries(steps).flatMap(([name, [weight]]) => Array(weight).fill(name));
  const killsNodeAt = seed % 8 === 7 ? random(STEPS) : -1;
  for (let count = 0; count < STEPS; count += 1) {
    if (count === killsNodeAt) await chat.cluster.stopFirst("SIGKILL").then(() => chat.cluster.add());
    const name = count === 0 ? "ask" : names[random(names.length)];
    diary.push(name);
    await steps[name][1]();
  }
}

async function check(chat) {
  const answer = chat.tickets.map((ticket) => ticket.answer).sort().at(-1);
  const alive = chat.workers.filter((worker) => !worker.isKilled);
  for (const worker of alive) {
    worker.reconnect();
    worker.write(1);
    worker.finish();
  }
  await Promise.all(alive.map((worker) => worker.quit));

  const winner = chat.workers.findLast((worker) => worker.ticket.answer === answer && worker.attempt);
  const isDead = !winner || winner.isKilled;
  await eventually("all tabs show the winning attempt", async () => {
    if (isDead) globalThis.endSilence();
    const state = await chat.state();
    assert.deepEqual([state.answer, state.attempt], [answer, winner?.attempt ?? ""]);
    assert.ok(state.end || isDead);
    const expected = state.end ? state : { ...state, end: "failed", reason: "lost" };
    for (const tab of chat.tabs) {
      assert.deepEqual(tab.state, expected);
      // A dead worker has stored nothing, so tabs then show the ending with whatever an earlier attempt has stored.
      if (!isDead) assert.equal(tab.text, winner.text);
    }
    return true;
  });
  assert.deepEqual(chat.faults, []);
}

test("every tab ends with the winning attempt", { skip: skipWithout("redis-server") }, async (t) => {
  const cluster = await AnswerCluster.start(t);
  for (const seed of SEEDS) {
    await t.test(`seed ${seed}`, limit, async (t) => {
      const chat = new Chat(t, cluster);
      const diary = [];
      try {
        await play(chat, seed, diary);
        await check(chat);
      } catch (error) {
        t.diagnostic(diary.join(", "));
        throw error;
      }
    });
  }
});
