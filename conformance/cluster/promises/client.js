// One client on one path. It reaches its node through a faulty proxy of its own.

import { FaultyProxy } from "../../kit/proxy.js";
import { nameOf } from "./paths.js";

/** @typedef {import("../nodes/cluster.js").Node} Node */
/** @typedef {import("./drivers/script.js").Report} Report */

export class Client {
  /** @type {(number | undefined)[]} the close code of each connection that has ended */
  closes = [];
  /** @type {Map<string, import("./topic.js").Member>} by topic */
  members = new Map();
  /** The proxy sends all new connections to `node`, like a load balancer with sticky sessions. */
  link = new FaultyProxy(0);
  /** @type {import("./drivers/script.js").Driver | undefined} */
  driver;

  /** @param {import("./paths.js").Path} path @param {Node} node @param {number} number makes the name unique */
  constructor(path, node, number) {
    this.path = path;
    this.node = node;
    this.name = `${nameOf(path)} #${number}`;
  }

  /** @param {{ separatesTopics?: boolean, isForStreams?: boolean }} scenario */
  async start({ separatesTopics, isForStreams }) {
    const { type, transport } = this.path;
    this.link = await FaultyProxy.start(() => this.node.address);
    this.driver = await type.start({
      address: this.link.address,
      transport: transport.name,
      separatesTopics,
      checksTokens: isForStreams,
      report: (report) => this.#handle(report),
    });
    return this;
  }

  async stop() {
    await this.driver?.stop();
    this.link.close();
  }

  /** Whether each of its channels has failed since this time. @param {number} time */
  hasFailedSince(time) {
    return [...this.members.values()].every((member) => member.hasSeen("error", time));
  }

  /** Whether it has joined each of its topics since this time. @param {number} time */
  hasJoinedSince(time) {
    return [...this.members.values()].every((member) => member.hasSeen("join", time));
  }

  /** @param {Report} report */
  #handle(report) {
    if (report.type === "close") this.closes.push(report.code);
    else if (report.type !== "census" && report.type !== "mark") this.members.get(report.topic)?.handle(report);
  }
}
