// Long polling, for networks that block WebSockets: one request waits for messages from the server, another one sends
// messages to it. The class has the interface of a WebSocket.

import { decodeBase64, encodeBase64 } from "../base64.js";
import { callSafely } from "../callbacks.js";
import { Deadline } from "../deadline.js";
import { inNextTask } from "../page.js";
import { nonce, request } from "./request.js";
import { bytesOf } from "../serializer.js";
import { BEARER, CLOSED, CLOSING, CONNECTING, OPEN } from "./transport.js";

/** A server accepts this many messages, one per line, in the body of a POST, and ignores the rest. */
const MAX_BATCH_LINES = 100;
/** The length of a POST body, in characters, that even a slow link sends in time. A single message may be longer. */
const SAFE_BATCH_LENGTH = 128 * 1024;
/**
 * How long one POST should take. Each request costs a round trip, so on a fast link the body grows until it takes this
 * long, up to eight times `SAFE_BATCH_LENGTH`.
 */
const BATCH_MS = 5000;
/** The largest body that servers accept by default, in bytes. A larger message is still sent: the limit may be higher. */
const USUAL_BODY_LIMIT = 8_000_000;
/** The largest message that the standalone server accepts by default, in bytes. */
const STANDALONE_MESSAGE_LIMIT = 256 * 1024;
/**
 * The limit on a body that is sent with `keepalive`, in bytes. If the page is closed, browsers finish a request only if
 * it has at most 64 KiB, including its head.
 */
const MAX_KEPT_ALIVE = 60_000;
/**
 * The same limit while the connection is open. It is lower because all such requests of a page share the 64 KiB, and a
 * request that does not fit fails.
 */
const MAX_KEPT_ALIVE_WHILE_OPEN = 16_000;
/**
 * The extra timeout of a POST for each character of its body. It assumes three bytes per character, and 2,000 bytes per
 * second. The client must estimate, because a page cannot see how much of a body has reached the server.
 */
const MS_PER_CHARACTER = 1.5;
/** Wingbeat servers wait this long for a whole body. */
const MAX_UPLOAD_MS = 300_000;
/** Milliseconds before each retry of a poll, if the server can send lost messages again. */
const RETRY_DELAYS = [100, 500, 2000];
/** The query param with the number of messages received. Its prefix avoids a clash with the application's params. */
const CURSOR = "_wingbeat_cursor";
/** The query param that asks for binary messages as `{binary: base64}`, because text and plain base64 can look alike. */
const BINARY = "_wingbeat_binary";
/** The query param that asks the server to allow credentials. A preflight has no other sign that they will be sent. */
const CREDENTIALS = "_wingbeat_credentials";

/** @typedef {{text: string, alone: boolean}} Line one frame, and whether it needs a separate request */

/** @typedef {string | {binary: string}} Polled one message; Phoenix marks binary ones since 1.8.17 */

/**
 * @typedef {object} Received
 * @property {Polled} message
 * @property {string | undefined} marksBytes if not set, a string that begins like JSON is text, and any other is a
 *   binary frame in base64
 */

/**
 * @typedef {object} Answer the body of a response
 * @property {number} status 0 if there was no response
 * @property {string} [token] identifies the session
 * @property {Polled[]} [messages]
 * @property {number} [cursor] the number of messages in the session so far; Phoenix does not send it
 * @property {string} [binary] set if binary messages are marked, so that every string is a text message
 */

/** @type {Answer} */
const NO_ANSWER = { status: 0 };

/**
 * A transport that carries messages over ordinary HTTP requests, for networks that block WebSockets. To use it only
 * when needed, set the socket's `longPollFallbackMs` option. To always use it, pass it as `transport`.
 */
export class LongPoll {
  /** No heartbeats are needed, because a poll fails if the server is gone. */
  skipHeartbeat = true;
  readyState = CONNECTING;
  /** The number of characters that wait to be sent or are being sent. */
  bufferedAmount = 0;
  /** @type {"arraybuffer" | "blob"} binary messages are always an ArrayBuffer */
  binaryType = "arraybuffer";
  /** How many milliseconds the server may be silent. It answers a poll after ten seconds at the latest. */
  timeout = 20_000;
  /** Whether requests to another origin carry cookies. */
  withCredentials = false;
  /** @type {((event: any) => void) | null} */
  onopen = null;
  /** @type {((event: {data: string | ArrayBuffer}) => void) | null} */
  onmessage = null;
  /** @type {((cause: any) => void) | null} */
  onerror = null;
  /** @type {((closed: {code: number, reason: string, wasClean: boolean}) => void) | null} */
  onclose = null;
  /** @type {(() => void) | undefined} called when a part of the response to a poll arrives */
  onprogress;
  /** @type {((isFound: boolean) => void) | undefined} told whether a request has found its session @internal */
  onsession;

