// The application's handle for a topic. The channels of one topic share a join, which `join/join.js` keeps up.

import { Callbacks, callSafely } from "./callbacks.js";
import { Member } from "./join/member.js";
import { Load } from "./load.js";
import { callable } from "./params.js";
import { Push } from "./push.js";

/** @import { Given } from "./params.js" */
/** @typedef {"closed" | "joining" | "joined" | "errored" | "leaving"} State */
/** @typedef {"join" | "gap" | "rejoin"} LoadReason */
/** @typedef {import("./socket.js").Socket} Socket */

/**
 * Describes a topic's messages for TypeScript. With this type, a channel's methods accept only the declared messages.
 * Without it, every payload is `any`.
 * @typedef {object} Topic
 * @property {any} [join] The join payload, and the response for each possible reply status: `{payload, ok, error}`.
 * @property {any} [push] The payload and responses of each event that the client sends: `{say: {payload: {text:
 *   string}, ok: {id: number}}}`.
 * @property {any} [on] The payload of each event that the server sends: `{said: {text: string}}`.
 * @property {any} [ask] The payload and answer of each question that the server asks: `{confirm: {payload: {text:
 *   string}, ok: boolean}}`.
 * @property {any} [meta] One entry in the topic's presence list.
 * @property {any} [state] The presence state that a client sets with `setPresence`.
 */

/** @typedef {[topics: string, messages: Topic]} Route the server generates this type for each of its channels */

/**
 * The topics that a socket can join. `0 extends 1 & R` is true only for `any`, which is a socket without routes.
 * @template {Route[]} R
 * @typedef {0 extends 1 & R ? string : R[number][0]} Topics
 */

/**
 * The messages of the topic `N`: those of the first route that matches it, or `T` for a socket without routes.
 * @template R, N
 * @template {Topic} T
 * @typedef {0 extends 1 & R ? T
 *   : R extends [infer First extends Route, ...infer Others] ? (N extends First[0] ? First[1] : Messages<Others, N, T>)
 *   : never} Messages
 */

/**
 * The options of `socket.channel`.
 * @typedef {object} ChannelOptions
 * @property {boolean | History} [history] By default, a channel receives the messages it missed if the topic has
 *   history. `false` turns this off. Any other value is sent in the join payload.
 */

/**
 * The arguments of `socket.channel` after the topic. `params` is required if the join's payload `P` has required
 * fields.
 * @template R, P
 * @typedef {0 extends 1 & R ? [params?: Given<P>, options?: ChannelOptions]
 *   : {} extends P ? [params?: Given<P>, options?: ChannelOptions]
 *   : [params: Given<P>, options?: ChannelOptions]} ChannelArguments
 */

/**
 * Selects which messages a channel receives from its topic's history.
 * @typedef {object} History
 * @property {number} [last] How many recent messages to receive on the first join and after a gap. Default: none.
 * @property {string} [at] The latest position that the server has sent.
 * @property {string} [self] The server's ID for this client.
 */

/**
 * The event that a channel receives after each join of a topic with history, ahead of any missed messages. The state
 * `gap` means that the channel missed more than the server keeps, so the page must reload its data. `kept` is `false`
 * if the channel has a `history` option but the topic has no history.
 * @typedef {{phx_history: {state?: "new" | "recovered" | "gap", missed?: number, at: string, kept?: false}}} HistoryEvents
 */

/**
 * The events that the server itself sends on any topic.
 * @typedef {HistoryEvents & {
 *   presence_state: import("./presence.js").Presences,
 *   presence_diff: import("./presence.js").Diff,
 *   presence_count: {keys: number, metas: number},
 *   wingbeat_dropped: {count: number},
 * }} OwnEvents
 */

/**
 * The `client` event, with which the standalone server relays the push of another client.
 * @template P the pushes of the topic
 * @typedef {unknown extends P ? any
 *   : {[E in keyof P]: {from: string, event: E, payload: P[E] extends {payload?: infer V} ? V : never}}[keyof P]} ClientEvent
 */

