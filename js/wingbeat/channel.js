// The application's handle for a topic. The channels of one topic share a join, which `join/join.js` keeps up.

import { Callbacks, callSafely } from "./callbacks.js";
import { Member } from "./join/member.js";
import { callable } from "./params.js";
import { Push } from "./push.js";

/** @import { Given } from "./params.js" */
/** @typedef {"closed" | "joining" | "joined" | "errored" | "leaving"} State */
/** @typedef {import("./socket.js").Socket} Socket */

/**
 * The messages of a topic, for TypeScript. With this type, the channel's methods accept only the declared messages.
 * Without it, everything is `any`.
 * @typedef {object} Topic
 * @property {any} [join] `{payload, ok, error}`: the payload of the join, and the payload of each possible reply, by
 *   status
 * @property {any} [push] the same for each event of the client: `{say: {payload: {text: string}, ok: {id: number}}}`
 * @property {any} [on] the payload of each event from the server: `{said: {text: string}}`
 * @property {any} [ask] the payload and the answer of each question from the server:
 *   `{confirm: {payload: {text: string}, ok: boolean}}`
 * @property {any} [meta] the metas of the topic's presences
 * @property {any} [state] the presence state that a client sets with `setPresence`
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
 * @typedef {object} ChannelOptions
 * @property {boolean | History} [history] by default, a channel gets the messages that it has missed if the topic has a
 *   history; `false` opts out, and any other value is sent in the join's payload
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
 * A channel's request to its topic's history, if the server keeps one.
 * @typedef {object} History
 * @property {number} [last] how many of the latest messages come with the first join, and with a join after a gap;
 *   default: none
 * @property {string} [at] the newest position that the server has sent
 * @property {string} [self] the server's id for this client
 */

/**
 * The event that a channel gets after each join of a topic with a history, before the messages that it has missed. `gap` means
 * that it has missed more than the server keeps, so the application has to load its data again. `kept` is `false` if the
 * channel has a `history` option and the topic has no history.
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

/** @template {Topic} [T=any] */
export class Channel {
  /** Whether a join of the same topic with other params has closed this channel. */
  wasReplaced = false;
  /** @type {Member} the channel's part in the join of its topic @internal */
  member;
  /** @internal */ _callbacks = new Callbacks();
  /** @type {Map<string, ((payload: any) => unknown) | undefined>} the handlers of questions, by event @internal */
  _answers = new Map();

  /**
   * Applications call `socket.channel(topic, params)` instead of this constructor.
   * @param {string} topic
   * @param {Given<any>} params the payload of the join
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

  /** @returns {State} */
  get state() {
    return this.member.state;
  }

  set state(state) {
    this.member.join.state = state;
  }

  /**
   * The `history` option, and once the server has sent them, the channel's latest `at` and `self`.
   * @returns {History | boolean | undefined}
   */
  get history() {
    return this.member.cursor.history;
  }

  set history(history) {
    this.member.cursor.history = history;
  }

  /**
   * Joins the topic. Call this once per instance: from then on the channel rejoins by itself, also after a rejection,
   * until `leave`. The callbacks of the returned push run for the reply to each join.
   *
   * Channels with the same topic and params, apart from `token`, share one join. With other params, this channel replaces
   * the earlier ones.
   * @param {number} [timeout] milliseconds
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
   * Leaves the topic for good. From now on, only replies are delivered. The status is "ok" when the server has
   * confirmed the leave or the connection has ended, or at once if the server does not know the channel or other channels
   * still share its join. Pushes that wait for a running join are sent first.
   * @param {number} [timeout] milliseconds
   * @returns {Push}
   */
  leave(timeout = this.timeout) {
    return this.member.join.leave(this.member, timeout);
  }

  /**
   * Sends an event. Before the channel has joined, and while the connection is down, the event is buffered. If it
   * times out in the buffer, it is never sent. When a buffered event is sent, its timeout starts again. If the buffer
   * is full, the push gets "error" at once, with the reason `buffer_full`.
   * @template {keyof T["push"] & string} E
   * @param {E} event
   * @param {Rest<T["push"][E]["payload"]>} rest the payload, and how many milliseconds to wait for the reply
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
   * Sets this client's state in the topic's presence list, on the standalone server. Others see it as `phx_state` in the
   * meta. The client sends it once joined and after each rejoin, and combines quick changes. If channels share a join,
   * the state that was set last applies. Throws if the state is not JSON.
   * @param {(unknown extends T["state"] ? any : T["state"]) | null | undefined} state `null` clears the state, and
   *   `undefined` withdraws that of this channel
   */
  setPresence(state) {
    const { id, join, stage } = this.member;
    if (stage !== "closed") join.presence.set(id, state);
  }

  /**
   * @template {keyof Events<T> & string} E
   * @param {E} event
   * @param {(payload: Events<T>[E], ref?: string | null, joinRef?: string | null) => void} callback
   * @returns {number} the number that `off` takes to remove this callback
   */
  on(event, callback) {
    return this._callbacks.add(event, callback);
  }

  /**
   * @param {string} event
   * @param {number} [ref] as `on` returned it; without it, all callbacks of the event are removed
   */
  off(event, ref) {
    this._callbacks.remove(event, ref);
  }

  /**
   * Sets the handler for the server's question `event`, in place of an earlier one. The server gets what the handler
   * returns, which may be any JSON or a promise of it. If the handler throws, or there is none, the server gets an error.
   * Set the handler before `join`, because a question can follow the reply at once.
   * @template {keyof Questions<T> & string} E
   * @param {E} event
   * @param {(payload: Questions<T>[E]["payload"]) => Questions<T>[E]["ok"] | PromiseLike<Questions<T>[E]["ok"]>} [handler]
   *   without it, the earlier handler is removed
   */
  answer(event, handler) {
    this._answers.set(event, handler);
  }

  /**
   * Calls back whenever the page must load its data: after the first "join", after a "gap", and after a "rejoin" that
   * cannot recover missed messages, as in a topic without a history.
   * @param {(reason: "join" | "gap" | "rejoin") => void} callback
   * @returns {number} the number with which `off("phx_load", ref)` removes this callback
   */
  onLoad(callback) {
    return this._callbacks.add("phx_load", callback);
  }

  /**
   * @param {(payload: any, ref?: string | null, joinRef?: string | null) => void} callback called after `leave`, or
   *   when the server closes the channel
   */
  onClose(callback) {
    return this._callbacks.add("phx_close", callback);
  }

  /**
   * @param {(reason: any) => void} callback gets the payload from the server, or `{source: "transport", reason}` with
   *   one of "heartbeat_timeout", "connection_closed", "connection_error"
   */
  onError(callback) {
    return this._callbacks.add("phx_error", (reason) => callback(reason));
  }

  /**
   * You can replace this method. It gets every message before the callbacks, and returns the payload, changed or not.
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
   * Whether a message is for this channel and its latest join. You can replace this method to drop more messages.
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

  isClosed() {
    return this.state === "closed";
  }

  isJoining() {
    return this.state === "joining";
  }

  isJoined() {
    return this.state === "joined";
  }

  isErrored() {
    return this.state === "errored";
  }

  isLeaving() {
    return this.state === "leaving";
  }

  /** Whether the channel is joined and connected, so that a new push is sent at once and not buffered. */
  canPush() {
    return this.isJoined() && this.socket.isConnected();
  }

  /** The ref of the latest join that was sent. Every message that this channel sends carries it as `join_ref`. */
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

  /** Calls the callbacks of `onLoad`. @param {"join" | "gap" | "rejoin"} reason @internal */
  requestLoad(reason) {
    this._callbacks.call("phx_load", reason);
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
