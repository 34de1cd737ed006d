// The cases that every backend package must pass.

import { test } from "node:test";

import { limit } from "../kit/wait.js";
import { serve } from "../standalone/server.js";
import { ARGUMENTS } from "./cases/arguments.js";
import { CALLS } from "./cases/calls.js";
import { RETRIES } from "./cases/retries.js";
import { STREAMS } from "./cases/streams.js";
import { TOKENS } from "./cases/tokens.js";
import { Driver } from "./driver.js";
import { setUp } from "./scene.js";

/** Streams come first, because one of their cases waits ten seconds. */
const CASES = { ...STREAMS, ...RETRIES, ...CALLS, ...TOKENS, ...ARGUMENTS };

/** Most cases spend their time in the package's pauses. */
const CONCURRENT_CASES = 8;

/** Runs all cases with one driver. @param {string} name @param {ConstructorParameters<typeof Driver>} driverArgs */
export function testTable(name, ...driverArgs) {
  test(name, { concurrency: CONCURRENT_CASES }, async (t) => {
    const driver = new Driver(...driverArgs);
    t.after(() => driver.stop());
    const server = await serve(t, "--allow inbox:{sub} --allow org:{org}:* --history kept:*");
    const tests = Object.entries(CASES).map(([rule, run]) => {
      return t.test(rule, limit, async (t) => run(await setUp(t, driver, server)));
    });
    await Promise.all(tests);
  });
}