  /** @internal */ _address;
  /** The `Retry-After` of the latest response, in milliseconds; 0 or NaN without one. @internal */
  _retryAfterMs = 0;
  /** @type {Record<string, string>} @internal */
  _headers = {};
  /** @type {string | null} identifies the session, if there is one @internal */
  _token = null;
  /** Whether requests carry that token in a header. Whoever has it acts as the user, and proxies log URLs. @internal */
  _hidesToken = false;
  /**
   * @type {number | undefined} how many messages have been received; undefined if the server does not count them
   * @internal
   */
  _cursor = 0;
  /** Whether the server sends lost messages again. @internal */
  _repeats = false;
  /** The number of POSTs so far. @internal */
  _posts = 0;
  /** @type {Line[]} the frames that are not sent yet @internal */
  _lines = [];
  /** @type {Received[]} the messages that are not delivered yet @internal */
  _received = [];
  /** @type {Promise<void> | null} done when all lines are sent @internal */
  _flushing = null;
  /** @type {AbortController | undefined} aborts the current poll @internal */
  _waiting;
  /** @type {AbortController | undefined} aborts the current POST @internal */
  _posting;

  /**
   * @param {string} address of the WebSocket that this replaces
   * @param {string[]} [protocols] ignored, except for a token
   */
  constructor(address, protocols) {
    this._address = address.replace(/^ws/, "http").replace(/\/websocket(?=\?|$)/, "/longpoll");
    const bearer = protocols?.find((protocol) => protocol.startsWith(BEARER));
    if (bearer) {
      const token = bearer.slice(BEARER.length).replace(/-/g, "+").replace(/_/g, "/");
      this._headers["X-Phoenix-AuthToken"] = atob(token);
    }
    // Start later, because the caller has to set the event handlers first.
    inNextTask(() => this._poll());
  }

  /**
   * Sends a message. All messages from one task of the event loop are sent in one request.
   * @param {string | ArrayBuffer | ArrayBufferView} frame
   */
  send(frame) {
    if (this.readyState > OPEN) return;
    if (this.readyState < OPEN) throw new Error("still connecting");
    const bytes = bytesOf(frame);
    const text = bytes ? encodeBase64(bytes) : String(frame);
    // In a POST with several messages, the server reads a line as text only if it begins with `[`, and otherwise as
    // base64. So any other text must be the only message of its POST.
    const alone = !bytes && !text.startsWith("[");
    this.bufferedAmount += text.length;
    this._lines.push({ text, alone });
    if (this._lines.length === 1) inNextTask(() => this._flush());
  }

  /**
   * Sends the remaining messages, and closes. Polls go on until then, because a server takes no more messages while its
   * replies pile up. The server ends the session when there are no more polls.
   * @param {number} [code] 1005 stands for a Close without a code
   * @param {string} [reason]
   */
  close(code = 1005, reason = "") {
    if (this.readyState > OPEN) return;
    this.readyState = CLOSING;
    this._flush().then(() => this._end(code, reason, true));
  }

  /** @internal */
  async _poll() {
    let failures = 0;
    while (this.readyState < CLOSED) {
      const answer = await this._request();
      if (this.readyState === CLOSED) return;
      // Repeat a poll that got no response, if the server sends lost messages again and has not asked for a delay.
      const mayRetry = answer.status === 0 && this._repeats && !this._retryAfterMs;
      const delayMs = mayRetry ? RETRY_DELAYS[failures++] : undefined;
      if (delayMs !== undefined) {
        await new Promise((resolve) => setTimeout(resolve, delayMs));
      } else if (this.readyState === CLOSING && answer.status !== 200 && answer.status !== 204) {
        // While closing, a poll that fails ends only the polls. The POSTs may still succeed.
        return;
      } else {
        this._handleAnswer(answer);
      }
      if (answer.status !== 0) failures = 0;
    }
  }

