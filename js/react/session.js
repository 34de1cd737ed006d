// The socket of one logged-in user, and the state of its connection as a store for React.

/** @import { Channel, Socket } from "../wingbeat.js" */
/** @import { PresenceList } from "./presence_list.js" */
/** @import { SharedQueue } from "./shared_queue.js" */

/**
 * `connecting` lasts until the first attempt ends. After a failed attempt or a lost connection, the state is `offline`
 * until a connection opens. It is also `offline` without a user.
 * @typedef {"connecting" | "open" | "offline"} ConnectionState
 */

export class Session {
  /** @type {Map<unknown, PresenceList>} */
  presenceLists = new Map();
  /** @type {Map<string, SharedQueue>} by their key in the storage */
  queues = new Map();
  /** @type {Map<string, Map<string | undefined, Set<Channel>>>} the channels that are about to leave, by topic and params */
  #leaving = new Map();
  /** @type {Socket | undefined} */
  #socket;
  /** @type {Set<() => void>} */
  #listeners = new Set();
  #createSocket;
  /** @type {ConnectionState} */
  #state = "connecting";

  /** @param {string} user @param {() => Socket} createSocket */
  constructor(user, createSocket) {
    this.user = user;
    this.#createSocket = createSocket;
  }

  /** Creates the socket at the first call, because the application's function may not work while a server renders. */
  socket() {
    this.#socket ??= this.#createSocket();
    if (typeof this.#socket?.channel !== "function") throw new TypeError("expected createSocket to return a Socket");
    return this.#socket;
  }

  /** Returns a function that disconnects. */
  connect() {
    const socket = this.socket();
    // `connect` reports the end of an earlier connection, such as that of StrictMode's first run. So listen afterward.
    socket.connect();
    const update = () => this.#setState(socket.isConnected() ? "open" : "offline");
    const refs = [socket.onOpen(update), socket.onClose(update), socket.onError(update)];
    this.#setState(socket.isConnected() ? "open" : "connecting");
    return () => {
      socket.off(refs);
      socket.disconnect();
    };
  }

  /**
   * Leaves once React has run all effects of the present commit. Another component may take the topic over, as in a route
   * change, and the user then stays in its presence list. The cleanup of an effect can also still push.
   * @param {Channel} channel
   * @param {string | undefined} paramsText
   */
  leaveSoon(channel, paramsText) {
    const { topic } = channel;
    if (!this.#leaving.has(topic)) Promise.resolve().then(() => this.finishLeaves(topic));
    const byParams = this.#leaving.get(topic) ?? new Map();
    this.#leaving.set(topic, byParams);
    byParams.set(paramsText, (byParams.get(paramsText) ?? new Set()).add(channel));
  }

  /**
   * Leaves a topic's channels now, except those that can share a new join.
   * @param {string} topic
   * @param {string} [paramsText] of the new join
   */
  finishLeaves(topic, paramsText) {
    const byParams = this.#leaving.get(topic);
    if (!paramsText) this.#leaving.delete(topic);
    for (const [text, channels] of byParams ?? []) {
      if (text && text === paramsText) continue;
      byParams?.delete(text);
      for (const channel of channels) channel.leave();
    }
  }

  getState = () => this.#state;

  subscribe = (/** @type {() => void} */ listener) => {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  };

  /** @param {ConnectionState} state */
  #setState(state) {
    this.#state = state;
    for (const listener of this.#listeners) listener();
  }
}
