// Lets runs start one by one, while this process has time for them. All clients and proxies share its event loop, so
// runs side by side must only fill each other's waits. On a busy machine, fewer of them run at once.

import { performance } from "node:perf_hooks";
import { setTimeout as pause } from "node:timers/promises";

/** The time between two starts, in milliseconds. A run takes about as long to show its load. */
const INTERVAL = 700;

/** The share of the time in which the event loop may be busy. */
const MAX_UTILIZATION = 0.6;

let queue = Promise.resolve();

/** Waits for the turn of one more run. */
export function admission() {
  queue = queue.then(untilQuiet);
  return queue;
}

async function untilQuiet() {
  for (;;) {
    const before = performance.eventLoopUtilization();
    await pause(INTERVAL);
    if (performance.eventLoopUtilization(before).utilization < MAX_UTILIZATION) return;
  }
}
