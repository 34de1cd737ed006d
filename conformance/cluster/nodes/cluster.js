// Runs several nodes of the reference app, and a load balancer in front of them.

import { readFile } from "node:fs/promises";

import { optionOf } from "../../kit/brokers.js";
import { holdAddress } from "../../kit/port.js";
import { Program, variable } from "../../kit/program.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { eventually } from "../../kit/wait.js";

/** The name of the cluster. */
export const CLUSTER = `deploy-${process.pid}`;

/** The schema of the cluster in PostgreSQL, quoted for SQL. */
export const SCHEMA = `"wingbeat_${CLUSTER}"`;

/** One node. */
export class Node extends Program {
  /** Starts a node, and waits until it is ready. @param {string[]} options @param {string} [program] */
  static async run(options, program) {
    return (await Node.launch(options, program)).untilReady();
  }

  /** Starts a node, and waits until it listens. @param {string[]} options */
  static async launch(options, program = variable("WINGBEAT_REFERENCE_APP")) {
    // The clients of a node that was killed keep trying its address. They must not reach the node of another test.
    return new Node([program, "--listen", await holdAddress(), ...options]).untilListening();
  }

  untilReady() {
    return this.until(() => this.isReady());
  }

  /** Whether the node is ready for clients, as a load balancer checks it. */
  async isReady() {
    const answer = await fetch(`http://${this.address}/ready`).catch(() => undefined);
    return answer?.status === 200;
  }

  /** Sends SIGSTOP, and waits until the process has stopped. */
  async freeze() {
    this.child.kill("SIGSTOP");
    const stat = `/proc/${this.child.pid}/stat`;
    await eventually("the node has stopped", async () => (await readFile(stat, "utf8")).includes(") T "));
  }

  /** Stops the node, which then drains, or kills it. Returns how long that took, in milliseconds. */
  async stop(/** @type {NodeJS.Signals} */ signal = "SIGTERM") {
    const since = performance.now();
    await super.stop(signal);
    return performance.now() - since;
  }
}

/** A cluster with a load balancer, which sends each connection to a random node. */
export class Cluster {
  /** @type {Node[]} */
  nodes = [];
  /** @type {Node[]} also those that the load balancer does not use */
  #launched = [];
  #options;
  #balancer;

  /** @param {string[]} options @param {FaultyProxy} balancer */
  constructor(options, balancer) {
    this.#options = options;
    this.#balancer = balancer;
    balancer.target = () => this.nodes[Math.floor(Math.random() * this.nodes.length)]?.port;
  }

  /**
   * Starts `count` nodes, which stop when the test ends.
   * @param {import("node:test").TestContext} t
   * @param {number} count
   * @param {string} broker
   * @param {string} url
   * @param {string[]} options more options for each node
   */
  static async start(t, count, broker, url, options = []) {
    const balancer = await FaultyProxy.start(0, t);
    const cluster = new Cluster([optionOf(broker), url, "--cluster", CLUSTER, ...options], balancer);
    t.after(async () => {
      await Promise.all(cluster.#launched.map((node) => node.stop("SIGKILL")));
    });
    for (let index = 0; index < count; index += 1) await cluster.add();
    return cluster;
  }

  get address() {
    return this.#balancer.address;
  }

  /** Starts a node, and adds it to the load balancer. @param {string} [program] */
  async add(program) {
    return this.admit(await this.launch(program));
  }

  /** Starts a node that the load balancer does not use yet. @param {string} [program] */
  async launch(program) {
    const node = await Node.launch(this.#options, program);
    this.#launched.push(node);
    return node;
  }

  /** Adds the node to the load balancer as soon as it is ready. @param {Node} node */
  async admit(node) {
    await node.untilReady();
    this.nodes.push(node);
    return node;
  }

  /** Removes the node from the load balancer. Its open connections stay. @param {Node} node */
  remove(node) {
    this.nodes = this.nodes.filter((other) => other !== node);
  }
}
