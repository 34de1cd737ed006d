// What the tests of distant brokers share.

import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { brokersFor } from "../../kit/brokers.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { Cluster } from "../nodes/cluster.js";
import { isWithin } from "../nodes/spare-time.js";

/** @typedef {import("node:test").TestContext} TestContext */

/** The brokers of this suite. PgBouncer takes part only with `--all`, or if WINGBEAT_BROKERS names it. */
export const BROKERS = brokersFor(["nats", "redis", "postgres"]);

/**
 * Starts a proxy with a round trip to the broker.
 * @param {TestContext} t
 * @param {{ url: string }} broker
 * @param {number} roundTrip in milliseconds
 */
export async function linkTo(t, broker, roundTrip) {
  const link = await FaultyProxy.start(broker.url, t);
  link.delay(roundTrip);
  return link;
}

/**
 * Starts a node of the reference app for each URL. The nodes save their boards in one folder.
 * @param {TestContext} t
 * @param {string} name the broker
 * @param {string[]} urls
 */
export async function startNodes(t, name, urls) {
  const folder = await mkdtemp(join(tmpdir(), "wingbeat-boards-"));
  try {
    const clusters = await Promise.all(urls.map((url) => Cluster.start(t, 1, name, url, ["--threads", "1", "--rooms", folder])));
    return clusters.flatMap(({ nodes }) => nodes);
  } finally {
    // After the hooks that stop the nodes, which write to the folder.
    t.after(() => rm(folder, { recursive: true }));
  }
}

/**
 * Prints a time, and checks its limit. Both are in milliseconds.
 * @param {TestContext} t
 * @param {string} what
 * @param {number} time
 * @param {number} limit
 */
export function expectWithin(t, what, time, limit) {
  t.diagnostic(`${what}: ${Math.round(time)} ms`);
  assert.ok(isWithin(time, limit), `${what}: expected at most ${limit} ms, got ${Math.round(time)}`);
}

/** The numbers from 0 to `length - 1`. @param {number} length */
export const upTo = (length) => Array.from({ length }, (_, n) => n);
