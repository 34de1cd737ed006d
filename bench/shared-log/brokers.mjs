// Runs a measurement on each broker, and prints the results with their goal.

import { Broker, brokersFor } from "../../conformance/kit/brokers.js";

/** @typedef {import("node:test").TestContext} TestContext */
/** @typedef {import("../../conformance/kit/brokers.js").Name} Name */

/** @type {Name[]} */
const NAMES = ["nats", "redis", "postgres"];

/** @param {number[]} figures */
export const median = (figures) => [...figures].sort((a, b) => a - b)[figures.length >> 1] ?? NaN;

/**
 * Starts a broker for `measure`. Afterwards it stops the broker, and all that `measure` has started with `t`.
 * @template T
 * @param {Name} name
 * @param {(t: TestContext, url: string) => Promise<T>} measure
 */
export async function withBroker(name, measure) {
  /** @type {(() => unknown)[]} */
  const stops = [];
  const t = /** @type {any} */ ({ after: stops.unshift.bind(stops), diagnostic: console.error });
  try {
    return await measure(t, (await Broker.start(t, name)).url);
  } finally {
    for (const stop of stops) await stop();
  }
}

/**
 * Prints a table with a row for each broker, and ends the process: with the status 1 if a row misses the goal.
 * @param {string} goal
 * @param {string[]} columns
 * @param {(name: Name) => Promise<{ figures: number[], isMet: boolean }>} measure
 */
export async function report(goal, columns, measure) {
  console.log(`| broker | ${columns.join(" | ")} |\n|${" --- |".repeat(columns.length + 1)}`);
  let areMet = true;
  for (const { name } of brokersFor(NAMES, NAMES)) {
    const { figures, isMet } = await measure(/** @type {Name} */ (name));
    console.log(`| ${name} | ${figures.map((it) => it.toLocaleString("en", { maximumSignificantDigits: 2 })).join(" | ")} |`);
    areMet &&= isMet;
  }
  console.log(`\nGoal: ${goal}: ${areMet ? "met" : "NOT met"}.`);
  process.exit(areMet ? 0 : 1);
}
