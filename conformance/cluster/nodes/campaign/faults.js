// The faults of a campaign. Each function returns as soon as its fault is over; it does not wait for a recovery.

import { setTimeout as pause } from "node:timers/promises";

/** @typedef {import("./plan.js").Fault} Fault */
/** @typedef {Pick<import("./server.js").Server, "relay" | "start" | "kill" | "signal" | "exited">} Server */
/** @typedef {import("./traffic.js").Traffic} Traffic */

/**
 * @typedef {object} Broker
 * @property {string} name `nats`, `redis` or `postgres`
 * @property {string} url
 * @property {string} [sqlUrl] where an application reaches PostgreSQL, past the relays
 * @property {string[]} options more options for the nodes
 * @property {Server[]} servers those that can fail
 * @property {() => Promise<Server>} leader the server that appends to the log
 * @property {() => Promise<unknown>} untilWhole waits until all servers have their roles and the log again
 * @property {() => Promise<unknown>} failOver makes another server the leader
 * @property {() => Promise<unknown>} flush removes all entries
 * @property {() => Promise<unknown>} deleteStream
 * @property {() => Promise<() => Promise<unknown>>} fill leaves no space for entries; the result makes space again
 * @property {Record<string, (fault: Fault) => Promise<unknown>>} [moreFaults] those that only this set-up has
 */

/**
 * The faults that this broker can have.
 * @param {Broker} broker
 * @returns {Record<string, (fault: Fault) => Promise<unknown>>}
 */
export function brokerFaults(broker) {
  /** @param {Fault["target"]} target */
  const find = async (target) => {
    if (target === "leader") return [await broker.leader()];
    return broker.servers.filter((_, index, all) => target === "all" || index === target % all.length);
  };
  /** @param {(server: Server) => unknown} begin @param {(server: Server) => unknown} end */
  const lasting = (begin, end) => async (/** @type {Fault} */ { target, lasts }) => {
    const servers = await find(target);
    await Promise.all(servers.map(begin));
    await pause(lasts);
    await Promise.all(servers.map(end));
  };
  const start = (/** @type {Server} */ server) => server.start();
  const open = (/** @type {Server} */ { relay }) => relay.restore();
  const lameDuck = lasting((server) => {
    server.signal("SIGUSR2");
    return server.exited;
  }, start);
  return {
    kill: lasting((server) => server.kill(), start),
    freeze: lasting(
      (server) => server.signal("SIGSTOP"),
      (server) => server.signal("SIGCONT"),
    ),
    cut: lasting(({ relay }) => relay.refuse(), open),
    "silent cut": lasting(({ relay }) => relay.silence(), open),
    flush: broker.flush,
    failover: broker.failOver,
    "deleted stream": broker.deleteStream,
    async "full memory"({ lasts }) {
      const makeRoom = await broker.fill();
      await pause(lasts);
      await makeRoom();
    },
    ...(broker.name === "nats" && { "lame duck": lameDuck }),
    ...broker.moreFaults,
  };
}

/**
 * @param {Traffic} traffic
 * @returns {Record<string, (fault: Fault) => Promise<unknown>>}
 */
export function nodeFaults(traffic) {
  /** @param {Fault["target"]} target */
  const find = (target) => {
    const { nodes } = traffic.cluster;
    const node = nodes[Number(target) % nodes.length];
    if (!node) throw new Error("expected a node, but none is left");
    return node;
  };
  return {
    "replaced node": ({ target }) => traffic.replace(find(target), "SIGTERM"),
    "killed node": ({ target }) => traffic.replace(find(target), "SIGKILL"),
    async "frozen node"({ target, lasts }) {
      const { child } = find(target);
      child.kill("SIGSTOP");
      await pause(lasts);
      child.kill("SIGCONT");
    },
  };
}