/**
 * The payloads of all events of a topic. If the topic declares an event that the server itself sends, the topic's
 * declaration is used.
 * @template {Topic} T
 * @typedef {T["on"] & Omit<OwnEvents & {client: ClientEvent<T["push"]>}, keyof T["on"]>} Events
 */

/**
 * The questions of a topic. If the topic declares no questions, every question is allowed.
 * @template {Topic} T
 * @typedef {unknown extends T["ask"] ? any : T["ask"]} Questions
 */

/**
 * The arguments of `push` after the event: a payload, which may be optional, and how many milliseconds to wait for the
 * reply.
 * @template P
 * @typedef {undefined extends P ? [payload?: P, timeout?: number] : [payload: P, timeout?: number]} Rest
 */

/**
 * A client's membership in one topic. Create a channel with `socket.channel`.
 *
 * ```js
 * const channel = socket.channel("chat:1");
 * channel.on("said", ({ text }) => console.log(text));
 * channel.join();
 * await channel.push("say", { text: "Hello" }).answer();
 * ```
 * @template {Topic} [T=any]
 */
export class Channel {
  /** Whether this channel was closed by a join of the same topic with different params. */
  wasReplaced = false;
  /** @type {Member} the channel's part in the join of its topic @internal */
  member;
  /** @internal */ _callbacks = new Callbacks();
  /** @type {Map<string, ((payload: any) => unknown) | undefined>} the handlers of questions, by event @internal */
  _answers = new Map();
  /** @type {Map<number, Load>} the callbacks of `onLoad`, by ref @internal */
  _loads = new Map();

  /**
   * Use `socket.channel(topic, params)` instead of this constructor.
   * @param {string} topic
   * @param {Given<any>} params The join payload.
   * @param {Socket} socket
   */
  constructor(topic, params, socket) {
    this.topic = topic;
    /** `params()` returns the payload of the join. */
    this.params = callable(params ?? {});
    this.socket = socket;
    /** How many milliseconds a push of this channel waits for its reply by default. */
    this.timeout = socket.timeout;
    const join = socket.joins.create(topic);
    this.member = new Member(this, join);
    join.members.add(this.member, true);
  }

  /**
   * The channel's state: `"closed"`, `"joining"`, `"joined"`, `"errored"` or `"leaving"`.
   * @returns {State}
   */
  get state() {
    return this.member.state;
  }

  set state(state) {
    this.member.join.state = state;
  }

  /**
   * The channel's `history` option. Once the server has sent a position, this also contains the latest `at` and `self`,
   * which you can save to resume after a page reload.
   * @returns {History | boolean | undefined}
   */
  get history() {
    return this.member.cursor.history;
  }

  set history(history) {
    this.member.cursor.history = history;
  }

  /**
   * Joins the topic. Call this method only once per channel.
   *
   * After an error or a rejection, the channel keeps trying to rejoin until you leave or the server closes it. The
   * callbacks of the returned push run for the reply to each attempt. If the socket has too many topics, the next attempt
   * waits until you leave one. The timeout doesn't run while the join waits for its turn under the server's rate limit.
   *
   * Channels with the same topic and params, ignoring `token`, share one join. If a later one makes the client repeat
   * the join, the `ok` callbacks of all of them run, because the server's channel has started afresh. A join with
   * different params replaces the earlier join and closes its channels. On the standalone server, a later channel needs
   * another join only if it asks for stored messages or brings a token of its own.
   * @param {number} [timeout] How long to wait for a reply, in milliseconds. Default: the socket's `timeout`.
   * @returns {Push<T["join"]>}
   */
  join(timeout = this.timeout) {
    const { member } = this;
    if (member.stage !== "unused") throw new Error("tried to join multiple times: a channel is joined once; make another");
    this.timeout = timeout;
    member.joinPush.timeout = timeout;
    member.join.rejoin();
    return member.joinPush;
  }

