// The clients of a campaign's histories. All that the clients send and receive goes into a ledger.

import { EventEmitter, once } from "node:events";
import { setTimeout as pause } from "node:timers/promises";

import { FaultyProxy } from "../../../kit/proxy.js";
import { Listener, Speaker } from "../fleet.js";
import { Application } from "./application.js";
import { Account, Ledger } from "./ledger.js";

/** @typedef {import("../cluster.js").Cluster} Cluster */
/** @typedef {import("../cluster.js").Node} Node */

const CLIENTS_PER_TOPIC = 6;
const TOPICS = ["log:0", "log:1", "log:2", "log:3"];

/** Messages from transactions have their own topic: a later message of a node may pass one that is in the outbox. */
const SQL = { topic: "log:sql", node: "wingbeat.broadcast" };

/** The time between two messages of a topic, in milliseconds. */
const INTERVAL = 250;

export class Traffic {
  ledger = new Ledger();
  /** @type {Map<Node, Speaker>} */
  #speakers = new Map();
  /** @type {Set<Node>} the nodes that have to work, also those that are not ready yet */
  #nodes = new Set();
  /** @type {Set<string>} the topics that have a running `#speak` */
  #speaking = new Set();
  /** @type {Map<Node, string>} why the last message through a node has failed */
  #failures = new Map();
  #isOn = false;
  #events = new EventEmitter();

  /**
   * @param {Cluster} cluster
   * @param {FaultyProxy} tunnel through which half of the clients connect
   * @param {Application} [application]
   */
  constructor(cluster, tunnel, application) {
    this.cluster = cluster;
    this.tunnel = tunnel;
    this.application = application;
    this.topics = application ? [...TOPICS, SQL.topic] : TOPICS;
  }

  /**
   * Starts the clients, which stop when the test ends.
   * @param {import("node:test").TestContext} t
   * @param {Cluster} cluster
   * @param {string} [sqlUrl] adds a topic whose messages come from transactions in this database
   */
  static async start(t, cluster, sqlUrl) {
    const tunnel = await FaultyProxy.start(cluster.address, t);
    const traffic = new Traffic(cluster, tunnel, sqlUrl ? await Application.start(t, sqlUrl) : undefined);
    const topics = Array.from({ length: CLIENTS_PER_TOPIC }, () => traffic.topics).flat();
    const listeners = topics.map((topic, index) => {
      return traffic.#listen(index, (index < topics.length / 2 ? tunnel : cluster).address, topic);
    });
    t.after(() => {
      traffic.stop();
      for (const listener of listeners) listener.leave();
      for (const speaker of traffic.#speakers.values()) speaker.disconnect();
    });
    await Promise.all(listeners.map(({ joined }) => joined));
    traffic.#nodes = new Set(cluster.nodes);
    for (const node of cluster.nodes) await traffic.#use(node);
    return traffic;
  }

  /** Sends messages to all topics, through one node after the other. */
  resume() {
    this.#isOn = true;
    for (const topic of this.topics) if (!this.#speaking.has(topic)) this.#speak(topic);
  }

  /** Sends no more messages. Those that are under way go on. */
  stop() {
    this.#isOn = false;
  }

  /**
   * Stops a node and starts another. It gets clients when it is ready, which this does not wait for.
   * @param {Node} old
   * @param {NodeJS.Signals} signal
   */
  async replace(old, signal) {
    const speaker = this.#speakers.get(old);
    this.#speakers.delete(old);
    this.#nodes.delete(old);
    this.cluster.remove(old);
    await old.stop(signal);
    speaker?.disconnect();
    const node = await this.cluster.launch();
    this.#nodes.add(node);
    // If this fails, `silences` names the node.
    this.cluster
      .admit(node)
      .then(() => this.#use(node))
      .catch(console.error);
  }

  /** Describes the clients that lack a message that was sent through each node after `since`. @param {number} since */
  silences(since) {
    const silences = [
      ...this.ledger.silences([...this.#nodes].map(nameOf), since, TOPICS),
      ...this.ledger.silences([SQL.node], since, [SQL.topic]),
    ];
    if (silences.length === 0) return [];
    const reasons = [...this.#nodes].flatMap((node) => {
      const end = node.child.exitCode ?? node.child.signalCode;
      const reason = end === null ? this.#failures.get(node) : `it has ended with ${end}`;
      return reason ? [`${nameOf(node)} confirms nothing: ${reason}`] : [];
    });
    return [...reasons, ...silences];
  }

  /**
   * Waits until `problems` returns none, or until `deadline`. Returns those that are left.
   * @param {() => string[]} problems
   * @param {number} deadline
   */
  async untilNo(problems, deadline) {
    const signal = AbortSignal.timeout(Math.max(0, Math.ceil(deadline - performance.now())));
    while (!signal.aborted && problems().length > 0) await once(this.#events, "change", { signal }).catch(() => {});
    return problems();
  }

  /** @param {Node} node */
  async #use(node) {
    this.#speakers.set(node, await Speaker.start(node.address, TOPICS));
  }

  /** @param {number} index @param {string} address @param {string} topic */
  #listen(index, address, topic) {
    const listener = new Listener(index, address, topic);
    const account = new Account(listener.name, listener.topic);
    this.ledger.accounts.push(account);
    listener.take = (n) => {
      account.handleMessage(n);
      this.#events.emit("change");
    };
    listener.takeState = (state) => {
      // A client that comes back and is `new` has not been told of a gap.
      if (state === "gap") account.handleGap(performance.now());
      this.#events.emit("change");
    };
    return listener;
  }

  /** @param {string} topic */
  async #speak(topic) {
    this.#speaking.add(topic);
    for (let turn = this.topics.indexOf(topic); this.#isOn; turn += 1) {
      const chosen = [...this.#speakers][turn % this.#speakers.size];
      const said = topic === SQL.topic ? this.#commit() : chosen && this.#say(topic, ...chosen);
      await Promise.all([said, pause(INTERVAL)]);
    }
    this.#speaking.delete(topic);
  }

  async #commit() {
    await this.application?.say(this.ledger.send({ ...SQL, sentAt: performance.now() }));
    this.#events.emit("change");
  }

  /** @param {string} topic @param {Node} node @param {Speaker} speaker */
  async #say(topic, node, speaker) {
    const message = this.ledger.send({ topic, node: nameOf(node), sentAt: performance.now() });
    const failure = await speaker.trySay(topic, message.n);
    message.isConfirmed = failure === undefined;
    if (failure === undefined) this.#failures.delete(node);
    else this.#failures.set(node, failure);
    this.#events.emit("change");
  }
}

/** @param {Node} node */
function nameOf(node) {
  return `node ${node.child.pid}`;
}
