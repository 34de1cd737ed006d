// `FakeServer` and the standalone server behind the fake's interface, so that one test can run against both.

import { WebSocket } from "ws";

import { FakeServer } from "../../../js/testing.js";
import { Socket } from "../../../js/wingbeat.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { eventually, PATIENCE } from "../../kit/wait.js";
import { api, serve, sign } from "../../server/standalone/server.js";

/** @typedef {import("node:test").TestContext} TestContext */
/** @typedef {import("../../../js/testing.js").Claims} Claims */

const HISTORY = ["board:*", "inbox:*"];

class Fake extends FakeServer {
  url = "ws://fake/socket";

  /** @param {string} topic */
  hasMembers(topic) {
    return this.topics.includes(topic);
  }
}

class Real {
  /** @type {Map<string, {socket: Socket, channel: import("../../../js/wingbeat.js").Channel}>} by topic and user */
  #others = new Map();
  /** @type {Map<string, Claims["topics"]>} the permissions that `revoke` has changed, by user */
  #changed = new Map();
  #start;
  #server;
  #proxy;

  /** @param {TestContext} t */
  static async start(t) {
    const start = () => serve(t, HISTORY.map((pattern) => `--history ${pattern}`).join(" "));
    const server = await start();
    const real = new Real(start, server, await FaultyProxy.start(server.address, t));
    t.after(() => {
      for (const { socket } of real.#others.values()) socket.disconnect();
    });
    return real;
  }

  /** @param {() => ReturnType<typeof serve>} start @param {Awaited<ReturnType<typeof serve>>} server @param {FaultyProxy} proxy */
  constructor(start, server, proxy) {
    this.#start = start;
    this.#server = server;
    this.#proxy = proxy;
    this.url = `ws://${proxy.address}/socket`;
  }

  /** @param {Claims} claims */
  socketOptions(claims) {
    const { sub, topics = { "*": ["presence", "send"] } } = claims;
    const authToken = () => sign({ ...claims, topics: { ...topics, ...this.#changed.get(`${sub}`) } });
    return { transport: WebSocket, authToken, timeout: PATIENCE, reconnectAfterMs: () => 10 };
  }

  /** @param {string} topic @param {string} event @param {object} [payload] */
  async broadcast(topic, event, payload) {
    await api(this.#server, "broadcast", { topic, event, payload });
  }

  /** @param {string} sub @param {string} topic @param {string} event @param {unknown} [payload] */
  async pushAs(sub, topic, event, payload) {
    const { socket, channel } = await this.#joinAs({ sub, topics: { [topic]: ["send"] } }, topic);
    await channel.push(event, payload).answer();
    socket.disconnect();
  }

  /** The `info` of a user can't change. @param {string} topic @param {string} sub @param {any} meta */
  async setPresence(topic, sub, meta) {
    const { phx_state = null, ...info } = meta ?? {};
    const key = `${topic} ${sub}`;
    const other = this.#others.get(key) ?? (await this.#joinAs({ sub, info }, topic));
    this.#others.set(key, other);
    if (meta) await other.channel.push("phx_presence", { state: phx_state }).answer();
    else await other.channel.leave().answer();
  }

  /**
   * Unlike the fake, this can't take away what a pattern with `*` grants.
   * @param {string} id @param {string} topic @param {import("../../../js/testing.js").Permission[]} [permissions]
   */
  async revoke(id, topic, permissions = []) {
    this.#changed.set(id, { ...this.#changed.get(id), [topic]: permissions });
    await api(this.#server, "revoke", { id, topic });
  }

  /** Restarts the server, which loses the histories of all topics. */
  async gap() {
    await this.#server.stop("SIGKILL");
    this.#server = await this.#start();
    this.#proxy.target = this.#server.address;
  }

  disconnect() {
    this.#proxy.refuse();
  }

  reconnect() {
    this.#proxy.restore();
  }

  /** @param {string} topic */
  async presence(topic) {
    return (await api(this.#server, `presence?topic=${topic}`)).presences;
  }

  /** @param {string} topic */
  async hasMembers(topic) {
    return (await api(this.#server, `topic?topic=${topic}`)).members > 0;
  }

  /** @param {string} topic */
  async joined(topic) {
    await eventually(`a client joins ${topic}`, () => this.hasMembers(topic));
  }

  /** @param {Claims} claims @param {string} topic */
  async #joinAs(claims, topic) {
    const socket = new Socket(`ws://${this.#server.address}/socket`, this.socketOptions(claims));
    socket.connect();
    const channel = socket.channel(topic);
    await channel.join().answer();
    return { socket, channel };
  }
}

/** Functions that start a server, on which the topics `board:*` and `inbox:*` have history. */
export const SERVERS = {
  fake: async (/** @type {TestContext} */ _t) => new Fake({ history: HISTORY }),
  real: Real.start,
};
