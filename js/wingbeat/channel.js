// One joined topic of a socket: closed → joining → joined. After an error or a lost connection it is errored, and then
// joins again by itself.

import { Callbacks, callSafely } from "./callbacks.js";
import { sendable } from "./json.js";
import { callable, whenGiven } from "./params.js";
import { Push } from "./push.js";
import { Rights } from "./token/join_token.js";
import { Timer } from "./timer.js";

/** @import { Given } from "./params.js" */
/** @typedef {"closed" | "joining" | "joined" | "errored" | "leaving"} State */
/** @typedef {import("./serializer.js").Message} Message */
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

/** @typedef {{history?: true | History}} ChannelOptions */

/**
 * The arguments of `socket.channel` after the topic. `params` is required if the join's payload `P` has required
 * fields.
 * @template R, P
 * @typedef {0 extends 1 & R ? [params?: Given<P>, options?: ChannelOptions]
 *   : {} extends P ? [params?: Given<P>, options?: ChannelOptions]
 *   : [params: Given<P>, options?: ChannelOptions]} ChannelArguments
 */

/**
 * What a channel requests from its topic's history, if the server keeps one.
 * @typedef {object} History
 * @property {number} [last] how many of the latest messages come with the first join, and with a join after a gap;
 *   default: none
 * @property {string} [at] the newest position that the server has sent
 * @property {string} [self] the server's id for this client
 */

