// The channel of one topic, which all readers and watchers of a socket share. It stays joined while it has any.

import { streamError } from "./error.js";
import { parsePiece, startsAfresh } from "./piece.js";
import { Transcript } from "./transcript.js";

/** @import { Channel, Socket } from "../wingbeat.js" */
/** @import { StreamError } from "./error.js" */
/** @import { TopicToken } from "./token.js" */

/**
 * A reader or a watcher.
 * @typedef {object} Subscriber
 * @property {"reader" | "watcher"} role
 * @property {() => void} update something has changed
 * @property {() => void} handleJoin the channel has joined, so the time until the next piece counts
 * @property {() => void} handleInterruption the channel has to join or rejoin, so that time does not count
 * @property {() => void} [handleUnreachable] a reader has given up waiting for the join
 * @property {() => void} handleGap
 * @property {() => void} handleLife a piece has shown that the current answer is alive
 * @property {(error: StreamError) => void} handleFailure
 */

/** More messages than any history keeps for one topic. */
const WHOLE_HISTORY = 2 ** 31 - 1;
/** The reasons of rejected joins after which the client's next attempt may succeed. */
const TEMPORARY_REASONS = ["not ready", "unavailable", "join timeout", "closed", "token_expired", "revoked", "params_error"];

/** @type {WeakMap<Socket, Map<string, Subscription>>} by topic; a page may call `resumableFetch` in each render */
const subscriptions = new WeakMap();

export class Subscription {
  transcript = new Transcript();
  /** Whether the server has lost the current answer: since a gap, no piece of it has arrived. */
  isForgotten = false;
  /** @type {Set<Subscriber>} */
  #subscribers = new Set();
  /** @type {Channel | undefined} */
  #channel;
  /** How many messages the server has yet to replay. Unknown, and so infinite, from a join until its `phx_history`. */
  #missed = Infinity;
  #hasHistory = true;
  /** @type {TopicToken} the latest one that a subscriber has brought */
  #token;
  /** Whether the application may have taken the latest token from its cache. */
  #mayTokenBeCached = false;

  /** @param {Socket} socket @param {string} topic */
  static of(socket, topic) {
    const topics = subscriptions.get(socket) ?? new Map();
    subscriptions.set(socket, topics);
    if (!topics.has(topic)) topics.set(topic, new Subscription(socket, topic));
    return /** @type {Subscription} */ (topics.get(topic));
  }

  /** @param {Socket} socket @param {string} topic */
  constructor(socket, topic) {
    this.socket = socket;
    this.topic = topic;
  }

  /** Until then, the transcript may show an answer or an attempt that the rest of the history replaces. */
  get hasCaughtUp() {
    return this.#missed === 0;
  }

  /** Whether the application has disconnected the socket, which may be a logout. */
  get isSocketStopped() {
    return this.#channel?.member.join.isSocketStopped() ?? false;
  }

