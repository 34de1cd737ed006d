// The random sequences of events. A seed determines a schedule completely.

import { randomNumbers } from "../../../conformance/kit/random.js";

/**
 * @typedef {object} Schedule
 * @property {number} seed also that of the client's own random delays
 * @property {"authToken" | "params"} option that gives the socket its token
 * @property {boolean} hasCache whether the page's function keeps its latest token
 * @property {string[]} steps each is a verb of `Run.take`, and its argument
 */

/** How often each step is chosen, and its possible arguments. @type {[number, string, ...(string | number)[]][]} */
const STEPS = [
  [5, "login", "bob", "cleo"],
  [4, "logout", "disconnecting", "connected"],
  [4, "switch", "disconnecting", "connected"],
  [1, "switch", "late"],
  [4, "join", "inbox", "team", "doc"],
  [1, "listen"],
  [1, "leave", "inbox", "team", "doc"],
  [5, "push", "inbox", "team", "doc"],
  [1, "reauth"],
  [1, "connect"],
  [1, "disconnect"],
  [4, "backend", "fails", "fails", "hangs", "forgets", "missigns", 300, 3000, 15_000],
  [2, "trouble", "timeout", "crashed", 500, 5000],
  [2, "drop"],
  [2, "revoke", "team", "doc"],
  [1, "outage", 500, 5000, 30_000],
  [1, "latency", 1, 50, 2000],
  [1, "expiring", 150_000, 10_000],
  [8, "wait", 1, 10, 100, 100, 1000, 1000, 5000, 25_000],
];

/** @param {number} seed @returns {Schedule} */
export function scheduleOf(seed) {
  const below = randomNumbers(seed);
  // Each schedule has weights of its own, so that rare steps are frequent in some of them.
  const weighted = STEPS.flatMap(([weight, ...step]) => Array(weight * (1 + 5 * Number(below(4) === 0))).fill(step));
  const step = () => {
    const [verb, ...choices] = weighted[below(weighted.length)];
    return choices.length ? `${verb} ${choices[below(choices.length)]}` : verb;
  };
  const steps = ["login bob", ...Array.from({ length: 60 }, step)];
  return { seed, option: below(2) ? "authToken" : "params", hasCache: below(3) > 0, steps };
}

/**
 * Removes steps for as long as the schedule still fails.
 * @param {Schedule} schedule
 * @param {(schedule: Schedule) => Promise<boolean>} fails
 * @returns {Promise<Schedule>}
 */
export async function shorten(schedule, fails) {
  let shortest = schedule;
  for (let at = schedule.steps.length - 1; at >= 0; at--) {
    const shorter = { ...shortest, steps: shortest.steps.filter((_, index) => index !== at) };
    if (await fails(shorter)) shortest = shorter;
  }
  return shortest === schedule ? schedule : shorten(shortest, fails);
}
