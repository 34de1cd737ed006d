// The way of one client to the nodes: a faulty proxy, nginx, and a faulty proxy in front of each node.

import { FaultyProxy } from "../../kit/proxy.js";
import { startBalancingNginx } from "../proxies/programs.js";

/** @typedef {import("../../kit/connection.js").Connection} Connection */

/** @typedef {"client" | "node"} Side the side of nginx */

export class Route {
  cuts = 0;
  /** How often nginx has answered with the status 502. */
  badGateways = 0;
  #proxies;

  /** @param {FaultyProxy} front @param {FaultyProxy[]} backs */
  constructor(front, backs) {
    this.url = `http://${front.address}`;
    this.#proxies = { client: [front], node: backs };
    front.on("down", (chunk) => {
      if (chunk.includes("HTTP/1.1 502 ")) this.badGateways += 1;
    });
  }

  /** @param {import("node:test").TestContext} t @param {string[]} nodes their addresses */
  static async start(t, nodes) {
    const backs = await Promise.all(nodes.map((address) => FaultyProxy.start(address, t)));
    const nginx = await startBalancingNginx(t, backs.map(({ address }) => address));
    return new Route(await FaultyProxy.start(nginx, t), backs);
  }

  /**
   * Cuts the connection that carries the next data, after the first number of bytes. The following numbers apply to the
   * connections after it.
   * @param {Side} side
   * @param {number[]} lengths
   */
  cutAfter(side, [bytes, ...later]) {
    if (bytes === undefined) return;
    const proxies = this.#proxies[side];
    /** @param {Buffer} _ @param {Connection} connection */
    const arm = (_, connection) => {
      for (const proxy of proxies) proxy.off("down", arm);
      connection.down.cutAfter(bytes, () => {
        this.cuts += 1;
        this.cutAfter(side, later);
      });
    };
    for (const proxy of proxies) proxy.on("down", arm);
  }

  /** Cuts the client's connection once, just before this text. @param {string} text */
  cutBefore(text) {
    const [front] = this.#proxies.client;
    /** @param {Buffer} chunk @param {Connection} connection */
    const look = (chunk, connection) => {
      if (!chunk.includes(text)) return;
      front?.off("down", look);
      connection.down.cutAfter(chunk.indexOf(text), () => {
        this.cuts += 1;
      });
    };
    front?.on("down", look);
  }

  /** Until `restore`, nginx reaches no node. */
  refuse() {
    for (const proxy of this.#proxies.node) proxy.refuse();
  }

  restore() {
    for (const proxy of this.#proxies.node) proxy.restore();
  }
}
