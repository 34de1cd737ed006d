// Follows topics with server-sent events, and opens the stream again whenever it ends, is refused or falls silent.
//
// It reads with `fetch`. An `EventSource` shows no progress within an event, so a large message on a slow link would look
// like a dead stream, and would never arrive.

import { callSafely } from "./callbacks.js";
import { Deadline } from "./deadline.js";
import { watchPage } from "./page.js";
import { nonce } from "./connection/request.js";
import { TokenState } from "./token/token_state.js";

/** @typedef {{ topic: string, event: string, payload: any }} StreamEvent */

/** @typedef {string | null | undefined | Promise<string | null | undefined>} Token */

/** A stream without a byte for this many milliseconds is dead: it has missed two keep-alives of the server. */
const MAX_SILENCE_MS = 35_000;

/** The longest delay that a server can ask for, in milliseconds. A wrong value must not stop retries for days. */
const MAX_RETRY_MS = 3_600_000;

/** A token has its time of issue in whole seconds, so one from the second of a revocation would count as revoked. */
const REVOKED_FOR_MS = 1000;

/** How many streams follow a revocation, as long as the server finds that their new tokens are revoked too. */
const MAX_RETURNS = 4;

/**
 * Subscribes to topics with server-sent events, and keeps reconnecting until you call the returned function.
 *
 * ```js
 * const stop = follow("/socket/sse?topic=orders:7", token, ({ topic, event, payload }) => show(payload));
 * ```
 *
 * `follow` reconnects whenever the stream ends, is rejected, or delivers no data for 35 seconds. Before reconnecting,
 * it waits for the delay the server requested, or 1 to 5 seconds by default. Each request includes the last event ID,
 * so that the server can send missed messages, and a random parameter, so that no cache can serve it. When a token
 * expires, `follow` opens a new stream within 2.5 seconds.
 *
 * If the server kicks the client from one of several topics, or rejects one of them after a reconnect, the stream stays
 * open. `follow` doesn't resubscribe to that topic until the next time it opens a stream. If the client was kicked or
 * lacked a permission, `follow` fetches a fresh token for that stream. After a `phx_close` with the reason `revoked`, it
 * opens such a stream within 2 seconds, because the new token may still allow the topic.
 *
 * `follow` closes its connection when the user leaves the page, and resumes from the last event if they return with the
 * Back button.
 * @param {string} url The stream's URL, such as `/socket/sse?topic=orders:7`. In Node.js, it must be absolute.
 * @param {(() => Token) | ((skipCache?: boolean) => Token)} token Returns the token for each request's `Authorization`
 *   header. It receives `true` if it must skip its cache.
 * @param {(event: StreamEvent) => void} onEvent Runs for each event.
 * @param {{ onError?: (error: Error & { status?: number }) => void }} [options] `onError` runs whenever a stream ends
 *   or fails to open. If the server returned a status other than 200, it's in the error's `status` field. A 401 or 403
 *   appears there only once the server has rejected even a fresh token.
 * @returns {() => void} A function that closes the stream.
 */
export function follow(url, token, onEvent, { onError = () => {} } = {}) {
  const follower = new Follower(url, token, onEvent, onError);
  const unwatch = watchPage({ leave: () => follower.suspend(), see: () => follower.resume() });
  follower.open();
  return () => {
    unwatch?.();
    follower.hangUp();
  };
}

class Follower {
  /** Limits the silence during a request, and times the delay between two requests. */
  deadline = new Deadline();
  /** The latest request. It is aborted between two requests. */
  request = new AbortController();
  lastId = "";
  /** @type {Set<string>} the topics for which the page has got a `phx_history` */
  begun = new Set();
  retryMs = 0;
  _state = new TokenState();
  /** Times the replacement of an open stream that has lost a topic to a revocation. */
  returnDeadline = new Deadline();
  returnsLeft = 0;
  /** @type {"request" | "delay" | undefined} what the user has interrupted by leaving the page, until the page is back */
  suspended;

  /**
   * @param {string} url
   * @param {(skipCache?: boolean) => Token} token
   * @param {(event: StreamEvent) => void} onEvent
   * @param {(error: Error) => void} onError
   */
  constructor(url, token, onEvent, onError) {
    this.url = url;
    this.token = token;
    this.onEvent = onEvent;
    this.onError = onError;
  }

  open() {
    this.request = new AbortController();
    this.retryMs = 1000 + Math.random() * 4000;
    const { signal } = this.request;
    this.expectInput();
    this.read(signal).catch((error) => {
      if (!signal.aborted) this.fail(error);
    });
  }

