// The network of one browser user. It puts a faulty proxy in front of each local port that the browser connects to.

import { once } from "node:events";
import { connect, createServer } from "node:net";
import { pipeline } from "node:stream";

import { FaultyProxy } from "./proxy.js";

/** @typedef {import("./connection.js").Connection} Connection */

/** The replies of a SOCKS 5 server (RFC 1928, sections 3 and 6). */
const NO_AUTHENTICATION = Buffer.from([5, 0]);
const CONNECTED = Buffer.from([5, 0, 0, 1, 0, 0, 0, 0, 0, 0]);

/** The `authToken` of a WebSocket's handshake, or of long polling. */
const TOKEN = /(?<=base64url\.bearer\.phx\.|^x-phoenix-authtoken: )[\w.-]+/im;

/** Chromium uses it as a SOCKS proxy, so pages keep their origin and the addresses in their code. */
export class Network {
  /** The `proxy` option of a browser context. */
  settings = { server: "", bypass: "<-loopback>" };
  #t;
  /** @type {Map<number, FaultyProxy>} */
  #proxies = new Map();
  /** @type {Set<Connection>} */
  #webSockets = new Set();
  /** @type {((proxy: FaultyProxy) => void) | undefined} */
  #fault;
  /** @type {((sent: string, connection: Connection) => void) | undefined} */
  #onSend;
  /** @type {((chunk: Buffer) => void) | undefined} */
  #spoilToken;

  /** @param {import("node:test").TestContext} t */
  constructor(t) {
    this.#t = t;
  }

  /** Starts a network that runs until the test ends. @param {import("node:test").TestContext} t */
  static async start(t) {
    const network = new Network(t);
    const listener = createServer({ noDelay: true }, (client) => {
      client.on("error", () => {});
      network.#accept(client).catch(() => client.destroy());
    });
    t.after(() => listener.close());
    await once(listener.listen(0, "127.0.0.1"), "listening");
    const { port } = /** @type {import("node:net").AddressInfo} */ (listener.address());
    network.settings.server = `socks5://127.0.0.1:${port}`;
    return network;
  }

  /** Drops all data, and closes nothing. @param {import("./connection.js").Direction} [direction] by default both */
  silence(direction) {
    this.#apply((proxy) => proxy.silence(direction));
  }

  /** Holds all data back, and loses nothing. */
  stall() {
    this.#apply((proxy) => proxy.stall());
  }

  /**
   * Lets the server get a message, and drops all that it sends afterwards. WebSocket frames are masked, so the open
   * WebSockets lose the server's output from the start.
   * @param {string} text a part of the message
   */
  loseReply(text) {
    for (const { down } of this.#webSockets) down.isSilent = true;
    this.#onSend = (sent) => {
      if (sent.includes(text)) this.silence("down");
    };
  }

  /** Drops a message, and all data of WebSockets. Pages still load. @param {string} text a part of the message */
  loseMessage(text) {
    for (const connection of this.#webSockets) connection.silence();
    this.#onSend = (sent, connection) => {
      if (sent.includes(text) || this.#webSockets.has(connection)) connection.silence();
    };
  }

  /**
   * Makes the server reject the `authToken` of the next connection for good, as if it had expired.
   * @returns {() => boolean} whether the page has sent another token since
   */
  expireToken() {
    /** @type {string | undefined} */
    let expired;
    let isRenewed = false;
    this.#spoilToken = (chunk) => {
      const found = TOKEN.exec(chunk.toString("latin1"));
      if (!found) return;
      const [token] = found;
      expired ??= token;
      // Replace one whole group of base64 in the signature, so that the token stays well-formed.
      if (token === expired) chunk.write("QUFB", found.index + 4 * Math.floor(token.length / 4) - 12, "latin1");
      else isRenewed = true;
    };
    return () => isRenewed;
  }

  /** Ends the fault, and closes the connections that may have lost data. */
  restore() {
    this.#fault = undefined;
    this.#onSend = undefined;
    for (const proxy of this.#proxies.values()) proxy.restore();
  }

  /** @param {(proxy: FaultyProxy) => void} fault */
  #apply(fault) {
    this.#fault = fault;
    for (const proxy of this.#proxies.values()) fault(proxy);
  }

  /** @param {import("node:net").Socket} client */
  async #accept(client) {
    await once(client, "data");
    client.write(NO_AUTHENTICATION);
    const [request] = await once(client, "data");
    // Chromium always names the host as text, between five bytes of header and the port.
    const host = request.subarray(5, -2).toString();
    if (host !== "127.0.0.1" && host !== "localhost") return void client.destroy();
    const proxy = await this.#proxyFor(request.readUInt16BE(request.length - 2));
    client.write(CONNECTED);
    pipeline(client, connect({ port: proxy.port, host: "127.0.0.1", noDelay: true }), client, () => {});
  }

  /** @param {number} port */
  async #proxyFor(port) {
    const started = this.#proxies.get(port) ?? (await FaultyProxy.start(port, this.#t));
    // Another connection may have started a proxy for this port meanwhile.
    const known = this.#proxies.get(port);
    if (known) return known;
    this.#proxies.set(port, started);
    this.#fault?.(started);
    return started.on("up", (chunk, connection) => {
      const sent = chunk.toString("latin1");
      if (/^upgrade: websocket\r$/im.test(sent)) this.#webSockets.add(connection);
      this.#spoilToken?.(chunk);
      this.#onSend?.(sent, connection);
    });
  }
}
