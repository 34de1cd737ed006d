// A TCP proxy on this machine, whose connections a test can cut, silence, forget, stall, delay and slow down.

import { EventEmitter, once } from "node:events";
import { createServer } from "node:net";
import { WebSocketServer } from "ws";

import { Connection } from "./connection.js";

/** @typedef {import("./connection.js").Direction} Direction */
/** @typedef {number | string} Target a port of 127.0.0.1, alone or as part of an address or a URL */

/** `cutWithin` always lets the first bytes of a connection through: its handshake, and a join with its reply. */
const SAFE_BYTES = 700;

/** `loseAnswer` matches its pattern with this many of the last bytes of a request. */
const MAX_REQUEST_BYTES = 64 * 1024;

/**
 * TypeScript 7.1 rejects an `extends` tag that names `EventEmitter` (TS8023), so this constant declares the events.
 * @type {new () => EventEmitter<{ connection: [Connection], up: [Buffer, Connection], down: [Buffer, Connection] }>}
 */
const ProxyEmitter = EventEmitter;

/**
 * A fault applies to the current connections and to new ones, until `restore`.
 *
 * For other faults, listen to the events. `connection` comes before the proxy connects to the server. `up` and `down`
 * come with each chunk before the proxy forwards it, so a listener can still cut or silence the connection.
 */
export class FaultyProxy extends ProxyEmitter {
  port = 0;
  /** The number of bytes that clients have sent. */
  sentBytes = 0;
  /** The number of connections that were cut at random. */
  cuts = 0;
  /** The number of WebSockets that were blocked. */
  upgrades = 0;
  /** @type {Set<Connection>} */
  #connections = new Set();
  /** @type {((connection: Connection) => void)[]} what happens to each new connection */
  #faults = [];
  #listener = createServer({ allowHalfOpen: true }, (client) => this.#accept(client));

  /** @param {FaultyProxy["target"]} target */
  constructor(target) {
    super();
    /**
     * Where new connections go. A function chooses for each connection, and refuses it if it returns nothing.
     * @type {Target | (() => Target | undefined)}
     */
    this.target = target;
  }

