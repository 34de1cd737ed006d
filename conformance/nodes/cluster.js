// Runs several nodes of the reference app, and a load balancer in front of them.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { connect, createServer } from "node:net";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";

import { holdAddress } from "../kit/port.js";
import { optionOf } from "../kit/brokers.js";

const binary = process.env.WINGBEAT_REFERENCE_APP;

/** The name of the cluster. */
export const CLUSTER = `deploy-${process.pid}`;

/** The schema of the cluster in PostgreSQL, quoted for SQL. */
export const SCHEMA = `"wingbeat_${CLUSTER}"`;

/** One node. */
export class Node {
  /**
   * @param {import("node:child_process").ChildProcess} child
   * @param {string} address
   */
  constructor(child, address) {
    this.child = child;
    this.address = address;
    this.exited = once(child, "exit");
  }

  /** Starts a node, and waits until it is ready. @param {string[]} options @param {string} [program] */
  static async start(options, program) {
    const node = await Node.launch(options, program);
    await node.untilReady();
    return node;
  }

  /** Starts a node, and waits until it listens. @param {string[]} options */
  static async launch(options, program = binary) {
    if (!program) throw new Error("WINGBEAT_REFERENCE_APP must name the reference app; `cargo xtask conformance nodes` does");
    // The clients of a node that was killed keep trying its address. They must not reach the node of another test.
    const address = await holdAddress();
    const child = spawn(program, ["--listen", address, ...options], { stdio: ["ignore", "pipe", "inherit"] });
    for await (const line of createInterface({ input: child.stdout })) {
      if (!line.startsWith("listening on ")) continue;
      child.stdout.resume();
      return new Node(child, address);
    }
    throw new Error("a node ended before it listened");
  }

  async untilReady() {
    while (!(await this.isReady())) {
      if (this.child.exitCode !== null || this.child.signalCode !== null) throw new Error("a node ended before it was ready");
      await pause(20);
    }
  }

  /** Whether the node is ready for clients, as a load balancer checks it. */
  async isReady() {
    const answer = await fetch(`http://${this.address}/ready`).catch(() => undefined);
    return answer?.status === 200;
  }

  /** Sends SIGSTOP, and waits until the process has stopped. */
  async freeze() {
    this.child.kill("SIGSTOP");
    while (!(await readFile(`/proc/${this.child.pid}/stat`, "utf8")).includes(") T ")) await pause(1);
  }

  /** Stops the node, which then drains, or kills it. Returns how long that took, in milliseconds. */
  async stop(/** @type {NodeJS.Signals} */ signal = "SIGTERM") {
    const since = performance.now();
    this.child.kill(signal);
    await this.exited;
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
  #balancer = createServer((client) => {
    const node = this.nodes[Math.floor(Math.random() * this.nodes.length)];
    if (!node) {
      client.destroy();
      return;
    }
    const [host, port] = node.address.split(":");
    const server = connect(Number(port), host);
    client.pipe(server).pipe(client);
    client.on("error", () => {}).on("close", () => server.destroy());
    server.on("error", () => {}).on("close", () => client.destroy());
  });

  /** @param {string[]} options */
  constructor(options) {
    this.#options = options;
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
    const cluster = new Cluster([optionOf(broker), url, "--cluster", CLUSTER, ...options]);
    t.after(async () => {
      cluster.#balancer.close();
      await Promise.all(cluster.#launched.map((node) => node.stop("SIGKILL")));
    });
    for (let index = 0; index < count; index += 1) await cluster.add();
    await once(cluster.#balancer.listen(0, "127.0.0.1"), "listening");
    return cluster;
  }

  get address() {
    const { port } = /** @type {import("node:net").AddressInfo} */ (this.#balancer.address());
    return `127.0.0.1:${port}`;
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