  /**
   * Closes the channel permanently, and leaves the topic unless other channels share the join.
   *
   * From then on, the channel receives only replies. Any pushes that are waiting for a join in progress are sent first.
   *
   * The returned push completes with `"ok"` when the server confirms the leave or the connection closes. It completes
   * immediately if the server doesn't know the channel, or if other channels still share the join.
   * @param {number} [timeout] How long to wait for the reply, in milliseconds. Default: the channel's `timeout`.
   * @returns {Push}
   */
  leave(timeout = this.timeout) {
    const leave = this.member.join.leave(this.member, timeout);
    this._stopLoads();
    return leave;
  }

  /**
   * Sends an event to the server. Call `join` first.
   *
   * While the channel isn't joined or the connection is down, the push is buffered. A push that times out in the buffer
   * is never sent. When a buffered push is sent, its timeout starts over. If the buffer is full, the push immediately
   * fails with the status `"error"` and the reason `buffer_full`.
   * @template {keyof T["push"] & string} E
   * @param {E} event
   * @param {Rest<T["push"][E]["payload"]>} rest The payload, which is JSON or bytes, and how many milliseconds to wait
   *   for the reply.
   * @returns {Push<T["push"][E]>}
   */
  push(event, ...[payload = {}, timeout = this.timeout]) {
    if (this.member.stage === "unused") {
      throw new Error(`tried to push '${event}' to '${this.topic}' before joining: push after channel.join()`);
    }
    const push = new Push(this, event, payload, timeout).start();
    this.member.join.outbox.add(push);
    return push;
  }

  /**
   * Sets this client's state in the topic's presence list on the standalone server. Other users see the state in the
   * meta's `phx_state` field. Throws if the state isn't JSON.
   *
   * The client sends the state once the channel has joined, and again after each rejoin or token renewal. It combines
   * rapid changes to stay below the server's rate limit, and the last state always arrives. If the server rejects the
   * state, the client logs a console warning.
   *
   * The client discards the state when the socket switches to another user.
   *
   * If several channels share a join, the state that was set last applies.
   * @param {(unknown extends T["state"] ? any : T["state"]) | null | undefined} state `null` clears the state.
   *   `undefined` withdraws only this channel's state, so that the previous channel's applies again.
   */
  setPresence(state) {
    const { id, join, stage } = this.member;
    if (stage !== "closed") join.presence.set(id, state);
  }

  /**
   * Runs the callback with the payload of each event that has this exact name.
   * @template {keyof Events<T> & string} E
   * @param {E} event
   * @param {(payload: Events<T>[E], ref?: string | null, joinRef?: string | null) => void} callback
   * @returns {number} A ref for `off`.
   */
  on(event, callback) {
    return this._callbacks.add(event, callback);
  }

  /**
   * Removes one or all of an event's callbacks.
   * @param {string} event
   * @param {number} [ref] The ref that `on` returned. If you omit it, all of the event's callbacks are removed.
   */
  off(event, ref) {
    this._callbacks.remove(event, ref);
    if (event === "phx_load") this._stopLoads(ref);
  }

  /**
   * Sets the handler that answers a question from the server, replacing any previous handler for `event`.
   *
   * The server receives the handler's result, which can be any JSON value or a promise for one. If the handler throws
   * or there is no handler, the server receives an error. Set the handler before you call `join`, because a question
   * can arrive immediately after the join reply.
   * @template {keyof Questions<T> & string} E
   * @param {E} event
   * @param {(payload: Questions<T>[E]["payload"]) => Questions<T>[E]["ok"] | PromiseLike<Questions<T>[E]["ok"]>} [handler]
   *   Omit this argument to remove the previous handler.
   */
  answer(event, handler) {
    this._answers.set(event, handler);
  }