  /** @param {Answer} answer to a poll @internal */
  _handleAnswer({ status, token, messages, cursor, binary }) {
    // Once a long-poll session is open, 403 means the same as 410: the session is gone. A server that does not know the
    // session treats the poll as a new connection, and its `connect` callback may refuse the session's token.
    if ((status === 410 || status === 403) && this._token !== null) return this._fail(410, 3410, "session_gone");
    if (status === 403) return this._fail(status, 1008, "forbidden");
    if (status !== 200 && status !== 204 && status !== 410) return this._fail(status);
    this._token = token ?? null;
    // In Phoenix's protocol, 410 in answer to the first poll means that a new session has opened.
    if (status === 410) {
      // Only a Wingbeat server sends a cursor, and older Phoenix servers read only the URL. A client without an auth token
      // keeps its requests free of headers that need a CORS preflight.
      this._hidesToken = cursor !== undefined && "X-Phoenix-AuthToken" in this._headers;
      this.readyState = OPEN;
      callSafely(() => this.onopen?.({}));
    } else {
      this._cursor = cursor;
      this._repeats = cursor !== undefined;
      this.onsession?.(true);
    }
    // Deliver each message in a separate task of the event loop, as a WebSocket does.
    for (const message of messages ?? []) {
      this._received.push({ message, marksBytes: binary });
      inNextTask(() => this._deliverNext());
    }
  }

