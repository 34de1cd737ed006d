// Two users take turns on one socket, while the token function is slow, cached or failing, connections are lost, and
// topics are revoked.
//
// `USERS_SCHEDULES=n` runs n schedules. `USERS_SEED=n` runs only the schedule with this seed.

import assert from "node:assert/strict";
import { test } from "node:test";

import { run } from "./run.js";
import { scheduleOf, shorten } from "./schedule.js";

const { USERS_SEED, USERS_SCHEDULES = 500 } = process.env;

const kindOf = (/** @type {string | undefined} */ broken) => broken?.split(":")[0];

test("nothing of one user reaches the next, and every promise settles", async () => {
  const seeds = USERS_SEED ? [Number(USERS_SEED)] : Array(Number(USERS_SCHEDULES)).keys();
  for (const seed of seeds) {
    const schedule = scheduleOf(seed);
    const kind = kindOf(await run(schedule));
    if (!kind) continue;
    const short = await shorten(schedule, async (shorter) => kindOf(await run(shorter)) === kind);
    const setup = `${short.option}, ${short.hasCache ? "with" : "without"} a cache`;
    const again = `USERS_SEED=${seed} node --test js/tests/two_users`;
    assert.fail(`${await run(short)}\n${setup}: ${short.steps.join(", ")}\nrepeat it with: ${again}/two_users.test.js`);
  }
});