  /**
   * Runs the callback whenever the page must load its data.
   *
   * The callback runs after the join's `ok` callbacks, and receives one of these reasons:
   *
   * - `"join"`: The channel has joined for the first time, and didn't resume from a saved position.
   * - `"gap"`: The channel has missed messages that the topic's history can't replay.
   * - `"rejoin"`: The channel has rejoined, and either the topic has no history or the channel has `history: false`.
   *
   * The callback doesn't run after a rejoin that recovers all missed messages. If a gap occurs and the topic has
   * neither an `onLoad` nor a `phx_history` callback, the client logs a console warning.
   *
   * If the callback returns a promise that rejects, the client logs the error and runs the callback again with the same
   * reason, after a growing delay of up to 30 seconds. It doesn't if the error has a 4xx status other than 408 or 429,
   * in `status`, `statusCode` or `response.status`. After `socket.disconnect()`, a retry waits for the next join.
   *
   * A newer load, `off` or the end of the channel cancels the retries, and aborts `signal` if the promise is pending.
   * Pass `signal` to `fetch`, so that an outdated response can't replace a newer one.
   * @param {(reason: LoadReason, signal: AbortSignal) => unknown} callback
   * @returns {number} A ref for `off("phx_load", ref)`.
   */
  onLoad(callback) {
    const load = new Load(this, callback);
    const ref = this._callbacks.add("phx_load", (reason) => load.start(reason));
    this._loads.set(ref, load);
    return ref;
  }

  /**
   * Runs the callback after you leave or the server closes the channel.
   *
   * If the server revokes the topic's tokens, the channel first reports the error `{reason: "revoked"}`, and rejoins with
   * fresh tokens. It closes with the same payload only if these don't allow the topic, or if its params function fails
   * with a 4xx status other than 408 or 429.
   * @param {(payload: any, ref?: string | null, joinRef?: string | null) => void} callback
   */
  onClose(callback) {
    return this._callbacks.add("phx_close", callback);
  }

  /**
   * Runs the callback when the channel or its connection fails.
   * @param {(reason: any) => void} callback Receives the server's payload, or `{source: "transport", reason}`. The
   *   reason is `heartbeat_timeout`, `connection_closed` or `connection_error`.
   */
  onError(callback) {
    return this._callbacks.add("phx_error", (reason) => callback(reason));
  }

  /**
   * Receives every message before the callbacks do, and returns the payload to pass to them. Override this method to
   * inspect or change payloads.
   * @param {string} _event
   * @param {any} payload
   * @param {string | null} _ref
   * @param {string | null} [_joinRef]
   * @returns {any}
   */
  onMessage(_event, payload, _ref, _joinRef) {
    return payload;
  }

  /**
   * Returns whether a message belongs to this channel and its latest join. Override this method to drop more messages.
   * @param {string} topic
   * @param {string} _event
   * @param {any} _payload
   * @param {string | null} [joinRef]
   */
  isMember(topic, _event, _payload, joinRef) {
    if (topic !== this.topic) return false;
    const isOutdated = joinRef && joinRef !== this.joinRef();
    if (isOutdated) this.socket.log("channel", "dropped", { join_ref: joinRef });
    return !isOutdated;
  }

  /**
   * Acts as if this event had come from the server.
   * @param {string} event
   * @param {any} [payload]
   * @param {any} [ref]
   * @param {string | null} [joinRef]
   * @returns {void}
   */
  trigger(event, payload, ref, joinRef) {
    if (event === "phx_error" || event === "phx_close") return this._handleEnd(event, payload, ref, joinRef);
    const seen = this._intercept(event, payload, ref, joinRef);
    if (event === "phx_reply") this.member.join.handleReply(ref, seen);
    if (event === "phx_ask" && seen?.id && this.isJoined() && this._takeQuestion(seen)) return;
    this._callbacks.call(event, seen, ref, joinRef || this.joinRef());
  }

