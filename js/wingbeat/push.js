// One message of the client that expects a reply.

import { callSafely } from "./callbacks.js";
import { Deadline } from "./deadline.js";

/** @typedef {import("./channel.js").Channel} Channel */

/**
 * The response of an `"error"` that comes from the client instead of the server. The push was never sent.
 *
 * The `reason` is one of the following:
 *
 * - `buffer_full`: The push exceeds `maxBufferedPushes` or `maxBufferedBytes`.
 * - `cannot_encode`: The payload is neither JSON nor bytes. For example, it contains a `Blob`, `Map`, `Set` or promise,
 *   or a nested `ArrayBuffer`.
 * - `channel_closed`: The channel closed before the push was sent.
 * - `params_error`: The channel's `params` function threw an exception.
 * - `user_changed`: The push was made on behalf of the socket's previous user.
 * @typedef {object} ClientError
 * @property {"client"} source
 * @property {"buffer_full" | "cannot_encode" | "channel_closed" | "params_error" | "user_changed"} reason
 * @property {unknown} [error] The exception that was thrown, if any.
 */

/** @typedef {{status: string, response: any}} Answer */

/** The response of a "timeout" that comes early, because the reply can no longer come. */
const noReply = () => ({ source: "client", reason: "no_reply" });

/**
 * Whether an event is sent even if the connection's buffer is full. If a join, a leave or a `reauth` were rejected, client
 * and server would disagree about their state.
 * @internal
 * @param {string} event
 */
export function isControl(event) {
  return event.startsWith("phx_") || event === "reauth";
}

/**
 * A message to the server that expects a reply. A channel's `join`, `leave` and `push` methods each return one.
 *
 * ```js
 * try {
 *   const { id } = await channel.push("say", { text: "Hello" }).answer();
 * } catch ({ status, response }) {
 *   console.log(status, response.reason);
 * }
 * ```
 *
 * After the status `"timeout"`, the server may or may not have handled the push. If the channel or connection closes
 * after a push is sent but before its reply arrives, the push immediately fails with `"timeout"` and the reason
 * `no_reply`. If the channel fails with `phx_error`, the timeout is reported when the channel rejoins.
 *
 * If the client can't send a push, the status is `"error"` and the response is a `ClientError`.
 * @template [E=any] the event as its `Topic` declares it: the payload, and the possible responses by status
 */
export class Push {
  /** @type {string | null} The message's ID, or `null` until the message is sent. */
  ref = null;
  /** @type {Answer | null} The reply, or `null` until it arrives. */
  received = null;
  /** Identifies the push. Comparing pushes would fail if one is wrapped in a Proxy, as Vue does. @internal */
  id = Symbol();
  /** @type {number | undefined} for which of the socket's users the push was made @internal */
  user;
  /** @type {number | undefined} the close code of the connection, if it ended before the reply @internal */
  closeCode;
  /** @type {((answer: Answer) => void)[]} @internal */
  _hooks = [];
  /** @type {Set<(answer: Answer) => void> | undefined} settle the pending promises of `answer` @internal */
  _promises;
  /** @type {unknown[]} the statuses for which the application listens @internal */
  _handled = [];
  /** @internal */ _deadline = new Deadline();

  /**
   * Use a channel's `push`, `join` or `leave` method instead of this constructor.
   * @param {Channel} channel
   * @param {string} event
   * @param {any} payload
   * @param {number} timeout milliseconds
   */
  constructor(channel, event, payload, timeout) {
    this.channel = channel;
    this.event = event;
    this.payload = payload;
    /** How many milliseconds the push waits for its reply. */
    this.timeout = timeout;
  }

  /**
   * Runs the callback with the response if the push completes with the given status.
   *
   * The status can be `"ok"`, `"error"`, `"timeout"` or any other status that the server sends. If the reply has
   * already arrived, the callback runs immediately. For a join, the callback can run after every attempt.
   * @template {Exclude<keyof E, "payload"> | "ok" | "error" | "timeout"} S
   * @param {S} status
   * @param {(response: S extends keyof E ? E[S] : any) => void} callback
   */
  receive(status, callback) {
    this._handled.push(status);
    return this.whenAnswered((answer) => {
      if (answer.status === status) callback(answer.response);
    });
  }