  /** @param {Subscriber["role"]} role */
  has(role) {
    return [...this.#subscribers].some((subscriber) => subscriber.role === role);
  }

  /** @param {Subscriber} subscriber @param {TopicToken} token */
  add(subscriber, token) {
    // A join without the token would be rejected, now or after the next reconnect.
    if (token && !this.#token) this.#leave();
    if (token) this.#token = token;
    this.#subscribers.add(subscriber);
    if (!this.#channel) return this.#join();
    if (!this.#channel.isJoined()) return subscriber.handleInterruption();
    subscriber.handleJoin();
    if (this.#hasHistory) subscriber.update();
    else this.#reportNoHistory(subscriber);
  }

  /** @param {Subscriber} subscriber */
  remove(subscriber) {
    if (!this.#subscribers.delete(subscriber)) return;
    if (this.#subscribers.size > 0) {
      for (const other of this.#subscribers) if (other.role === "watcher") other.update();
      return;
    }
    subscriptions.get(this.socket)?.delete(this.topic);
    this.#leave();
  }

  reportUnreachable() {
    for (const subscriber of this.#subscribers) subscriber.handleUnreachable?.();
  }

  #join() {
    this.#handleInterruption();
    const params = this.#token ? this.#joinParams.bind(this) : {};
    const channel = this.socket.channel(this.topic, params, { history: { last: WHOLE_HISTORY } });
    this.#channel = channel;
    /** @param {(payload: any) => void} handle */
    const whileOpen = (handle) => (/** @type {unknown} */ payload) => {
      if (this.#channel === channel) handle(payload ?? {});
    };
    // The replay includes the topic's other events, so this hook has to see every message.
    channel.onMessage = (event, payload, position) => {
      if (this.#channel === channel && !event.startsWith("phx_")) this.#handleBroadcast(event, payload, position);
      return payload;
    };
    channel.on("phx_history", whileOpen((history) => this.#handleHistory(history)));
    channel.onError(whileOpen(() => this.#handleInterruption()));
    channel.onClose(whileOpen(() => this.#fail("the channel was closed, for example by a kick")));
    channel
      .join()
      .receive("ok", whileOpen(() => this.#handleJoin()))
      .receive("error", whileOpen((rejection) => this.#handleRejection(rejection)));
  }

  /** @param {[skipCache?: boolean]} args */
  async #joinParams(...args) {
    const given = this.#token;
    this.#mayTokenBeCached = typeof given === "function" && !args[0];
    const token = typeof given === "function" ? await /** @type {Function} */ (given)(...args) : given;
    return token ? { token } : {};
  }

  #leave() {
    const channel = this.#channel;
    this.#channel = undefined;
    this.#handleInterruption();
    channel?.leave();
  }

  #handleJoin() {
    this.#hasHistory = true;
    for (const subscriber of this.#subscribers) subscriber.handleJoin();
  }

  #handleInterruption() {
    this.#missed = Infinity;
    for (const subscriber of this.#subscribers) subscriber.handleInterruption();
  }

  /** @param {{state?: string, missed?: number, kept?: false}} history */
  #handleHistory({ state, missed = 0, kept }) {
    // An event without `state` has the position of a binary broadcast.
    if (state) this.#missed = missed;
    else this.#countReplayed();
    if (state === "gap" || state === "new") {
      this.isForgotten = this.transcript.current !== undefined;
      for (const subscriber of this.#subscribers) subscriber.handleGap();
    }
    this.#hasHistory &&= kept !== false;
    for (const subscriber of this.#subscribers) {
      if (kept === false) this.#reportNoHistory(subscriber);
      else subscriber.update();
    }
  }

  /** @param {string} event @param {unknown} payload @param {string | null} position */
  #handleBroadcast(event, payload, position) {
    const piece = event === "piece" ? parsePiece(payload) : undefined;
    const earlier = this.transcript.current;
    const isAlive = piece !== undefined && this.transcript.add(piece);
    if (piece && piece.answer === this.transcript.current?.id) this.isForgotten = false;
    if (position) this.#countReplayed();
    // A new question removes the earlier answers from the history, and with them the rest of a replay.
    const hasReplaced = piece && earlier && piece.answer > earlier.id && startsAfresh(piece);
    if (hasReplaced && this.#missed !== Infinity) this.#missed = 0;
    // That can also happen before the first piece, which then looks like the start of the replay.
    if (piece && !earlier && startsAfresh(piece)) this.#probeReplay(0);
    for (const subscriber of this.#subscribers) {
      if (isAlive) subscriber.handleLife();
      subscriber.update();
    }
  }

  /**
   * Ends a replay that has fewer messages than announced. The server pauses a replay only while its output is unread.
   * One reply to a ping shows that it was read, so a replay that goes on sends a message before the next reply.
   * @param {number} quietTrips how many pings in a row have returned without a message in between
   */
  #probeReplay(quietTrips) {
    const channel = this.#channel;
    const missed = this.#missed;
    if (missed === 0 || missed === Infinity) return;
    this.socket.ping(() => {
      if (this.#channel !== channel) return;
      if (this.#missed !== missed) return this.#probeReplay(0);
      if (quietTrips === 0) return this.#probeReplay(1);
      this.#missed = 0;
      for (const subscriber of this.#subscribers) subscriber.update();
    });
  }

  #countReplayed() {
    if (this.#missed > 0) this.#missed -= 1;
  }

  /** After a temporary rejection, the channel rejoins automatically. @param {any} rejection */
  #handleRejection({ reason, retry_after_ms, stale, right }) {
    if (retry_after_ms >= 0 || TEMPORARY_REASONS.includes(reason)) return;
    if (this.#mayTokenBeCached && (stale || right === "join")) return;
    this.#fail(`the server has rejected the join: ${reason}`);
  }

  /** @param {Subscriber} subscriber */
  #reportNoHistory(subscriber) {
    const why = "the topic has no history: start the server with --history for it";
    subscriber.handleFailure(streamError(this.topic, "no_history", why));
  }

  /** Watchers stay, and the next subscriber joins again. @param {string} why */
  #fail(why) {
    this.#leave();
    this.transcript = new Transcript();
    for (const subscriber of this.#subscribers) subscriber.handleFailure(streamError(this.topic, "refused", why));
  }
}
