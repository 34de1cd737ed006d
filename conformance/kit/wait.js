// Time limits for tests. A test waits for events, so these limits only end a test that hangs. They are long enough for
// a machine that is very busy.

import { setTimeout as pause } from "node:timers/promises";

/** The limit of one wait, in milliseconds. */
export const PATIENCE = 60_000;

/** The options of a test. It outlasts a wait that hangs, whose error says more than a timeout of the test. */
export const limit = { timeout: 3 * PATIENCE };

/**
 * Repeats `attempt` until it returns a truthy value, and returns that. Use it only for a state that no event announces.
 * @template T
 * @param {string} expected completes "expected that"
 * @param {() => T | Promise<T>} attempt may throw
 * @returns {Promise<NonNullable<T>>}
 */
export async function eventually(expected, attempt) {
  const end = performance.now() + PATIENCE;
  let cause;
  for (let delay = 10; performance.now() < end; delay = Math.min(2 * delay, 200)) {
    try {
      const result = await attempt();
      if (result) return result;
    } catch (error) {
      cause = error;
    }
    await pause(delay);
  }
  throw new Error(`expected within ${PATIENCE} ms that ${expected}`, { cause });
}
