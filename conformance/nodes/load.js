// Keeps three nodes busy while a test replaces or kills parts of the cluster. Each topic gets the numbers from 1 up, each
// through a random node, and only after the one before it was confirmed. So their order is the same for all listeners.

import { EventEmitter, once } from "node:events";
import { setTimeout as pause } from "node:timers/promises";

import { Cluster } from "./cluster.js";
import { Broker } from "../kit/brokers.js";
import { Listener, Speaker } from "./fleet.js";

/** @typedef {import("./cluster.js").Node} Node */

/** A small load by default. With WINGBEAT_ALL, its size is realistic. */
const { clients, topics, perSecond } = process.env.WINGBEAT_ALL
  ? { clients: 3_000, topics: 300, perSecond: 300 }
  : { clients: 300, topics: 30, perSecond: 150 };

const TOPICS = Array.from({ length: topics }, (_, index) => `log:${index}`);

/** The timeout for the last messages, in milliseconds. */
const PATIENCE = 20_000;

export class Load {
  /** @type {Map<string, number>} the last number that was sent to each topic */
  said = new Map();
  /** @type {Map<string, number>} for some topics, a number whose node was killed before it confirmed it */
  unconfirmed = new Map();
  /** @type {Map<Node, Speaker>} */
  #speakers = new Map();
  /** @type {Map<string, { node: Node, done: Promise<unknown> }>} */
  #underWay = new Map();
  #events = new EventEmitter();
  /** @type {Promise<unknown> | undefined} */
  #speaking;
  #isOver = false;

  /** @param {Broker | import("../kit/brokers.js").Database} broker @param {Cluster} cluster */
  constructor(broker, cluster) {
    this.broker = broker;
    this.cluster = cluster;
    this.listeners = Array.from({ length: clients }, (_, index) => {
      return new Listener(index, cluster.address, `log:${index % topics}`);
    });
  }

  /**
   * Starts a broker, its nodes and their clients, which stop when the test ends.
   * @param {import("node:test").TestContext} t
   * @param {import("../kit/brokers.js").Name} name
   */
  static async start(t, name) {
    const broker = await Broker.start(t, name);
    const load = new Load(broker, await Cluster.start(t, 3, name, broker.url));
    t.after(() => {
      load.#isOver = true;
      for (const listener of load.listeners) listener.leave();
      for (const speaker of load.#speakers.values()) speaker.disconnect();
    });
    await Promise.all(load.listeners.map(({ joined }) => joined));
    for (const node of load.cluster.nodes) await load.use(node);
    load.#speaking = Promise.all(TOPICS.map((topic) => load.#speak(topic)));
    return load;
  }

  /** Sends messages through this node, too. @param {Node} node */
  async use(node) {
    this.#speakers.set(node, await Speaker.start(node.address, TOPICS));
  }

  /** Sends no more clients and messages to this node, and waits for its open confirmations. @param {Node} node */
  async avoid(node) {
    const speaker = this.#speakers.get(node);
    this.#speakers.delete(node);
    this.cluster.remove(node);
    await Promise.all([...this.#underWay.values()].filter((sent) => sent.node === node).map(({ done }) => done));
    speaker?.disconnect();
  }

  /**
   * Waits until each topic was sent `count` more messages.
   * @param {number} count
   * @returns {Promise<Node>} the node of the last message, which is still under way
   */
  async sends(count) {
    const before = [...this.said];
    for (;;) {
      const [node] = await once(this.#events, "sent");
      if (before.every(([topic, n]) => this.#last(topic) >= n + count)) return node;
    }
  }

  /** Stops sending, and waits until all listeners have the last message or the time is over. */
  async finish() {
    this.#isOver = true;
    await this.#speaking;
    const all = Promise.all(this.listeners.map((listener) => listener.hears(this.#last(listener.topic))));
    await Promise.race([all, pause(PATIENCE)]);
  }

  /** Describes the first listeners that did not get each confirmed message once and in order. */
  faults() {
    const faults = this.listeners.map((one) => one.fault(this.#last(one.topic), this.unconfirmed.get(one.topic)));
    return faults.filter(Boolean).slice(0, 10);
  }

  /** The number of listeners that have come back. */
  get recovered() {
    return this.listeners.filter(({ states }) => states.includes("recovered")).length;
  }

  toString() {
    const total = [...this.said.values()].reduce((sum, count) => sum + count);
    return `${clients} clients, ${this.recovered} came back; ${total} messages, ${this.unconfirmed.size} unconfirmed`;
  }

  /** @param {string} topic */
  #last(topic) {
    return this.said.get(topic) ?? 0;
  }

  /** @param {string} topic */
  async #speak(topic) {
    for (let n = 1; !this.#isOver; n += 1) {
      const chosen = [...this.#speakers][Math.floor(Math.random() * this.#speakers.size)];
      if (!chosen) throw new Error("expected a node to send through, but none is left");
      const [node, speaker] = chosen;
      const done = Promise.race([speaker.say(topic, n).then(() => true), node.exited.then(() => false)]);
      this.said.set(topic, n);
      this.#underWay.set(topic, { node, done });
      this.#events.emit("sent", node);
      const [isConfirmed] = await Promise.all([done, pause((1_000 * topics) / perSecond)]);
      if (!isConfirmed) this.unconfirmed.set(topic, n);
    }
  }
}
