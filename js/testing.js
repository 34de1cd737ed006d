// A stand-in for the standalone server in the tests of a page. The page's real client connects to it in memory.
//
//   import { FakeServer } from "wingbeat/testing";
//   const server = new FakeServer({ history: ["board:*"] });
//   const socket = new Socket("ws://test/socket", server.socketOptions({ sub: "ann" }));
//   server.broadcast("board:1", "moved", { ticket: 12 });

import { History } from "./testing/history.js";
import { Network } from "./testing/network.js";
import { checkEvent, checkPatterns, checkPermissionList, matches } from "./testing/rules.js";
import { Session } from "./testing/session.js";
import { FakeTopic } from "./testing/topic.js";

/** @typedef {import("./testing/rules.js").Claims} Claims */
/** @typedef {import("./testing/rules.js").Permission} Permission */

/**
 * An in-memory server for a page's tests, which plays the standalone server, your backend and the other users.
 *
 * ```js
 * const server = new FakeServer();
 * const socket = new Socket("ws://test/socket", server.socketOptions({ sub: "7" }));
 * socket.connect();
 * socket.channel("inbox:7").join();
 * await server.joined("inbox:7");
 * server.broadcast("inbox:7", "notification", { text: "Hello" });
 * ```
 *
 * The fake uses no timers. Each method first handles whatever the page has sent so far, and the page's handlers have
 * run by the time it returns.
 */
export class FakeServer {
  #network = new Network();
  /** @type {Map<string, FakeTopic>} */
  #topics = new Map();
  /** @type {import("./testing/session.js").RecordedPush[]} */
  #pushes = [];
  /** @type {import("./testing/session.js").User[]} one for each call of `socketOptions` */
  #users = [];
  #counter = { latest: 0 };
  #historyPatterns;

  /**
   * Creates a server. Use a new one for each test.
   * @param {{history?: string[]}} [options] `history` lists the patterns of the topics that have history, like the
   *   `--history` option.
   */
  constructor({ history = [] } = {}) {
    checkPatterns(history);
    this.#historyPatterns = history;
  }

  /**
   * Returns the options that connect a `Socket` to this server. They remove the reconnect delay and replace the page's
   * `authToken`, so the page needs no backend.
   * @param {Claims} claims The claims of the user's token. Without `topics`, the user has every permission in every
   *   topic.
   * @returns {import("./wingbeat.js").SocketOptions}
   */
  socketOptions(claims) {
    const user = Session.userOf(claims);
    this.#users.push(user);
    const topicOf = (/** @type {string} */ name) => this.#topic(name);
    const transport = this.#network.transport((link) => new Session(link, user, topicOf, this.#pushes));
    return { transport, vsn: "2.0.0", authToken: undefined, longPollFallbackMs: undefined, reconnectAfterMs: () => 0 };
  }

  /**
   * Sends an event to a topic, as your backend does.
   * @param {string} topic
   * @param {string} event
   * @param {object} [payload]
   */
  broadcast(topic, event, payload = {}) {
    checkEvent(event);
    if (Object.prototype.toString.call(payload) !== "[object Object]") {
      throw new TypeError(`expected an object as the payload of "${event}"`);
    }
    this.#change(topic, (found) => found.broadcast(event, payload));
  }

  /**
   * Pushes an event as another user. The page gets it as a `client` event.
   * @param {string} user
   * @param {string} topic
   * @param {string} event
   * @param {unknown} [payload]
   */
  pushAs(user, topic, event, payload = {}) {
    checkEvent(event);
    this.#change(topic, (found) => found.relay({ from: String(user), event, payload }));
  }

  /**
   * Adds another user to a topic's presence list, or replaces that user's meta.
   * @param {string} topic
   * @param {string} user
   * @param {object | null} meta the `info` of the user's token, and the user's state as `phx_state`; `null` removes the user
   */
  setPresence(topic, user, meta) {
    if (typeof meta !== "object") throw new TypeError(`expected an object or null as the meta, found ${typeof meta}`);
    this.#change(topic, (found) => found.track(`user ${user}`, String(user), meta));
  }

  /**
   * Discards a topic's history. Its members get a gap immediately, and disconnected members get one when they return.
   * @param {string} topic
   */
  gap(topic) {
    this.#change(topic, (found) => found.loseHistory());
  }

  /**
   * Changes a user's permissions in a topic, and revokes the user's tokens for it, as your backend does.
   *
   * The user's clients rejoin after a little more than a second, so use `joined` to wait for them. Without any
   * permission, that join is rejected, and their channels close.
   * @param {string | number} user
   * @param {string} topic
   * @param {Permission[]} [permissions] The permissions that the user's next token grants in the topic. Default: none.
   */
  revoke(user, topic, permissions = []) {
    checkPermissionList(permissions);
    const revoked = this.#users.filter(({ sub }) => sub === String(user));
    if (revoked.length === 0) throw new Error(`expected a user that was passed to socketOptions, found ${JSON.stringify(user)}`);
    this.#change(topic, (found) => {
      for (const { changedPermissions } of revoked) changedPermissions.set(topic, [...permissions]);
      found.revoke(String(user));
    });
  }

  /** Drops all connections. Clients can't connect again until `reconnect`. */
  disconnect() {
    this.#network.cut();
  }

  /** Lets clients connect again. Clients reconnect from a timer, so use `joined` to wait for them. */
  reconnect() {
    this.#network.restore();
  }

  /**
   * Returns a promise that resolves when a client is in the topic and has received all messages so far.
   * @param {string} topic
   * @returns {Promise<void>}
   */
  async joined(topic) {
    this.#network.flush();
    await this.#topic(topic).whenJoined();
    this.#network.flush();
  }

  /**
   * Returns a topic's presence list by user, with the state that the page has set.
   * @param {string} topic
   * @returns {Record<string, {metas: Record<string, any>[]}>}
   */
  presence(topic) {
    this.#network.flush();
    return JSON.parse(JSON.stringify(this.#topic(topic).presences()));
  }

  /**
   * The pushes that the server has accepted, the oldest first.
   * @returns {{topic: string, event: string, payload: any}[]}
   */
  get pushes() {
    this.#network.flush();
    return [...this.#pushes];
  }

  /** The topics that a client is in. @returns {string[]} */
  get topics() {
    this.#network.flush();
    return [...this.#topics.values()].filter((topic) => topic.hasMembers()).map((topic) => topic.name);
  }

  /** @param {string} topic @param {(topic: FakeTopic) => void} change */
  #change(topic, change) {
    this.#network.flush();
    change(this.#topic(topic));
    this.#network.flush();
  }

  /** @param {string} name */
  #topic(name) {
    if (typeof name !== "string") throw new TypeError(`expected a string as the topic, found ${typeof name}`);
    const hasHistory = this.#historyPatterns.some((pattern) => matches(pattern, name));
    const topic = this.#topics.get(name) ?? new FakeTopic(name, hasHistory ? new History(this.#counter) : undefined);
    this.#topics.set(name, topic);
    return topic;
  }
}
