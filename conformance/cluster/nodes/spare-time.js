// Measures time so that a busy machine cannot fail a test. Spare time passes only while a core is idle. On a quiet machine
// it is the real time, and on an overloaded one it stands still.

import { cpus } from "node:os";

/** The time between two samples, in milliseconds. */
const INTERVAL = 100;

/** @type {{ from: number, until: number, spare: number }[]} */
const samples = [];
let last = { at: performance.now(), cores: cpus() };

setInterval(() => {
  const now = { at: performance.now(), cores: cpus() };
  const idle = now.cores.map(({ times }, index) => times.idle - (last.cores[index]?.times.idle ?? times.idle));
  samples.push({ from: last.at, until: now.at, spare: Math.min(now.at - last.at, Math.max(0, ...idle)) });
  last = now;
}, INTERVAL).unref();

/** The spare milliseconds between two values of `performance.now()`. @param {number} from @param {number} [until] */
export function spareTime(from, until = performance.now()) {
  const within = samples.filter((sample) => sample.from >= from && sample.until <= until);
  return Math.round(within.reduce((sum, { spare }) => sum + spare, 0));
}

/**
 * Whether a time keeps its limit. With the variable `NO_TIME_LIMITS`, every time does.
 * @param {number} time
 * @param {number} limit
 */
export function isWithin(time, limit) {
  return time <= limit || Boolean(process.env.NO_TIME_LIMITS);
}

/** By how many milliseconds the timers of this process were late since then, in all. @param {number} from */
export function delaySince(from) {
  const periods = [...samples.filter(({ until }) => until > from), { from: last.at, until: performance.now() }];
  return periods.reduce((sum, period) => sum + Math.max(0, period.until - period.from - INTERVAL), 0);
}