/**
 * The event that a channel with `history` gets after each join, before the messages that it has missed. `gap` means
 * that it has missed more than the server keeps, so the application has to load its data again. `kept` is `false` if the
 * topic has no history.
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
 * The payloads of all events of a topic. If the topic declares an event that the server itself sends, the topic's
 * declaration is used.
 * @template {Topic} T
 * @typedef {T["on"] & Omit<OwnEvents, keyof T["on"]>} Events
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
  /** @type {State} */
  state = "closed";
  /**
   * What the next join requests from the topic's history, if anything: `{last, at, self}`. `at` and `self` have the
   * latest values from the server.
   * @type {History | true | undefined}
   */
  history;
  /** Identifies the channel. Comparing channels would fail if one is wrapped in a Proxy, as Vue does. @internal */
  _id = Symbol();
  /** @internal */ _callbacks = new Callbacks();
  /** @type {Map<string, ((payload: any) => unknown) | undefined>} the handlers of questions, by event @internal */
  _answers = new Map();
  /** @type {Set<number>} the ids of this join's questions whose handler is running @internal */
  _questions = new Set();
  /** Whether a leave or a disconnect waits in `awaitAnswers`. @internal */
  _awaitsAnswers = false;
  /** @type {Map<string | null, Push>} pushes that were sent and have no reply yet, by ref @internal */
  _pending = new Map();
  /** @type {Push[]} pushes that wait until the channel has joined, possibly followed by a leave @internal */
  _buffer = [];
  /**
   * Whether a push was refused because the connection's buffer was full. Later pushes may depend on the refused one, so
   * they are refused too, until the channel joins again.
   * @internal
   */
  _isFull = false;
  /** @internal */ _joinedOnce = false;
  /** Counts the joins, so that asynchronous params that resolve late for an earlier join can be ignored. @internal */
  _joins = 0;
  /** Whether the console has got the warning for a failed join. @internal */
  _hasWarned = false;
  /** Whether this channel has made an older one of its topic leave. @internal */
  _hasReplaced = false;
  /** @internal */ _joinPush;
  /** @internal */ _rejoinTimer;
  /** @type {Rights} @internal */
  _rights = new Rights(this);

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
    const delayOf = (/** @type {number} */ tries) => {
      const { token, isFetched } = this._rights;
      // Add the token's pause only if the params come from a backend, which the pause protects.
      const pause = isFetched ? token.pauseLeft() * (1 + Math.random() / 4) : 0;
      return socket._token.limit(token.limit(socket.rejoinAfterMs(tries) + pause));
    };
    this._rejoinTimer = new Timer(() => {
      if (this.isJoined()) this._rights.renewAgain();
      else if (socket.isConnected()) this._rejoin();
    }, delayOf);
    /** @type {Push<T["join"]>} */
    this._joinPush = new Push(this, "phx_join", {}, this.timeout);
    this._joinPush.cancel();
    this._joinPush.whenAnswered(({ status, response }) => {
      if (status === "ok") return this._handleJoined();
      if (status === "error") this._retryLater(response?.retry_after_ms);
      if (status === "timeout") this._handleJoinTimeout();
      // A join can fail before `join` returns, and so before the application can add its callbacks.
      Promise.resolve().then(() => this._warnOfFailure(status, response));
    });
  }

  /**
   * Joins the topic. Call this once per instance: from then on the channel rejoins by itself, also after a refusal,
   * until `leave`. The callbacks of the returned push run for the reply to each join.
   * @param {number} [timeout] milliseconds
   */
  join(timeout = this.timeout) {
    if (this._joinedOnce) throw new Error("tried to join multiple times: a channel is joined once; make another");
    this._joinedOnce = true;
    this.timeout = timeout;
    this._rejoin();
    return this._joinPush;
  }

  /**
   * Leaves the topic for good. From now on, only replies are delivered. The status is "ok" when the server has
   * confirmed the leave or the connection has ended, or at once if the server does not know the channel.
   * Pushes that wait for a running join are sent first.
   * @param {number} [timeout] milliseconds
   */
  leave(timeout = this.timeout) {
    const isKnownToServer = this.socket.isConnected() && this.joinRef() !== null && (this.isJoined() || this.isJoining());
    const hasWaitingPushes = !this.isErrored() && this._buffer.length;
    this.awaitAnswers();
    this._rejoinTimer.reset();
    this._joinPush.cancel();
    if (!this._hasEnded()) this.state = "leaving";
    this._joinedOnce = true;
    const leave = new Push(this, "phx_leave", {}, timeout).whenAnswered(() => this._finishLeave());
    if (isKnownToServer || hasWaitingPushes) this._buffer.push(leave);
    else leave.settle("ok", {});
    // A server handles the messages of a topic in order, so buffered pushes need not wait for the reply to the join.
    if (isKnownToServer && !this._awaitsAnswers) this._flush();
    return leave;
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
    if (!this._joinedOnce) {
      throw new Error(`tried to push '${event}' to '${this.topic}' before joining: push after channel.join()`);
    }
    const push = new Push(this, event, payload, timeout);
    this.sendOrBuffer(push);
    return push;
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
    this._callbacks.remove((entry) => entry.event === event && (ref === undefined || entry.ref === ref));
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
    if (event === "phx_error" && this.isLeaving()) return this._finishLeave();
    const transform = () => {
      const changed = this.onMessage(event, payload, ref, joinRef);
      if (payload && !changed) throw new Error("onMessage must return the payload");
      payload = changed;
    };
    // For `phx_error` and `phx_close`, catch exceptions of the application's `onMessage`. Otherwise the state would not
    // change below, and a channel that has ended would stay joined.
    if (event === "phx_error" || event === "phx_close") callSafely(transform);
    else transform();
    const answered = event === "phx_reply" ? this._pending.get(ref) : undefined;
    if (answered?._id === this._joinPush._id) this._rights.handleJoinReply(payload ?? {});
    else answered?.settle(payload?.status, payload?.response);
    if (event === "phx_error") this._handleError();
    if (event === "phx_close") this._close();
    if (event === "phx_ask" && payload?.id && this.isJoined()) {
      const hasHandler = this._takeQuestion(payload);
      if (hasHandler) return;
    }
    this._callbacks.call(event, payload, ref, joinRef || this.joinRef());
    // Report a pending leave as successful: the channel has ended, and a closed channel gets no reply.
    if (event === "phx_close") for (const leave of this._pushes()) leave.settle("ok", {});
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
    return this._joinPush.ref;
  }

  // The methods below are called by the socket and by the pushes of this channel.

  /** @internal */
  handleOpen() {
    this._rejoinTimer.reset();
    if (!this.isErrored()) {
      this._sendJoin();
    } else if (this.socket._token.backoff && !this.socket._connector.login.hasToken) {
      // The server has probably accepted this connection only to refuse it again, so fetch no params yet.
      this._retryLater();
    } else {
      this._rejoin();
    }
  }

  /**
   * @internal
   * @param {{source: string, reason: string}} reason why the connection was lost, or why a push was refused
   */
  handleDown(reason) {
    if (!this.socket.isConnected()) {
      this._rejoinTimer.cancel();
      this._rights.token.handleInterruption();
    }
    if (!this.isClosed() && !this.isErrored()) this.trigger("phx_error", reason);
  }

  /**
   * Called when a push has got its reply, failed or timed out. If a push was refused because the buffer was full, the
   * channel joins again once all earlier pushes have ended.
   * @internal
   */
  handleReply() {
    if (this._isFull && this.canPush() && !this._pushes().length) {
      this._cancelJoin();
      this.handleDown({ source: "client", reason: "buffer_full" });
      this.handleOpen();
    }
    this.socket._disconnect();
  }

  /**
   * Whether pushes of the application may still wait for a running join. A disconnect would lose these pushes, because
   * the server drops a running join when the connection ends.
   * @internal
   */
  isWaiting() {
    return (this.isJoining() || this.isLeaving()) && this._pushes().some((push) => !push.event.startsWith("phx_"));
  }

  /**
   * Holds back a leave or a disconnect until the next task of the event loop, if the handler of a question is running.
   * The application may just have resolved the handler's promise, and that answer must be sent first.
   * @internal
   */
  awaitAnswers() {
    if (!this._questions.size || !this.canPush() || this._awaitsAnswers) return;
    this._awaitsAnswers = true;
    setTimeout(() => {
      this._awaitsAnswers = false;
      if (this.isLeaving() && this.socket.isConnected()) this._flush();
      // A newer channel of this topic has held back its join until now.
      for (const next of this.socket.channels) {
        if (next.topic === this.topic && !next.joinRef()) next._sendJoin();
      }
      this.socket._disconnect();
    }, 0);
  }

  /**
   * @internal
   * @param {Push<any>} push of the application; it fails if the user has changed, the channel has ended or its buffer is full
   */
  sendOrBuffer(push) {
    if (push._user !== this.socket._renewal.user) push.fail("user_changed");
    else if (this.canPush()) push.send();
    else if (this.isClosed() || this.isLeaving()) push.fail("channel_closed");
    else if (this._buffer.length < this.socket.maxBufferedPushes) this._buffer.push(push);
    else push.fail("buffer_full");
  }

  /** The application's pushes that were sent and have no reply yet. @internal */
  unanswered() {
    return [...this._pending.values()].filter(({ event }) => event !== "phx_join" && event !== "phx_leave");
  }

  /**
   * @internal
   * @param {Message} message
   */
  handleMessage({ join_ref, ref, topic, event, payload }) {
    if (!this.isMember(topic, event, payload, join_ref)) return;
    const isControl = event.startsWith("phx_");
    // A leaving channel still needs control messages, such as the reply to its leave.
    const isUnwanted = isControl ? this.isClosed() : this.isLeaving() || this._hasEnded();
    if (isUnwanted) return;

    // The ref of a broadcast is its position in the history of the topic.
    let place;
    if (event === "phx_history") place = payload;
    else if (!isControl && ref) place = { at: ref };
    if (place && this.history) {
      const isStored = this.follow(place);
      if (!isStored) return;
    }
    this.trigger(event, payload, ref, join_ref);
  }

  /**
   * Stores this client's position in the history, as the server has sent it. Ignores the position unless the channel is
   * joined, because the server sends the messages that arrive before the reply to a join again after that reply.
   * @internal
   * @param {History} place
   * @returns whether the position was stored
   */
  follow({ at, self = /** @type {History | undefined} */ (this.history)?.self }) {
    const follows = at && this.history && this.isJoined();
    if (follows) this.history = { .../** @type {History} */ (this.history), at, self };
    return follows;
  }

  /**
   * Stores the position from the reply to a heartbeat. That position applies only to topics with a history, so a
   * channel whose topic has none (`at` is "none") ignores it.
   * @internal
   * @param {History} place
   */
  followHeartbeat(place) {
    if (/** @type {History | undefined} */ (this.history)?.at !== "none") this.follow(place);
  }

  /**
   * @internal
   * @param {string} ref
   * @param {Push<any>} push
   */
  expect(ref, push) {
    this._pending.set(ref, push);
  }

  /**
   * @internal
   * @param {Push<any>} push a push that the channel stops tracking, because it has its reply or was cancelled
   */
  forget(push) {
    this._pending.delete(push.ref);
    this._buffer = this._buffer.filter((buffered) => buffered._id !== push._id);
  }

  /** All pushes without a reply. @internal */
  _pushes() {
    return [...this._pending.values(), ...this._buffer];
  }

  /** Sends the buffered pushes. @internal */
  _flush() {
    // Skip pushes that are already sent or ended: the callback of a push that fails may send or end later pushes.
    for (const push of this._buffer) {
      if (push.ref || push.received) continue;
      push.startTimeout(push.timeout);
      push.send();
    }
  }

  /**
   * @internal
   * @param {{id: number, event: string, payload: unknown}} question
   * @returns whether the question has a handler; the listeners of `phx_ask` must not get it then, or they would answer too
   */
  _takeQuestion({ id, event, payload }) {
    const { socket, topic } = this;
    const join_ref = this.joinRef();
    const handler = this._answers.get(event);
    const send = (/** @type {string} */ status, /** @type {unknown} */ response) => {
      // Drop the answer if the join to which the question belongs has ended.
      const isJoined = this.isJoined() || (this.isLeaving() && this._awaitsAnswers);
      if (!isJoined || !socket.isConnected() || join_ref !== this.joinRef()) return;
      this._questions.delete(id);
      socket.push({ join_ref, ref: socket.makeRef(), topic, event: "phx_answer", payload: { id, status, response } }, this);
    };
    const fail = (/** @type {any} */ error) => send("error", { reason: String(error?.message ?? error) });
    if (handler) {
      this._questions.add(id);
      whenGiven(() => handler(payload), (response) => send("ok", response), fail);
    } else if (!this._callbacks.of("phx_ask").length) {
      // With a listener of `phx_ask`, this is no error: code that was written for npm `phoenix` pushes the answer itself.
      fail("no handler");
    }
    return !!handler;
  }

  // The methods below join and rejoin the topic.

  /** @internal */
  _rejoin() {
    if (this.isLeaving()) return;
    this._rejoinTimer.cancel();
    this.socket.leaveOpenTopic(this);
    this.state = "joining";
    this._isFull = false;
    this._questions.clear();
    // From now on, the channel drops the replies that belong to its earlier join.
    const unanswered = this.unanswered();
    this._joinPush.startTimeout(this.timeout);
    this._sendJoin();
    for (const push of unanswered) push.giveUp();
  }

  /**
   * Sends the join if there is a connection; otherwise `handleOpen` sends it later. A join is never buffered, because
   * its payload could be outdated when the connection opens.
   * @internal
   */
  _sendJoin() {
    const join = ++this._joins;
    const isCurrent = () => join === this._joins && (this.isJoining() || this.isWaiting()) && this.socket.isConnected();
    // The join must not overtake the leave of the topic's previous channel. That channel calls this method again.
    const isBehind = this.socket.channels.some((other) => other.topic === this.topic && other._awaitsAnswers);
    if (!isCurrent() || isBehind) return;
    this._rights.round ??= this.socket._token.round;
    this._rights.isFetched = whenGiven(
      this.params,
      (payload) => {
        if (!isCurrent()) return;
        this._rights.token.handleFetched();
        // If a newer channel has joined the topic while this leaving channel waited for its params, send no join.
        // It would replace the join of the newer channel.
        const isRival = (/** @type {Channel} */ other) => other.topic === this.topic && other.joinRef() && !other.isLeaving();
        if (this.isLeaving() && this.socket.channels.some(isRival)) return this._finishLeave();
        this._joinPush.payload = this.history ? { ...sendable(payload), phx_history: { .../** @type {History} */ (this.history) } } : payload ?? {};
        this._joinPush.send();
        if (this.isLeaving()) {
          this._joinPush.cancel();
          this._flush();
        }
      },
      (error) => {
        if (!isCurrent()) return;
        this._rights.token.handleFailure();
        this._joinPush.fail("params_error", { error });
      },
      this._rights.token.takeSkipCache(),
    );
  }

  /** @internal */
  _handleJoined() {
    this.state = "joined";
    this._rejoinTimer.handleSuccess();
    this._flush();
  }

  /** @internal */
  _handleJoinTimeout() {
    // Send a leave, because the server may still accept the join that has timed out.
    this._cancelJoin();
    this._retryLater();
  }

  /** @param {string} status @param {unknown} response @internal */
  _warnOfFailure(status, response) {
    const { socket, topic } = this;
    // Without `connect()`, a join can only time out, so a callback for errors would never show that mistake.
    const isHandled = this._joinPush._handlesTimeout || (this._joinPush._handlesError && socket._connector._wanted);
    if (this._hasWarned || isHandled || !this.isErrored() || socket._connector.isStopped()) return;
    this._hasWarned = true;
    const hint = socket._connector._wanted ? `use join().receive("${status}", ..)` : "call socket.connect()";
    console.warn("wingbeat:", `the join of "${topic}" has ended with "${status}": ${hint}`, response);
  }

  /** Sends a leave for the join that was sent, and forgets its ref, so that its `phx_close` is ignored. @internal */
  _cancelJoin() {
    if (this.socket.isConnected() && this.joinRef() !== null) {
      const leave = new Push(this, "phx_leave", {}, this.timeout);
      leave.send();
      leave.cancel();
    }
    this._joinPush.ref = null;
  }

  /**
   * Joins again after a delay. Without a connection, joins as soon as there is one.
   * @internal
   * @param {unknown} [retryAfterMs] the delay that the server has asked for
   * @returns {void}
   */
  _retryLater(retryAfterMs) {
    if (this.isLeaving()) return this._finishLeave();
    this.state = "errored";
    if (this.socket.isConnected()) this._rejoinTimer.scheduleTimeout(retryAfterMs);
  }

  /** @internal */
  _handleError() {
    this._joinPush.cancel();
    // Forget the ref of a join that has no reply yet, so that later messages for that join are ignored.
    if (this.isJoining()) this._joinPush.ref = null;
    this._retryLater();
  }

  // The methods below close the channel.

  /** Whether the channel is closed for good. The state is also "closed" before the first join. @internal */
  _hasEnded() {
    return this._joinedOnce && this.isClosed();
  }

  /** @internal */
  _finishLeave() {
    if (!this.isClosed()) this.trigger("phx_close", "leave");
  }

  /** @internal */
  _close() {
    this.state = "closed";
    this._rejoinTimer.reset();
    this._joinPush.cancel();
    this._joinPush.endPromises();
    this.socket.remove(this);
    for (const push of this.unanswered()) push.giveUp();
    for (const push of this._pushes()) {
      if (push.event !== "phx_leave") push.fail("channel_closed");
    }
  }
}
