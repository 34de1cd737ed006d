// The cases that every backend package must pass.

import { test } from "node:test";

import { limit } from "../../kit/wait.js";
import { serve } from "../../server/standalone/server.js";
import { ANSWERS, INTERRUPTIONS } from "./cases/answers.js";
import { ARGUMENTS } from "./cases/arguments.js";
import { CALLS } from "./cases/calls.js";
import { CHECKS } from "./cases/checks.js";
import { CONCURRENCY, ORDER } from "./cases/concurrency.js";
import { CONNECTIONS, OWN_CONNECTIONS } from "./cases/connections.js";
import { FAKE } from "./cases/fake.js";
import { OUTAGES } from "./cases/outages.js";
import { PACE, SHARING } from "./cases/pace.js";
import { RACES } from "./cases/races.js";
import { OFFLINE_STOPS, RESPONSES, RESPONSE_OUTAGES } from "./cases/responses.js";
import { RETRIES } from "./cases/retries.js";
import { STREAMS } from "./cases/streams.js";
import { TOKENS } from "./cases/tokens.js";
import { Driver } from "./driver.js";
import { setUp, withFake } from "./scene.js";

/** Most cases spend their time in the package's pauses. */
const CONCURRENT_CASES = 12;

/** Runs all cases that apply to a package. @param {import("./packages.js").Package} tested */
export function testTable(tested) {
  // The cases that wait longest come first.
  testCases(tested, {
    ...STREAMS,
    ...RACES,
    ...RESPONSE_OUTAGES,
    ...(tested.usesFetch ? {} : OFFLINE_STOPS),
    ...RESPONSES,
    ...withFake(RESPONSES),
    ...ANSWERS,
    ...withFake(ANSWERS),
    ...(tested.isSynchronous ? {} : { ...INTERRUPTIONS, ...withFake(INTERRUPTIONS) }),
    ...PACE,
    ...(tested.usesFetch ? {} : SHARING),
    ...OUTAGES,
    ...CONNECTIONS,
    ...(tested.usesFetch ? {} : OWN_CONNECTIONS),
    ...RETRIES,
    ...CONCURRENCY,
    ...(tested.isSynchronous ? {} : ORDER),
    ...CALLS,
    ...TOKENS,
    ...ARGUMENTS,
    ...CHECKS,
    ...withFake(CHECKS),
    ...FAKE,
  });
}

/**
 * Runs cases with one driver and one server.
 * @param {import("./packages.js").Package} tested
 * @param {import("./scene.js").Cases} cases
 */
export function testCases({ name, command, variables }, cases) {
  test(name, { concurrency: CONCURRENT_CASES }, async (t) => {
    const driver = new Driver(command, variables);
    t.after(() => driver.stop());
    const server = await serve(t, "--allow inbox:{sub} --allow org:{org}:* --history kept:*");
    const tests = Object.entries(cases).map(([rule, run]) => {
      return t.test(rule, limit, async (t) => run(await setUp(t, driver, server)));
    });
    await Promise.all(tests);
  });
}
