// Keeps the connections to one origin, and decides which of them may be used again. Idle connections do not keep the
// process alive.

import timers from "node:timers";

/** A NAT or a firewall may silently forget a connection that is idle for longer. */
const MAX_IDLE_MS = 30_000;

/** @type {Map<string, Pool>} shared, so that a program that creates an `Api` for each call still reuses connections */
const pools = new Map();

/**
 * When each connection last finished a response. A timer is not enough, because it fires too late in a process that
 * was frozen. This is the wall clock, which also runs while a machine is suspended.
 * @type {WeakMap<object, number>}
 */
const usedAt = new WeakMap();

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

  /** @param {AgentClass} Agent */
  constructor(Agent) {
    // The agent's own `timeout` option would start a timer for each request, which costs an eighth of its CPU time.
    this.#agent = new Agent({ keepAlive: true });
  }

  /** Returns the agent, without the connections that were idle for too long. */
  freshAgent() {
    this.closeIdle(MAX_IDLE_MS);
    return this.#agent;
  }

  /** Closes the connections that have been idle for at least this long. @param {number} idleMs */
  closeIdle(idleMs) {
    const now = Date.now();
    for (const sockets of Object.values(this.#agent.freeSockets)) {
      // The oldest connection comes first.
      for (const socket of sockets ?? []) {
        if (Math.abs(now - (usedAt.get(socket) ?? 0)) < idleMs) break;
        socket.destroy();
      }
    }
  }

  /** @param {object} socket has just finished a response */
  markUsed(socket) {
    usedAt.set(socket, Date.now());
    // This closes the connections if no further request comes. It never repeats, so a test can run all its timers.
    this.#sweep ??= timers.setTimeout(() => {
      this.#sweep = undefined;
      this.closeIdle(0);
    }, MAX_IDLE_MS).unref();
    this.#sweep.refresh();
  }
}
