// Keeps the connections to one origin, and decides which of them may be used again. Idle connections do not keep the
// process alive.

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

/** @param {object} socket has just finished a response */
export function markUsed(socket) {
  usedAt.set(socket, Date.now());
}

class Pool {
  #agent;
  #isSweeping = false;

  /** @param {AgentClass} Agent */
  constructor(Agent) {
    // The agent's own `timeout` option would start a timer for each request, which costs an eighth of its CPU time.
    this.#agent = new Agent({ keepAlive: true });
  }

  /** Returns the agent, without the connections that were idle for too long. */
  freshAgent() {
    this.closeIdle(MAX_IDLE_MS);
    if (!this.#isSweeping) this.#sweepLater();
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

  /** Closes old connections even if no further request comes. */
  #sweepLater() {
    this.#isSweeping = true;
    const timer = setTimeout(() => {
      this.#isSweeping = false;
      const { sockets, freeSockets } = this.#agent;
      if (Object.keys({ ...sockets, ...freeSockets }).length > 0) this.freshAgent();
    }, MAX_IDLE_MS);
    // Jest's jsdom returns a number.
    timer.unref?.();
  }
}
