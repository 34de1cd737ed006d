// The entry `wingbeat/stream`: a `fetch` whose streamed responses come through a topic, and so survive a reload.
//
// The backend returns 202 with `{topic}`, and a worker broadcasts the answer to that topic as numbered pieces. The
// topic's history has the pieces that were sent before the page joined.
//
// This file imports only types, so a page loads the client once.

/** @import { Channel, Socket } from "./wingbeat.js" */

/** @typedef {Error & {code: "silent" | "incomplete" | "failed" | "no_history" | "refused"}} StreamError */

/** Six times the interval of a sender's empty pieces. */
const SILENCE_MS = 60_000;
/** The longest delay of `setTimeout`. A timer with a longer one fires at once. */
const MAX_DELAY_MS = 2 ** 31 - 1;
/** How much of an answer may wait for a page that does not read it. */
const MAX_UNREAD_BYTES = 16 * 1024 * 1024;
/** More messages than any history keeps for one topic. */
const WHOLE_HISTORY = 2 ** 31 - 1;
/** The reasons of refused joins that describe the node or the connection, and not the client's permissions. */
const TEMPORARY_REASONS = ["not ready", "unavailable", "join timeout", "closed", "token_expired"];

/** @type {WeakMap<Socket, Map<string, Subscription>>} by topic; a page may call `resumableFetch` in each render */
const subscriptions = new WeakMap();

/**
 * Returns a `fetch` for an SDK that reads a streamed response. If the backend returns 202 with `{topic}`, the response
 * has the status 200, and its body is the text that the backend streams to that topic. The body is complete, or fails
 * with a `StreamError`. Every other response is returned unchanged.
 * @param {Socket} socket
 * @param {{fetch?: typeof globalThis.fetch, silenceMs?: number}} [options] `fetch` sends the request to the backend.
 *   `silenceMs` is how long the page waits for the next piece while it is connected; default 60,000.
 * @returns {(input: RequestInfo | URL, init?: RequestInit) => Promise<Response>}
 */
export function resumableFetch(socket, { fetch, silenceMs = SILENCE_MS } = {}) {
  if (typeof socket?.channel !== "function") throw new TypeError(`expected a Socket, got ${typeof socket}`);
  if (!(silenceMs > 0)) throw new RangeError(`expected a positive number as silenceMs, got ${silenceMs}`);

  return async (input, init) => {
    const response = await (fetch ?? globalThis.fetch)(input, init);
    const topic = await topicOf(response);
    const signal = init?.signal === undefined ? /** @type {Request} */ (input).signal : init.signal;
    if (signal?.aborted) throw signal.reason;
    if (!topic) return response;

    const answer = new Answer(Subscription.of(socket, topic), silenceMs, signal);
    const headers = new Headers(response.headers);
    headers.set("content-type", "text/event-stream");
    headers.delete("content-length");
    headers.delete("content-encoding");
    return new Response(answer.body, { headers });
  };
}

/** Returns the topic that a response names, and leaves its body unread. @param {Response} response */
async function topicOf(response) {
  const isStream = response.headers.get("content-type")?.startsWith("text/event-stream");
  if (response.status !== 202 || isStream) return undefined;
  const body = await response.clone().json().catch(() => undefined);
  return typeof body?.topic === "string" ? body.topic : undefined;
}

/** The channel of one topic. All answers from that topic share it, because a socket can join a topic only once. */
class Subscription {
  /** @type {Set<Answer>} */
  answers = new Set();
  /** @type {Channel | undefined} */
  channel;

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

  /**
   * Joins anew, so that the history gives this answer its start. Earlier answers drop the pieces that they have.
   * @param {Answer} answer
   */
  add(answer) {
    this.leave();
    for (const earlier of this.answers) earlier.stopWaiting();
    this.answers.add(answer);

    const channel = this.socket.channel(this.topic, {}, { history: { last: WHOLE_HISTORY } });
    this.channel = channel;
    /** @param {(answer: Answer, payload: any) => void} handle */
    const forEachAnswer = (handle) => (/** @type {unknown} */ payload) => {
      if (this.channel !== channel) return;
      for (const answer of this.answers) handle(answer, payload ?? {});
    };
    channel.on("piece", forEachAnswer((answer, piece) => answer.handlePiece(piece)));
    channel.on("phx_history", forEachAnswer((answer, history) => answer.handleHistory(history)));
    channel.onError(forEachAnswer((answer) => answer.stopWaiting()));
    channel.onClose(forEachAnswer((answer) => answer.fail("refused", "the channel was closed, for example by a kick")));
    channel
      .join()
      .receive("ok", forEachAnswer((answer) => answer.awaitPiece()))
      .receive("error", forEachAnswer((answer, refusal) => answer.handleRefusal(refusal)));
  }

