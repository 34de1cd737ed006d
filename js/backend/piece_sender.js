// Sends the pieces of many answers in shared batches, one batch at a time. The page drops repeated numbers, so a batch
// needs no idempotency key.

import { backgroundDelayMs, Failure } from "./failure.js";
import { pause } from "./pause.js";
import { INTERVAL_MS } from "./pieces.js";
import { MAX_ITEMS } from "./requests.js";
import { utf8Length } from "./utf8.js";

const MAX_BATCH_BYTES = 256 * 1024;

/** Half of a server's default rate limit, so that other calls still get through. */
const MAX_PIECES_PER_MS = 5;

/** With many answers, the interval grows to keep to this rate. The rest is left for pieces that are sent at once. */
const TICK_PIECES_PER_MS = 4;

/** Urgent pieces gather for this long after a batch, so that many slow answers do not cost a request for each word. */
const GAP_MS = 5;

const FIRST_PAUSE_MS = 100;
const MAX_PAUSE_MS = 1000;

/**
 * One message can cause these statuses for its whole batch; 403 is a firewall's. Any other failure counts as an outage,
 * because a lost piece ruins its answer, and some proxies return 404 or 500 while the server restarts.
 */
const STATUSES_OF_ONE_MESSAGE = [400, 403, 413];

/**
 * An answer on its way to a topic.
 * @typedef {object} Stream
 * @property {string} prefix the JSON of each message up to its payload
 * @property {import("./pieces.js").Pieces} pieces
 * @property {boolean} maybeDone whether the page may have got a piece
 * @property {boolean} wasSent whether any attempt may have been written to a connection
 * @property {number} endedAt
 * @property {unknown} [error] why the sender has given up
 * @property {() => void} [release] lets a writer go on that is far ahead of the server
 * @property {() => void} [onRemoved]
 */
/**
 * It stays the same until it is sent or rejected, so repeating it is safe.
 * @typedef {{ stream: Stream, json: string, bytes: number, hasText: boolean, isLast: boolean }} Message
 */

/** Has timers only while there are streams. */
export class PieceSender {
  #sender;
  #timeoutMs;
  /** @type {Set<Stream>} */
  #streams = new Set();
  /** @type {Set<Stream>} they take turns, so none starves behind a large chunk or a rate limit */
  #due = new Set();
  /** @type {Message[]} */
  #unsent = [];
  /** @type {{ failure: Failure, beganAt: number, pauseMs: number } | undefined} no batch was taken since `beganAt` */
  #outage;
  #isSending = false;
  #readyAt = Number.NEGATIVE_INFINITY;
  /** When the pieces so far would have been sent at the highest rate. */
  #paidUntil = Number.NEGATIVE_INFINITY;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #ticker;
  /** Aborted when the last stream is gone. */
  #activity = new AbortController();

  /**
   * @param {import("./sender.js").Sender} sender
   * @param {number} timeoutMs
   * @param {boolean} isPaced false for the fake, which must not wait for timers
   */
  constructor(sender, timeoutMs, isPaced) {
    this.#sender = sender;
    this.#timeoutMs = timeoutMs;
    this.isPaced = isPaced;
  }

  /** @param {string} topic @param {import("./pieces.js").Pieces} pieces @returns {Stream} */
  open(topic, pieces) {
    const prefix = `{"topic":${JSON.stringify(topic)},"event":"piece","payload":`;
    const stream = { prefix, pieces, maybeDone: false, wasSent: false, endedAt: Number.POSITIVE_INFINITY };
    if (this.#streams.size === 0) {
      this.#activity = new AbortController();
      this.#ticker = setTimeout(() => this.#tick(), INTERVAL_MS);
    }
    this.#streams.add(stream);
    this.hurry(stream);
    return stream;
  }