  /**
   * Starts a proxy. It runs until `close`, or until the test `t` ends.
   * @param {FaultyProxy["target"]} target
   * @param {import("node:test").TestContext} [t]
   */
  static async start(target, t) {
    const proxy = new FaultyProxy(target);
    t?.after(() => proxy.close());
    await once(proxy.#listener.listen(0, "127.0.0.1"), "listening");
    proxy.port = /** @type {import("node:net").AddressInfo} */ (proxy.#listener.address()).port;
    return proxy;
  }

  get address() {
    return `127.0.0.1:${this.port}`;
  }

  /** Returns the URL with the address of the proxy in place of its own. @param {string} url */
  reroute(url) {
    return url.replace(new URL(url).host, this.address);
  }

  close() {
    this.#listener.close();
    this.cut();
  }

  /** Closes the current connections. New ones work. */
  cut() {
    for (const connection of this.#connections) connection.cut();
  }

  /** Closes the current connections, and each new one. */
  refuse() {
    this.#apply((connection) => connection.cut());
  }

  /**
   * Closes the current connections, and each new one at a random byte: in a frame, or between two.
   * @param {number} bytes about the most that a connection forwards
   * @param {Direction} [direction] where the bytes count
   */
  cutWithin(bytes, direction = "down") {
    this.cut();
    this.#faults.push((connection) => {
      connection[direction].cutAfter(SAFE_BYTES + Math.floor(Math.random() * bytes), () => {
        this.cuts += 1;
      });
    });
  }

  /** Drops all data, and closes nothing. @param {Direction} [direction] by default both */
  silence(direction) {
    this.#applyTo(direction, (flow) => {
      flow.isSilent = true;
    });
  }

  /**
   * Silences the current connections for good, as a NAT does that has forgotten them. New ones work.
   * @param {(connection: Connection) => boolean} [isChosen] by default all
   */
  forget(isChosen = () => true) {
    for (const connection of this.#connections) if (isChosen(connection)) connection.forget();
  }

  /** Adds a round trip to all data, and one more to the start of a new connection. @param {number} milliseconds */
  delay(milliseconds) {
    this.#applyTo(undefined, (flow) => {
      flow.latency = milliseconds / 2;
    });
    this.#faults.push(({ up, down }) => {
      up.opensAt = performance.now() + milliseconds;
      down.opensAt = up.opensAt + up.latency;
    });
  }

  /** Stops reading, so that the sender feels backpressure. Nothing is lost. @param {Direction} [direction] */
  stall(direction) {
    this.#applyTo(direction, (flow) => flow.stall());
  }

  /** Limits the speed of each connection. @param {number} bytesPerSecond @param {Direction} [direction] */
  slow(bytesPerSecond, direction) {
    this.#applyTo(direction, (flow) => {
      flow.bytesPerSecond = bytesPerSecond;
    });
  }

  /** Ends the faults above. It closes the connections that were silent, because they may have lost data. */
  restore() {
    this.#faults = [];
    for (const connection of this.#connections) {
      for (const flow of [connection.up, connection.down]) {
        if (flow.isSilent) connection.cut();
        flow.bytesPerSecond = Infinity;
        flow.latency = 0;
        flow.cutAfter(Infinity);
        flow.resume();
      }
    }
  }

  /**
   * Lets the server get the next request that matches, and resets its connection in place of the answer.
   * @param {RegExp} pattern for what a client has sent since the server's last output, such as `/^POST /`
   * @returns {Promise<string>} the request, when its answer is lost
   */
  loseAnswer(pattern) {
    /** @type {Map<Connection, string>} */
    const requests = new Map();
    /** @type {Connection | undefined} */
    let chosen;
    return new Promise((resolve) => {
      /** @param {Buffer} chunk @param {Connection} connection */
      const onUp = (chunk, connection) => {
        const request = ((requests.get(connection) ?? "") + chunk.toString("latin1")).slice(-MAX_REQUEST_BYTES);
        requests.set(connection, request);
        if ((!chosen || chosen.server.destroyed) && pattern.test(request)) chosen = connection;
      };
      /** @param {Buffer} _ @param {Connection} connection */
      const onDown = (_, connection) => {
        if (connection !== chosen) return void requests.delete(connection);
        connection.reset();
        this.off("up", onUp).off("down", onDown);
        resolve(requests.get(connection) ?? "");
      };
      this.on("up", onUp).on("down", onDown);
    });
  }

  /**
   * Lets no WebSocket through from now on, like the proxies of some companies. Other requests pass.
   * @param {string} how `cut` closes the connection, `hang` never answers, `mute` opens it and forwards nothing
   */
  blockWebSockets(how) {
    return this.on("up", (chunk, connection) => {
      const request = chunk.toString("latin1");
      if (!/^upgrade: websocket\r$/im.test(request)) return;
      this.upgrades += 1;
      connection.silence();
      connection.server.destroy();
      if (how === "cut") connection.cut();
      if (how !== "mute") return;
      const fields = [...request.matchAll(/^([\w-]+): (.*)\r$/gm)];
      const headers = Object.fromEntries(fields.map(([, name = "", value]) => [name.toLowerCase(), value]));
      const upgrade = /** @type {import("node:http").IncomingMessage} */ ({ method: "GET", headers });
      new WebSocketServer({ noServer: true }).handleUpgrade(upgrade, connection.client, Buffer.alloc(0), () => {});
    });
  }

  /** @param {(connection: Connection) => void} fault */
  #apply(fault) {
    this.#faults.push(fault);
    for (const connection of this.#connections) fault(connection);
  }

  /** @param {Direction | undefined} direction @param {(flow: Connection["up"]) => void} fault */
  #applyTo(direction, fault) {
    this.#apply((connection) => {
      for (const flow of direction ? [connection[direction]] : [connection.up, connection.down]) fault(flow);
    });
  }

  /** @param {import("node:net").Socket} client */
  #accept(client) {
    const connection = new Connection(client, (direction, chunk) => {
      if (direction === "up") this.sentBytes += chunk.length;
      this.emit(direction, chunk, connection);
    });
    const { server, up, down } = connection;
    this.#connections.add(connection);
    for (const socket of [client, server]) {
      socket.on("close", () => client.destroyed && server.destroyed && this.#connections.delete(connection));
    }
    for (const fault of this.#faults) fault(connection);
    this.emit("connection", connection);
    if (client.destroyed || (up.isSilent && down.isSilent)) return void server.destroy();
    const target = typeof this.target === "function" ? this.target() : this.target;
    if (target === undefined) return connection.cut();
    server.connect(Number(/(?:^|:)(\d+)(?:[/?]|$)/.exec(`${target}`)?.[1]), "127.0.0.1");
  }
}
