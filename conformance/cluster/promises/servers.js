// The servers of one run: a broker, the nodes of the reference app, and the folder in which they save their rooms.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { Broker, optionOf } from "../../kit/brokers.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { CLUSTER, Node } from "../nodes/cluster.js";
import { savedBoard } from "../nodes/rooms/saved.js";

export class Servers {
  /** @type {Node[]} the nodes that get clients, the oldest first */
  nodes = [];
  /** @type {Awaited<ReturnType<typeof Broker.start>> | undefined} */
  #broker;
  /** @type {FaultyProxy[]} the proxies through which the first nodes reach the broker */
  brokerLinks = [];
  /** @type {Node[]} */
  #started = [];
  #folder = "";
  #t;
  #run;

  /** @param {import("node:test").TestContext} t @param {import("./plan.js").Run} run */
  constructor(t, run) {
    this.#t = t;
    this.#run = run;
  }

  async start() {
    const { scenario, broker } = this.#run;
    this.#folder = await mkdtemp(join(tmpdir(), "wingbeat-boards-"));
    if (broker.name !== "none")
      this.#broker = await Broker.start(this.#t, /** @type {import("../../kit/brokers.js").Name} */ (broker.name));
    const count = this.#broker ? (scenario.nodes ?? 2) : 1;
    while (this.nodes.length < count) await this.add();
  }

  async stop() {
    await Promise.all(this.#started.map((node) => node.stop("SIGKILL")));
    await rm(this.#folder, { recursive: true, force: true });
  }

  get broker() {
    if (!this.#broker) throw new Error("expected a broker; say so in `needs` of the scenario");
    return this.#broker;
  }

  /** A node by its place. The places wrap around. @param {number} index */
  node(index) {
    return /** @type {Node} */ (this.nodes[index % this.nodes.length]);
  }

  /** Starts a node, and waits until it is ready. */
  async add() {
    // With several workers, messages cross threads on every machine.
    const node = await Node.launch(["--threads", "2", "--rooms", this.#folder, ...(await this.#brokerOptions())]);
    this.#started.push(node);
    await node.untilReady();
    this.nodes.push(node);
    return node;
  }

  /** Takes the oldest node from the list. It keeps running. */
  takeOldest() {
    return /** @type {Node} */ (this.nodes.shift());
  }

  /** The numbers in the file of a room. @param {{ name: string }} room */
  saved({ name }) {
    return savedBoard(this.#folder, name);
  }

  async #brokerOptions() {
    if (!this.#broker) return [];
    const { url } = this.#broker;
    const hasLink = this.brokerLinks.length < (this.#run.scenario.brokerLinks ?? 0);
    const link = hasLink ? await FaultyProxy.start(url, this.#t) : undefined;
    if (link) this.brokerLinks.push(link);
    return [optionOf(this.#run.broker.name), link?.reroute(url) ?? url, "--cluster", CLUSTER];
  }
}