  /** @param {Answer} answer */
  remove(answer) {
    if (!this.answers.delete(answer) || this.answers.size) return;
    subscriptions.get(this.socket)?.delete(this.topic);
    this.leave();
  }

  leave() {
    const { channel } = this;
    this.channel = undefined;
    channel?.leave();
  }
}

/** Turns the pieces of a topic into the body of one response. */
class Answer {
  /** The number of the piece that the body needs next. */
  next = 0;
  /** @type {ReturnType<typeof setTimeout> | undefined} runs only while the channel is joined */
  silence;
  encoder = new TextEncoder();
  abort = () => this.end(this.signal?.reason);

  /** @param {Subscription} subscription @param {number} silenceMs @param {AbortSignal | null | undefined} signal */
  constructor(subscription, silenceMs, signal) {
    this.subscription = subscription;
    this.silenceMs = silenceMs;
    this.signal = signal;
    /** @type {ReadableStream<Uint8Array>} */
    this.body = new ReadableStream(
      {
        start: (controller) => {
          this.controller = controller;
        },
        cancel: () => this.release(),
      },
      { highWaterMark: MAX_UNREAD_BYTES, size: (bytes) => bytes.length },
    );
    signal?.addEventListener("abort", this.abort);
    subscription.add(this);
  }

  /**
   * Takes only the next piece. After a hole, the answer fails at its last piece and no earlier: by then the backend has
   * stored the answer, so the page can load it.
   * @param {{n: number, text: string, end?: "ok" | "failed"}} piece `n` counts from 0, and only the last piece has `end`
   */
  handlePiece({ n, text, end }) {
    this.awaitPiece();
    const isNext = n === this.next && typeof text === "string";
    if (isNext && text) {
      if (Number(this.controller?.desiredSize) <= 0) {
        return this.fail("incomplete", `the page has left ${MAX_UNREAD_BYTES} bytes of the body unread`);
      }
      this.controller?.enqueue(this.encoder.encode(text));
    }
    if (isNext) this.next += 1;

    if (!end) return;
    if (end !== "ok") return this.fail("failed", "the worker has reported an error");
    if (!isNext) return this.fail("incomplete", `piece ${this.next} is missing: the history or the worker has dropped it`);
    this.release();
    this.controller?.close();
  }

  /** A gap needs no handling, because the numbers of the pieces show whether one is missing. @param {any} history */
  handleHistory({ kept }) {
    if (kept === false) this.fail("no_history", "the topic has no history: start the server with --history for it");
  }

  /** After a temporary refusal, the channel rejoins automatically. @param {any} refusal */
  handleRefusal({ reason, retry_after_ms }) {
    if (retry_after_ms >= 0 || TEMPORARY_REASONS.includes(reason)) return;
    this.fail("refused", `the server has refused the join: ${reason}`);
  }

  /** Restarts the time limit for the next piece. */
  awaitPiece() {
    this.stopWaiting();
    // The connection may have died unnoticed, or the page was frozen. Only a reply shows that the worker is silent.
    const confirm = () => {
      if (this.silence !== timer) return;
      const causes = "the worker has died or has not started, or the history has expired";
      this.fail("silent", `expected a piece within ${this.silenceMs} ms, got none: ${causes}`);
    };
    const timer = setTimeout(() => this.subscription.socket.ping(confirm), Math.min(this.silenceMs, MAX_DELAY_MS));
    this.silence = timer;
  }

  stopWaiting() {
    clearTimeout(this.silence);
    this.silence = undefined;
  }

  /** @param {StreamError["code"]} code @param {string} why */
  fail(code, why) {
    this.end(Object.assign(new Error(`cannot read the answer in "${this.subscription.topic}": ${why}`), { code }));
  }

  /** @param {unknown} error */
  end(error) {
    this.release();
    this.controller?.error(error);
  }

  release() {
    this.stopWaiting();
    this.signal?.removeEventListener("abort", this.abort);
    this.subscription.remove(this);
  }
}
