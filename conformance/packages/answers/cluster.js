// Runs standalone servers with the options that the manual gives for answers, behind a load balancer.

import { randomBytes } from "node:crypto";

import { Broker } from "../../kit/brokers.js";
import { holdAddress } from "../../kit/port.js";
import { variable } from "../../kit/program.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { Node } from "../../cluster/nodes/cluster.js";
import { blockWith } from "./manual.js";

/** The value of an option in the manual's command. @param {string} name */
const optionOf = (name) => new RegExp(`${name} '(.*?)'`).exec(blockWith("wingbeat serve"))?.[1] ?? "";

export class AnswerCluster {
  /** @type {Node[]} The first one gets all new connections, so a test knows which node the clients use. */
  nodes = [];
  secrets = { WINGBEAT_JWT_SECRET: randomBytes(32).toString("hex"), WINGBEAT_API_KEY: randomBytes(32).toString("hex") };
  /** @type {Awaited<ReturnType<typeof Broker.start>> | undefined} */
  broker;
  #t;
  #options;

  /**
   * @param {import("node:test").TestContext} t
   * @param {string[]} options
   * @param {FaultyProxy} forPages
   * @param {FaultyProxy} forApi
   */
  constructor(t, options, forPages, forApi) {
    this.#t = t;
    this.#options = options;
    this.forPages = forPages;
    this.forApi = forApi;
    for (const proxy of [forPages, forApi]) proxy.target = () => this.nodes[0]?.port;
  }

  /**
   * Starts two nodes on Redis, or a lone one, which stop when the test ends. They also allow the released example's inboxes.
   * @param {import("node:test").TestContext} t
   * @param {{history?: string, isLone?: boolean}} [settings] `history` replaces the manual's value of `--history`
   */
  static async start(t, { history = optionOf("--history"), isLone = false } = {}) {
    const broker = isLone ? undefined : await Broker.start(t, "redis");
    const options = ["--allow", "inbox:{sub}", "--allow", optionOf("--allow"), "--history", history];
    if (broker) options.push("--redis", broker.url);
    const cluster = new AnswerCluster(t, options, await FaultyProxy.start(0, t), await FaultyProxy.start(0, t));
    cluster.broker = broker;
    await cluster.add();
    if (broker) await cluster.add();
    return cluster;
  }

  /** The variables that a backend needs. */
  get env() {
    const addresses = {
      WINGBEAT_URL: `http://${this.forApi.address}`,
      WINGBEAT_SOCKET_URL: `ws://${this.forPages.address}/socket`,
    };
    return { ...this.secrets, ...addresses };
  }

  /** Sends the pages' new connections to the nodes in turn. */
  spreadPages() {
    let count = 0;
    this.forPages.target = () => this.nodes[count++ % this.nodes.length]?.port;
  }

  async add() {
    const command = [variable("WINGBEAT_BINARY"), "serve", "--listen", await holdAddress(), ...this.#options];
    const node = new Node(command, { env: this.secrets, isQuiet: true });
    this.#t.after(() => node.stop("SIGKILL"));
    await node.untilListening();
    this.nodes.push(await node.untilReady());
  }

  /** Takes the node that the clients use out of the load balancer, and stops it. @param {NodeJS.Signals} signal */
  async stopFirst(signal) {
    await this.nodes.shift()?.stop(signal);
  }
}
