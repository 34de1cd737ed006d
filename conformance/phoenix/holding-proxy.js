// A proxy that can hold back the server's output, as a slow network does. The client's output always gets through.

import { EventEmitter, once } from "node:events";
import { connect, createServer } from "node:net";
import { PassThrough } from "node:stream";

export class HoldingProxy {
  /** The server's output since `hold`. */
  #output = "";
  #events = new EventEmitter();
  /** @type {Set<PassThrough>} one for each connection, between the server and the client */
  #gates = new Set();
  #server;

  /**
   * Starts a proxy in front of a server. It stops when the test ends.
   * @param {import("node:test").TestContext} t
   * @param {string} address HOST:PORT
   */
  static async before(t, address) {
    const proxy = new HoldingProxy(address);
    t.after(() => {
      proxy.#server.close();
      for (const gate of proxy.#gates) gate.destroy();
    });
    await once(proxy.#server.listen(0, "127.0.0.1"), "listening");
    return proxy;
  }

  /** @param {string} address HOST:PORT */
  constructor(address) {
    const [host, port] = address.split(":");
    this.#server = createServer((client) => {
      const server = connect(Number(port), host);
      const gate = new PassThrough();
      this.#gates.add(gate);
      client.pipe(server).pipe(gate).pipe(client);
      server.on("data", (/** @type {Buffer} */ chunk) => {
        this.#output += chunk.toString("latin1");
        this.#events.emit("output");
      });
      for (const socket of [client, server]) {
        socket.on("error", () => gate.destroy());
        gate.on("close", () => socket.end());
      }
    });
  }

  get address() {
    const { port } = /** @type {import("node:net").AddressInfo} */ (this.#server.address());
    return `127.0.0.1:${port}`;
  }

  /** Holds what the server sends on the current connections, until `release`. */
  hold() {
    this.#output = "";
    for (const gate of this.#gates) gate.cork();
  }

  /**
   * Waits until the server has sent `text` since `hold`.
   * @param {string} text ASCII
   */
  async untilHolds(text) {
    while (!this.#output.includes(text)) await once(this.#events, "output");
  }

  release() {
    for (const gate of this.#gates) gate.uncork();
  }
}