  /**
   * Returns a promise if the writer has to wait. It never waits during an outage, so the model can finish.
   * @param {Stream} stream
   * @param {unknown} chunk
   * @returns {Promise<void> | undefined}
   */
  write(stream, chunk) {
    const { pieces } = stream;
    pieces.add(chunk, performance.now());
    if (pieces.isUrgent || !this.isPaced) this.hurry(stream);
    if (this.#outage || stream.error) pieces.limitBuffer();
    else if (pieces.isFarAhead) return new Promise((resolve) => Object.assign(stream, { release: resolve }));
    return undefined;
  }

  /**
   * Resolves when the last piece is sent or given up, with the reason if text was not delivered.
   * @param {Stream} stream
   * @param {import("./lifecycle.js").Ending} ending
   */
  async finish(stream, ending) {
    stream.pieces.finish(ending);
    stream.endedAt = performance.now();
    this.hurry(stream);
    if (this.#streams.has(stream)) await new Promise((resolve) => Object.assign(stream, { onRemoved: resolve }));
    return stream.error ?? stream.pieces.failure;
  }

  /** Sends the next piece without waiting for the interval. @param {Stream} stream */
  hurry(stream) {
    if (!this.#streams.has(stream)) return;
    this.#due.add(stream);
    if (!this.#isSending) this.#sendAll();
  }

  #tick() {
    const now = performance.now();
    const outage = this.#outage;
    this.#ticker = setTimeout(() => this.#tick(), Math.max(INTERVAL_MS, this.#streams.size / TICK_PIECES_PER_MS));
    for (const stream of this.#streams) {
      const isHopeless = outage && now >= Math.max(stream.endedAt, outage.beganAt) + this.#timeoutMs;
      if (isHopeless) this.#remove(stream, outage.failure);
      else if (stream.pieces.hasPiece(now)) this.hurry(stream);
    }
  }

  async #sendAll() {
    this.#isSending = true;
    // Chunks that are ready together share a piece.
    await this.#pause(1);
    while (this.#due.size > 0 || this.#unsent.length > 0) {
      await this.#pause(this.#readyAt - performance.now());
      const batch = this.#nextBatch();
      if (batch.length > 0) await this.#send(batch);
    }
    this.#isSending = false;
  }

  /** @param {number} ms */
  #pause(ms) {
    return pause(this.isPaced ? ms : 0, this.#activity.signal);
  }

  /** Counts the bytes of the JSON, in which escapes can make a piece six times as large as its text. */
  #nextBatch() {
    const now = performance.now();
    const unsent = this.#unsent.filter(({ stream }) => this.#streams.has(stream));
    this.#unsent = unsent;
    let bytes = batchBody([]).length;
    for (const message of unsent) bytes += message.bytes;
    for (const stream of this.#due) {
      if (bytes > MAX_BATCH_BYTES || unsent.length >= MAX_ITEMS) break;
      this.#due.delete(stream);
      if (!stream.pieces.hasPiece(now)) continue;
      const message = this.#cutMessage(stream, now);
      unsent.push(message);
      bytes += message.bytes;
    }
    if (bytes > MAX_BATCH_BYTES && unsent.length > 1) return unsent.slice(0, -1);
    if (this.#due.size === 0) this.#readyAt = now + GAP_MS;
    return unsent.slice();
  }

  /** @param {Stream} stream @param {number} now @returns {Message} */
  #cutMessage(stream, now) {
    const { pieces } = stream;
    const piece = pieces.take(now);
    if (pieces.isUrgent) this.#due.add(stream);
    if (!pieces.isFarAhead) stream.release?.();
    const json = `${stream.prefix}${JSON.stringify(piece)}}`;
    return { stream, json, bytes: utf8Length(json) + 1, hasText: piece.text !== "", isLast: piece.end !== undefined };
  }

  /** Returns false if the batch has to be repeated later. @param {Message[]} batch @returns {Promise<boolean>} */
  async #send(batch) {
    const beganAt = performance.now();
    // Unused time counts for up to one batch.
    const earliest = beganAt - MAX_ITEMS / MAX_PIECES_PER_MS;
    this.#paidUntil = Math.max(this.#paidUntil, earliest) + batch.length / MAX_PIECES_PER_MS;
    this.#readyAt = Math.max(this.#readyAt, this.#paidUntil);
    const { error, maybeDone, wasSent } = await this.#sender.sendPieces({ route: "batch", body: batchBody(batch) });
    for (const { stream } of batch) {
      stream.maybeDone ||= maybeDone;
      stream.wasSent ||= wasSent;
    }
    if (error !== undefined && !(error instanceof Failure)) {
      for (const { stream } of batch) this.#remove(stream, error);
      return false;
    }
    if (error && !STATUSES_OF_ONE_MESSAGE.includes(error.status ?? 0)) {
      this.#handleOutage(error, beganAt);
      return false;
    }
    this.#outage = undefined;
    if (error && batch.length > 1) {
      // The server has sent none of them. Halving finds the message at fault, so that it harms no other answer.
      const half = Math.floor(batch.length / 2);
      return (await this.#send(batch.slice(0, half))) && this.#send(batch.slice(half));
    }
    this.#settle(batch, error);
    return true;
  }

  /** @param {Failure} failure @param {number} beganAt */
  #handleOutage(failure, beganAt) {
    if (this.#streams.size === 0) return;
    const pauseMs = this.#outage ? Math.min(2 * this.#outage.pauseMs, MAX_PAUSE_MS) : FIRST_PAUSE_MS;
    this.#outage = { failure, beganAt: this.#outage?.beganAt ?? beganAt, pauseMs };
    const retryAt = performance.now() + pauseMs * (1 - Math.random() / 2) + backgroundDelayMs(failure);
    this.#readyAt = Math.max(this.#readyAt, retryAt);
    for (const stream of this.#streams) stream.release?.();
  }

  /** @param {Message[]} batch @param {Failure | undefined} rejection */
  #settle(batch, rejection) {
    this.#unsent.splice(0, batch.length);
    for (const { stream, hasText, isLast } of batch) {
      if (rejection) {
        stream.pieces.handleRejected(rejection);
        stream.release?.();
      }
      if (isLast && rejection && hasText) {
        stream.pieces.repeatEnding();
        this.hurry(stream);
      } else if (isLast) {
        this.#remove(stream);
      }
    }
  }

  /** @param {Stream} stream @param {unknown} [error] */
  #remove(stream, error) {
    if (!this.#streams.delete(stream)) return;
    this.#due.delete(stream);
    stream.error = error;
    stream.release?.();
    stream.onRemoved?.();
    if (this.#streams.size > 0) return;
    clearTimeout(this.#ticker);
    this.#activity.abort();
    this.#outage = undefined;
    this.#readyAt = Number.NEGATIVE_INFINITY;
  }
}

/** @param {Message[]} batch */
const batchBody = (batch) => `{"messages":[${batch.map(({ json }) => json).join()}]}`;
