// Sends a user's messages in order, and retries each one until the server confirms or rejects it.

import { reconnectDelay } from "./backoff.js";
import { callSafely } from "./callbacks.js";
import { Deadline } from "./deadline.js";
import { watchPage } from "./page.js";
import { Push } from "./push.js";
import { mistake, outcomeOf, outcomeOfError } from "./send_attempt.js";

/** @import { Outcome } from "./send_attempt.js" */

/** After this many crashes of the server, a message counts as rejected, so that it doesn't block the later ones forever. */
const MAX_CRASHES = 5;

/**
 * The message that is being sent, and its attempts so far.
 * @typedef {{id: string, tries: number, crashes: number, timeouts: number, push?: Push}} Sending
 */

/**
 * A message that the server has not confirmed.
 * @template [M=any]
 * @typedef {object} Unsent
 * @property {M & {id: string}} message
 * @property {"sending" | "retrying" | "rejected"} status
 * @property {any} [error] Why the last attempt failed. This is the response of a push, the `{status, body}` of an HTTP
 *   response, or the error from `fetch`.
 */

/**
 * The options of a `SendQueue`.
 * @template [M=any]
 * @typedef {object} SendQueueOptions
 * @property {(unsent: readonly Unsent<M>[]) => void} [onChange] Runs whenever `unsent` changes. If the constructor
 *   restores stored messages, it also runs shortly afterward.
 * @property {(message: M & {id: string}, reply: any) => void} [onSent] Runs when the server confirms a message, with
 *   the response of the push or the parsed body.
 * @property {string} [storageKey] Keeps unsent messages in `sessionStorage`, so that they survive a reload or a
 *   move to another page with the same key. Include the user's ID in the key, so that the tab's next user doesn't send
 *   them, and remove the item on logout.
 * @property {number} [timeout] How many milliseconds a message's first HTTP request may take before it's retried.
 *   Default: 10,000. A push has its own timeout. Either one doubles after each attempt that runs out of time.
 */

/**
 * Gives each message an ID, and retries it until the server confirms or rejects it.
 *
 * ```js
 * const queue = new SendQueue((message) => channel.push("say", message), { onChange: showUnsent });
 * queue.add({ text: "Hello" }); // sends {id, text}
 * ```
 *
 * The queue sends one message at a time, so messages stay in order. The server must reply to every attempt, and must
 * ignore an ID that it has already seen from the same user.
 * @template {object} [M=any]
 */
export class SendQueue {
  /** @type {readonly Unsent<M>[]} the unconfirmed messages, oldest first; each change creates a new array */
  unsent = [];
  /** @type {Sending | undefined} @internal */
  _current;
  /** @type {Push | undefined} the latest push since the queue was last idle; it tells whose messages these are @internal */
  _lastPush;
  /** Ends an HTTP request, or the delay before the next attempt. @internal */
  _deadline = new Deadline();
  /** @internal */ _isStopped = false;
  /** Whether the storage has got the latest list. @internal */
  _isStored = true;
  /** @type {(() => void) | undefined} @internal */
  _unwatch;
  /** @internal */ _send;
  /** @internal */ _options;

  /**
   * Creates a queue.
   * @param {(message: M & {id: string}, signal: AbortSignal) => Push | Promise<Response>} send Makes one attempt to
   *   send a message, and returns the result of `channel.push` or `fetch`. Pass `signal` to `fetch`.
   * @param {SendQueueOptions<M>} [options]
   */
  constructor(send, options = {}) {
    this._send = send;
    this._options = options;
    this.unsent = this._read() ?? [];
    if (options.storageKey) this._watchPage();
    // The page's callbacks may use the queue, so they must not run before the constructor has returned.
    if (this.unsent.length > 0) queueMicrotask(() => this._change(this.unsent));
  }

  /**
   * Queues a message, and returns it with its `id`.
   *
   * To retry a rejected message, add it again. Adding a message whose `id` is still being sent has no effect.
   * @param {M & {id?: string}} fields
   * @returns {M & {id: string}}
   */
  add(fields) {
    if (this._isStopped) throw new Error("tried to add a message to a SendQueue after stop()");
    const message = { ...fields, id: fields.id ?? randomId() };
    const known = this.unsent.find((unsent) => unsent.message.id === message.id);
    if (known && known.status !== "rejected") return known.message;
    this._change([...this._without(message.id), { message, status: "sending" }]);
    return message;
  }

  /**
   * Forgets a message, for example because its broadcast has arrived or the user has discarded it. An attempt that has
   * already started may still reach the server.
   * @param {string} id
   */
  remove(id) {
    const others = this._without(id);
    if (others.length === this.unsent.length) return;
    if (this._current?.id === id) this._abandon();
    this._change(others);
  }

  /**
   * Ends all retries and callbacks. Call this method on logout, or when the user leaves the topic.
   *
   * A stopped queue can't start again. Stored messages remain for the next queue with the same `storageKey`.
   */
  stop() {
    this._isStopped = true;
    this._unwatch?.();
    this._abandon();
  }

