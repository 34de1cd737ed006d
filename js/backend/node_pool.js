// Keeps the connections to one origin, and decides which of them may be used again. Idle connections do not keep the
// process alive.

import timers from "node:timers";

import { MAX_TIMEOUT_MS } from "./call.js";

/** A NAT or a firewall may silently forget a connection that is idle for longer. */
const MAX_IDLE_MS = 30_000;

/** By then, each request that started before the next renewal has ended. */
const SWEEP_MS = MAX_IDLE_MS + MAX_TIMEOUT_MS;

/** @type {Map<string, Pool>} shared, so that a program that creates an `Api` for each call still reuses connections */
const pools = new Map();

/** @typedef {typeof import("node:http").Agent} AgentClass */

/** @param {string} origin @param {AgentClass} Agent */
export function poolOf(origin, Agent) {
  const pool = pools.get(origin) ?? new Pool(Agent);
  pools.set(origin, pool);
  return pool;
}

class Pool {
  #agent;
  /** @type {NodeJS.Timeout | undefined} */
  #sweep;
  /** By the wall clock, which also runs while a machine is suspended. A timer fires too late in a frozen process. */
  #renewedAt = Number.NEGATIVE_INFINITY;

  /** @param {AgentClass} Agent */
  constructor(Agent) {
    // The agent's own `timeout` option would start a timer for each request, which costs an eighth of its CPU time.
    this.#agent = new Agent({ keepAlive: true });
  }

  /** Returns the agent. Closing all idle connections at intervals costs less than tracking the age of each. */
  freshAgent() {
    const now = Date.now();
    if (Math.abs(now - this.#renewedAt) < MAX_IDLE_MS) return this.#agent;
    this.#renewedAt = now;
    this.closeIdle();
    // This closes the connections if no further request comes. It never repeats, so a test can run all its timers.
    timers.clearTimeout(this.#sweep);
    this.#sweep = timers.setTimeout(() => this.closeIdle(), SWEEP_MS).unref();
    return this.#agent;
  }

  closeIdle() {
    for (const socket of Object.values(this.#agent.freeSockets).flat()) socket?.destroy();
  }
}