  /**
   * Returns a promise that resolves to the `ok` response, or rejects with `{ status, response }` for any other status.
   * Always handle the rejection, because an unhandled one terminates Node.js.
   *
   * For a join, the promise also rejects with `"timeout"` if the channel closes first, or if the join times out while
   * the socket is disconnected. In the latter case, the channel keeps trying to join. In Node.js, waiting for this
   * timeout doesn't keep the process alive.
   * @returns {Promise<"ok" extends keyof E ? E["ok"] : any>}
   */
  answer() {
    this._handled.push("error", "timeout");
    return new Promise((resolve, reject) => {
      const deadline = new Deadline();
      const end = (/** @type {Answer} */ answer) => {
        deadline.cancel();
        this._promises?.delete(end);
        if (answer.status === "ok") resolve(answer.response);
        else reject(answer);
      };
      if (this.received) return end(this.received);
      this._promises ??= new Set();
      this._promises.add(end);
      if (this.event !== "phx_join") return;
      // The join's own timeout stops with each failed attempt to connect, as in phoenix.js.
      const { member } = this.channel;
      const wait = () => {
        deadline.start(this.timeout, () => (member.join.isDelayed() ? wait() : end({ status: "timeout", response: {} })));
        // A socket that tries to connect keeps Node running by itself. After `disconnect`, nothing should.
        deadline.unref();
      };
      if (member.stage === "closed") this.endPromises();
      else wait();
    });
  }

  /**
   * Sends the push again, even if it has already received a reply.
   *
   * Like a new push, it waits until the channel has joined. If the socket's user has changed since the push was made,
   * it fails with the reason `user_changed`. Even if this attempt fails, the server may have handled an earlier one.
   * @param {number} timeout How long to wait for the reply, in milliseconds.
   */
  resend(timeout) {
    this.restart(timeout);
    if (this.event.startsWith("phx_")) this.send();
    else this._outbox().add(this);
  }

  /** Sends the message through the socket with a new ref. */
  send() {
    this._outbox().send(this);
  }

  /**
   * Acts as if this reply had come from the server. This is useful in tests.
   * @param {string} status
   * @param {any} response
   */
  trigger(status, response) {
    this.settle(status, response);
  }

  // The methods below are called by the client itself.

  /** Ties the push to the present user, and starts its timeout. @internal */
  start() {
    this.user = this._outbox().user;
    this.restart(this.timeout);
    return this;
  }

  /** Whether the socket's user has changed since the push was made. @internal */
  isOfFormerUser() {
    return this.user !== this._outbox().user;
  }

  /** Whether the application listens for this status. @param {string} status @internal */
  handles(status) {
    return this._handled.includes(status);
  }

  /** Whether the application or the client waits for the reply. @internal */
  isAwaited() {
    return this._hooks.length > 0 || this._handled.length > 0;
  }

  /** Forgets the reply, so that the push can get another one. @internal */
  reset() {
    this.received = null;
  }

  /**
   * Calls back with every reply, whatever its status. If the reply is there already, calls back at once.
   * @internal
   * @param {(answer: Answer) => void} hook
   */
  whenAnswered(hook) {
    if (this.received) callSafely(hook, this.received);
    this._hooks.push(hook);
    return this;
  }

  /**
   * Makes the push an unsent one, and restarts its timeout.
   * @internal
   * @param {number} timeout milliseconds, counted from now, not from when the message is sent
   */
  restart(timeout) {
    this.cancel();
    this.received = null;
    this.ref = null;
    this.changeTimeout(timeout);
  }

  /** Replaces the timeout of a push that has no reply yet. @param {number} timeout milliseconds from now @internal */
  changeTimeout(timeout) {
    this.timeout = timeout;
    // If the page was paused and the timer fires late, `Deadline` waits a little longer for a reply. A buffered push
    // gets no such extra time, because it must not be sent after its timeout. A join gets the extra time even before it
    // is sent, because its connection may have opened during the pause.
    const expectsMessage = () => this.ref !== null || this.event === "phx_join";
    this._deadline.start(timeout, () => this.settle("timeout", {}), expectsMessage);
  }

  /** Cancels the timeout, and stops waiting for the reply. A reply that still arrives is ignored. @internal */
  cancel() {
    this._deadline.cancel();
    this._outbox().forget(this);
  }

  /**
   * Ends a sent push whose reply can no longer come. It is no error, because the server may have handled it.
   * @internal
   * @param {number} [closeCode]
   */
  giveUp(closeCode) {
    this.closeCode = closeCode;
    this.settle("timeout", noReply());
  }

  /** Settles the promises of `answer`, without the callbacks of `receive`. @internal @param {Answer} [answer] */
  endPromises(answer = { status: "timeout", response: noReply() }) {
    for (const end of this._promises ?? []) end(answer);
  }

  /**
   * Ends the push with an error from the client itself.
   * @internal
   * @param {ClientError["reason"]} reason
   * @param {{error?: unknown}} [more]
   */
  fail(reason, more) {
    this.settle("error", { source: "client", reason, ...more });
  }

  /**
   * @internal
   * @param {string} status
   * @param {any} response
   */
  settle(status, response) {
    if (this.received) return;
    this.cancel();
    const answer = { status, response };
    this.received = answer;
    this.endPromises(answer);
    for (const hook of this._hooks) callSafely(hook, answer);
    this._outbox().handleSettled();
  }

  /** @internal */
  _outbox() {
    return this.channel.member.join.outbox;
  }
}