  /** The back/forward cache restores a page with its old queue, but the storage belongs to all pages of the tab. @internal */
  _watchPage() {
    let hasLeft = false;
    const leave = () => {
      hasLeft = true;
    };
    const see = () => {
      if (!hasLeft) return;
      hasLeft = false;
      this._restore();
    };
    this._unwatch = watchPage({ leave, see });
  }

  /** Continues with the stored messages, which another page may have sent, discarded or added. @internal */
  _restore() {
    const stored = this._read();
    if (!stored) return;
    // No other page has seen a list that didn't fit into the storage.
    const own = this._isStored ? [] : this.unsent;
    const added = stored.filter(({ message }) => !own.some((unsent) => unsent.message.id === message.id));
    this._abandon();
    this._change([...own, ...added]);
  }

  /** @internal @returns {Unsent<M>[] | undefined} */
  _read() {
    return this._useStorage((key) => [...JSON.parse(sessionStorage.getItem(key) ?? "[]")]);
  }

  /** @internal @param {string} id */
  _without(id) {
    return this.unsent.filter(({ message }) => message.id !== id);
  }

  /** @internal */
  _abandon() {
    const push = this._current?.push;
    this._current = undefined;
    this._deadline.cancel();
    // Take a push out of the channel's buffer, or it would be sent after the next join.
    if (push && !push.ref) push.giveUp();
  }

  /** @internal @param {readonly Unsent<M>[]} unsent */
  _change(unsent) {
    if (this._isStopped) return;
    this.unsent = unsent;
    this._isStored = false;
    this._useStorage((key) => {
      // Remove the old list first. If the new one is too large, the old one would bring back discarded messages.
      sessionStorage.removeItem(key);
      if (unsent.length > 0) sessionStorage.setItem(key, JSON.stringify(unsent));
      this._isStored = true;
    });
    if (this._options.onChange) callSafely(this._options.onChange, unsent);
    this._sendNext();
  }

  /**
   * @internal
   * @template T
   * @param {(key: string) => T} use
   */
  _useStorage(use) {
    try {
      if (this._options.storageKey) return use(this._options.storageKey);
    } catch (error) {
      console.warn("wingbeat: unsent messages won't survive a reload, because sessionStorage failed:", error);
    }
    return undefined;
  }

  /** @internal */
  _sendNext() {
    if (this._current || this._isStopped) return;
    const next = this.unsent.find(({ status }) => status !== "rejected");
    if (!next) {
      this._lastPush = undefined;
      return;
    }
    this._current = { id: next.message.id, tries: 0, crashes: 0, timeouts: 0 };
    this._attempt(this._current, next.message);
  }

  /** @internal @param {Sending} current @param {M & {id: string}} message */
  async _attempt(current, message) {
    const { kind, value, retryAfterMs, isOutOfTime } = await this._request(current, message);
    if (this._current !== current) return;
    this._deadline.cancel();
    if (kind === "sent") {
      // Let the page show the confirmed message before the pending one disappears.
      if (this._options.onSent) callSafely(this._options.onSent, message, value);
      return this.remove(message.id);
    }
    current.tries += 1;
    if (kind === "crashed") current.crashes += 1;
    if (isOutOfTime) current.timeouts += 1;
    const status = kind === "rejected" || current.crashes === MAX_CRASHES ? "rejected" : "retrying";
    if (status === "rejected") this._current = undefined;
    else {
      // A push that timed out has waited already, and the next one waits in the channel's buffer until the join.
      const tries = current.push?.received?.status === "timeout" ? current.crashes + 1 : current.tries;
      const delay = retryAfterMs ? retryAfterMs + reconnectDelay(1) : reconnectDelay(tries);
      this._deadline.start(delay, () => this._attempt(current, message), () => false);
    }
    this._change(this.unsent.map((unsent) => (unsent.message.id === message.id ? { message, status, error: value } : unsent)));
  }

  /**
   * @internal
   * @param {Sending} current
   * @param {M & {id: string}} message
   * @returns {Outcome | Promise<Outcome>}
   */
  _request(current, message) {
    if (this._lastPush?.isOfFormerUser()) return { kind: "rejected", value: { source: "client", reason: "user_changed" } };
    const controller = new AbortController();
    /** @type {Push | Promise<Response>} */
    let request;
    try {
      request = this._send(message, controller.signal);
    } catch (error) {
      return mistake(error);
    }
    // A large message on a slow link may need any amount of time, so the factor has no limit.
    const factor = 2 ** current.timeouts;
    if (request instanceof Push) {
      if (factor > 1 && !request.received) request.changeTimeout(request.timeout * factor);
      current.push = request;
      this._lastPush = request;
      return outcomeOf(request);
    }
    return new Promise((resolve) => {
      const fail = (/** @type {unknown} */ value) => resolve({ kind: "delayed", value });
      this._deadline.start((this._options.timeout ?? 10_000) * factor, () => {
        resolve({ kind: "delayed", value: new Error("the server did not answer in time"), isOutOfTime: true });
        controller.abort();
      });
      Promise.resolve(request).then(outcomeOf, outcomeOfError).then(resolve, fail);
    });
  }
}

/** An ID needs to be unique, but not secret. React Native has no `crypto`, and an `http://` page has no `randomUUID`. */
function randomId() {
  return Array.from({ length: 32 }, () => Math.floor(Math.random() * 16).toString(16)).join("");
}