  /** Returns whether the channel is closed. */
  isClosed() {
    return this.state === "closed";
  }

  /** Returns whether the channel is waiting for its join to complete. */
  isJoining() {
    return this.state === "joining";
  }

  /** Returns whether the channel is joined. */
  isJoined() {
    return this.state === "joined";
  }

  /** Returns whether the channel has failed and is waiting to rejoin. */
  isErrored() {
    return this.state === "errored";
  }

  /** Returns whether the channel is waiting for its leave to complete. */
  isLeaving() {
    return this.state === "leaving";
  }

  /** Returns whether the channel is joined and connected, so that a push would be sent immediately. */
  canPush() {
    return this.isJoined() && this.socket.isConnected();
  }

  /** Returns the ref of the latest join that was sent. The channel's messages carry it as their `join_ref`. */
  joinRef() {
    return this.member.join.ref;
  }

  /** Whether the channel has a callback for this event. @param {string} event @internal */
  listensTo(event) {
    return this._callbacks.has(event);
  }

  /** Whether the application sees the payload of this event. @param {string} event @internal */
  reads(event) {
    return this.listensTo(event) || this.onMessage !== Channel.prototype.onMessage;
  }

  /** Whether the channel has a handler for this question. @param {string} event @internal */
  answers(event) {
    return Boolean(this._answers.get(event));
  }

  /** Calls the callbacks of `onLoad`. @param {LoadReason} reason @internal */
  requestLoad(reason) {
    this._callbacks.call("phx_load", reason);
  }

  /** Runs the retries of `onLoad` that a disconnect has postponed. @internal */
  resumeLoads() {
    for (const load of this._loads.values()) load.resume();
  }

  /** @param {number} [ref] without it, all loads are stopped @internal */
  _stopLoads(ref) {
    for (const [key, load] of this._loads) {
      if (ref !== undefined && key !== ref) continue;
      this._loads.delete(key);
      load.stop();
    }
  }

  /**
   * Passes a message through `onMessage`.
   * @internal
   * @param {string} event
   * @param {any} payload
   * @param {any} ref
   * @param {string | null | undefined} joinRef
   */
  _intercept(event, payload, ref, joinRef) {
    const changed = this.onMessage(event, payload, ref, joinRef);
    if (payload && !changed) throw new Error("onMessage must return the payload");
    return changed;
  }

  /**
   * @internal
   * @param {"phx_error" | "phx_close"} event
   * @param {any} payload
   * @param {any} ref
   * @param {string | null | undefined} joinRef
   */
  _handleEnd(event, payload, ref, joinRef) {
    const { member } = this;
    const { join } = member;
    if (event === "phx_error" && this.isLeaving()) return join.finishLeave();
    // The state must change even if the application's `onMessage` throws, or a channel that has ended would stay joined.
    let seen = payload;
    callSafely(() => {
      seen = this._intercept(event, payload, ref, joinRef);
    });
    if (event === "phx_close") member.close();
    else if (member.stage !== "closed") join.handleError();
    if (event === "phx_close") this._stopLoads();
    this._callbacks.call(event, seen, ref, joinRef || this.joinRef());
    if (event === "phx_close") join.handleChannelClosed();
  }

  /**
   * @internal
   * @param {{id: number, event: string, payload: unknown}} question
   * @returns whether the question has a handler; the listeners of `phx_ask` must not get it then, or they would answer too
   */
  _takeQuestion({ id, event, payload }) {
    const { questions } = this.member.join;
    const handler = this._answers.get(event);
    if (handler) {
      questions.answer(this, id, () => handler(payload));
    } else if (!this.listensTo("phx_ask")) {
      // With a listener of `phx_ask`, this is no error: code that was written for npm `phoenix` pushes the answer itself.
      questions.answer(this, id, () => {
        throw new Error("no handler");
      });
    }
    return Boolean(handler);
  }
}