  /** Reads one response, and always ends with an error. @param {AbortSignal} signal */
  async read(signal) {
    const { lastId, token } = this;
    const state = this._state;
    const query = new URLSearchParams(lastId ? { last_event_id: lastId } : {});
    const fresh = await (state.takeSkipCache() ? token(true) : token());
    if (!signal.aborted) state.handleFetched();
    // A service worker's cache ignores `no-store`, and cannot see a cookie. It could replay the former user's stream.
    query.set("_wingbeat_nonce", nonce());
    // A service worker may also ignore the query, but the response has `Vary: accept`.
    /** @type {Record<string, string>} */
    const headers = { Accept: `text/event-stream; nonce=${nonce()}` };
    // Proxies write the URL to their access logs, so the token must not be in it.
    if (fresh) headers.Authorization = `Bearer ${fresh}`;
    const response = await fetch(`${this.url}&${query}`, { headers, signal, cache: "no-store" });
    const { status, body } = response;
    if (status === 401 || status === 403) {
      const isTemporary = (await response.json().catch(() => null))?.retry_after_ms >= 0;
      const isFinal = state.handleRefusal(isTemporary ? "temporary" : "invalid");
      if (!isFinal) throw new Error("the server asks for a later token");
    }
    if (status !== 200 || !body) throw Object.assign(new Error(`expected the status 200, got ${status}`), { status });
    state.reset();
    const reader = body.getReader();
    const parse = blockParser();
    while (!signal.aborted) {
      this.expectInput();
      const { value } = await reader.read();
      if (!value) break;
      for (const block of parse(value)) if (!signal.aborted) this.handleBlock(block);
    }
    throw new Error("the server has ended the stream");
  }

  /** A block may have no data, or no id. @param {Record<string, string>} block */
  handleBlock({ data, event, id, retry }) {
    // A block with an event name concerns the stream itself, such as a keep-alive.
    const message = data && !event && JSON.parse(data);
    if (message) this.handleEvent(message);
    if (id) this.lastId = id;
    if (Number(retry) > 0) this.retryMs = Math.min(Number(retry), MAX_RETRY_MS);
  }

  /** @param {StreamEvent} message */
  handleEvent(message) {
    const { topic, event, payload } = message;
    if (event === "phx_close" && payload?.reason) this._state.expire();
    // The stream goes on without a refused topic, so no status shows that the cached token lacks a permission.
    if (event === "phx_reply" && payload?.response?.right) this._state.expire();
    const isRevoked = event === "phx_close" && payload?.reason === "revoked";
    if (isRevoked) this.returnsLeft = MAX_RETURNS;
    if (isRevoked || (event === "phx_reply" && payload?.response?.stale)) this.returnLater();
    if (event === "phx_history") {
      // The first event's id already has all positions, so after an early cut the server no longer reports `new`.
      const isNew = !this.begun.has(topic) && !/[?&]last_event_id=[^&]/.test(this.url);
      if (isNew && payload?.state === "recovered") payload.state = "new";
      this.begun.add(topic);
    }
    callSafely(this.onEvent, message);
  }

  /** The stream stays open during the wait, so that its other topics miss nothing meanwhile. */
  returnLater() {
    if (this.returnsLeft === 0) return;
    const delay = REVOKED_FOR_MS * (1 + Math.random());
    // The server ends a stream that has no other topic.
    this.retryMs = Math.max(this.retryMs, delay);
    this.returnDeadline.start(delay, () => {
      this.returnsLeft -= 1;
      this.hangUp();
      this.open();
    }, () => false);
  }

  expectInput() {
    const expire = () => this.fail(new Error(`expected input within ${MAX_SILENCE_MS} ms, got none`));
    this.deadline.start(MAX_SILENCE_MS, expire);
  }

  /** @param {Error} error */
  fail(error) {
    this.hangUp();
    this.openLater();
    callSafely(this.onError, error);
  }

  openLater() {
    this.deadline.start(this._state.limit(this.retryMs), () => this.open(), () => false);
  }

  hangUp() {
    this.request.abort();
    this.deadline.cancel();
    this.returnDeadline.cancel();
  }

  /** A page in the back/forward cache would keep its request, and so one of the browser's six connections to the host. */
  suspend() {
    this.suspended ??= this.request.signal.aborted ? "delay" : "request";
    if (this.suspended === "request") this._state.handleInterruption();
    this.hangUp();
  }

  /** A return to the page does not shorten a delay, because the server may have asked for it. */
  resume() {
    const { suspended } = this;
    this.suspended = undefined;
    if (suspended === "request") this.open();
    else if (suspended === "delay") this.openLater();
  }
}

/** Returns a function that takes the next bytes of a stream, and yields the fields of each block that they complete. */
function blockParser() {
  const decoder = new TextDecoder();
  let unfinished = "";
  /** @type {Record<string, string>} */
  let fields = {};
  return function* (/** @type {Uint8Array} */ bytes) {
    const lines = decoder.decode(bytes, { stream: true }).split("\n");
    lines[0] = unfinished + lines[0];
    unfinished = lines.pop() ?? "";
    for (const line of lines) {
      const [prefix = "", name] = /^(data|event|id|retry): ?/.exec(line) ?? [];
      if (name) fields[name] = line.slice(prefix.length);
      // An empty line ends the block.
      if (line) continue;
      yield fields;
      fields = {};
    }
  };
}