  /** Takes the oldest message, because the tasks may run in another order if the page is hidden or shown. @internal */
  _deliverNext() {
    const { message, marksBytes } = /** @type {Received} */ (this._received.shift());
    const text = typeof message === "string" ? message : message.binary;
    const isText = text === message && (marksBytes || /^[[{]/.test(text));
    if (this.readyState === OPEN) this.onmessage?.({ data: isText ? text : bytesFrom(text) });
  }

  /** Sends all queued messages, one POST at a time, so that the server gets them in order. @internal */
  _flush() {
    this._flushing ??= this._post().finally(() => {
      this._flushing = null;
    });
    return this._flushing;
  }

  /** @internal */
  async _post() {
    let maxLength = 0;
    while (this._lines.length > 0) {
      const lines = this._takeBatch(Math.max(maxLength, SAFE_BATCH_LENGTH));
      const begun = Date.now();
      const body = lines.map(({ text }) => text).join("\n");
      const { status } = await this._request(body, lines[0]?.alone ? "application/json" : "application/x-ndjson");
      // `bufferedAmount` does not include the line breaks.
      this.bufferedAmount -= body.length + 1 - lines.length;
      // Size the next body so that it takes `BATCH_MS` at the speed of this one.
      maxLength = Math.min((body.length * BATCH_MS) / (Date.now() - begun + 1), 8 * SAFE_BATCH_LENGTH);
      if (status === 200) continue;
      this._lines = [];
      // Report a large body without a status as too big: a server that refuses such a body answers without JSON, or
      // closes the connection. If it accepts the body but not the message, it ends the session and answers 408.
      const bytes = new Blob([body]).size;
      const isTooBigMessage = status === 408 && lines.length === 1 && bytes > STANDALONE_MESSAGE_LIMIT;
      if (isTooBigMessage || (!status && bytes > USUAL_BODY_LIMIT)) this._fail(status, 1009, "message too big");
      else this._fail(status);
    }
  }

  /**
   * Takes as many messages from the queue as fit into one POST, at least one.
   * @internal
   * @param {number} maxLength in characters
   */
  _takeBatch(maxLength) {
    let length = 0;
    const end = this._lines.findIndex(({ text, alone }, at) => {
      length += text.length + 1;
      const needsOwnPost = alone || this._lines[0]?.alone;
      const isFull = at === MAX_BATCH_LINES || length > maxLength;
      return at > 0 && (needsOwnPost || isFull);
    });
    return this._lines.splice(0, end < 0 ? this._lines.length : end);
  }

  /**
   * @internal
   * @param {string} [body] messages for the server; without it, the request is a poll
   * @param {string} [contentType]
   * @returns {Promise<Answer>}
   */
  async _request(body, contentType) {
    const isPoll = body === undefined;
    const headers = { ...this._headers };
    if (this._hidesToken) headers["X-Phoenix-LongPoll-Token"] = String(this._token);
    const controller = new AbortController();
    if (isPoll) {
      this._waiting = controller;
      // An empty poll and the next one have the same URL, and a service worker may ignore the query. With this header, a
      // cache that obeys `Vary` tells all polls apart.
      headers.Accept = `application/json; poll=${nonce()}`;
    } else {
      this._posting = controller;
      // Number each POST in its `Accept` header, so that a Wingbeat server can recognize a POST that the browser or a
      // proxy has sent again.
      Object.assign(headers, { Accept: `application/json; post=${++this._posts}`, "Content-Type": contentType });
    }
    const deadline = new Deadline();
    const wait = (ms = 0) => deadline.start(this.timeout + ms, () => controller.abort());
    wait(isPoll ? 0 : Math.min(body.length * MS_PER_CHARACTER, MAX_UPLOAD_MS));
    // With `keepalive`, the browser finishes the request even if the user leaves the page. Firefox and WebKit cancel other
    // requests when a navigation begins, which is before the page learns of it.
    const maxKeptAlive = this.readyState === OPEN ? MAX_KEPT_ALIVE_WHILE_OPEN : MAX_KEPT_ALIVE;
    const keepalive = !isPoll && body.length < maxKeptAlive && new Blob([body]).size < maxKeptAlive;
    try {
      /** @type {import("./request.js").Init} */
      const init = { method: isPoll ? "GET" : "POST", headers, body, signal: controller.signal, keepalive };
      let address = this._addressOf(isPoll);
      if (this.withCredentials) {
        init.credentials = "include";
        address += `&${CREDENTIALS}=1`;
      }
      const handleProgress = (/** @type {any} */ retryAfter) => {
        wait();
        this._retryAfterMs = retryAfter * 1000;
        // Only a poll counts as a sign of life: a POST may succeed on a new TCP connection while the poll waits on a
        // dead one.
        if (isPoll && this.readyState <= OPEN) this.onprogress?.();
      };
      return (await request(address, init, handleProgress)) ?? NO_ANSWER;
    } catch {
      return NO_ANSWER;
    } finally {
      deadline.cancel();
    }
  }

  /**
   * Builds the address as text, because the `URL` of React Native lacks the methods for that.
   * @internal
   * @param {boolean} isPoll
   */
  _addressOf(isPoll) {
    // The request that opens a session has a random URL, or a service worker's cache could answer it with the session of
    // the page's former user. Wingbeat servers ignore a cursor that is no number, and hide it from the application.
    if (this._token === null) return withParam(this._address, `${CURSOR}=new-${nonce()}`);
    // The session's token replaces the application's own param `token`, if there is one.
    const address = this._address.replace(/([?&])token=[^&]*&?/, "$1");
    // A poll tells the server how many messages the client has received, so that the server sends only the later ones.
    const cursor = isPoll && this._cursor !== undefined ? `&${CURSOR}=${this._cursor}&${BINARY}=object` : "";
    // Without the token, the URLs of different sessions would look alike to a cache.
    const name = this._hidesToken ? `_wingbeat_nonce=${nonce()}` : `token=${encodeURIComponent(this._token)}`;
    return withParam(address, `${name}${cursor}`);
  }

  /**
   * @internal
   * @param {number} status from the server
   * @param {number} [code]
   * @param {string} [reason]
   */
  _fail(status, code = 1011, reason = "internal server error") {
    if (this.readyState > OPEN) return;
    this.readyState = CLOSING;
    // Drop the unsent messages, because the application is about to get an error for its connection.
    this._lines = [];
    this._posting?.abort();
    if (status === 410) this.onsession?.(false);
    callSafely(() => this.onerror?.(status));
    // Put the retry time into the reason, in the same form as a server that refuses a WebSocket with a Close.
    this._end(code, this._retryAfterMs ? `retry_after_ms=${this._retryAfterMs}; ${reason}` : reason, false);
  }

  /**
   * @internal
   * @param {number} code
   * @param {string} reason
   * @param {boolean} wasClean
   */
  _end(code, reason, wasClean) {
    this.readyState = CLOSED;
    this._waiting?.abort();
    callSafely(() => this.onclose?.({ code, reason, wasClean }));
  }
}

/** @param {string} address @param {string} pair */
function withParam(address, pair) {
  return `${address}${address.includes("?") ? "&" : "?"}${pair}`;
}

/**
 * Decodes a binary message from base64. Returns invalid base64 unchanged, so that the serializer reports the error.
 * @param {string} message
 */
function bytesFrom(message) {
  try {
    return decodeBase64(message).buffer;
  } catch {
    return message;
  }
}
