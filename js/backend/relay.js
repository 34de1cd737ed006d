// Relays an iterator to a topic. It reads and sends independently, so an outage of Wingbeat never stops the iterator,
// and an iterator that blocks never stops the keep-alive pieces.

import { text } from "./arguments.js";
import { Failure } from "./failure.js";
import { pause } from "./pause.js";
import { MAX_BUFFER_BYTES, Pieces } from "./pieces.js";
import * as requests from "./requests.js";

/** Text gathers for this long. */
const INTERVAL_MS = 100;

/** An empty piece after this long tells the page that the worker is alive. */
const KEEP_ALIVE_MS = 10_000;

/** The pause before a piece gets another call, to which `Retry-After` adds. */
const RETRY_MS = 500;

/** A longer `Retry-After` is shortened, because `setTimeout` fires at once if its delay is huge. */
const MAX_RETRY_AFTER_MS = 120_000;

/** A piece itself can cause these statuses; 403 is a firewall's. */
const REFUSALS = [400, 403, 413];

/**
 * Any other failure counts as an outage, because a lost piece ruins its answer, and some proxies return 404 or 500
 * while the server restarts.
 * @param {Failure} failure
 */
const isOutage = ({ status }) => status === undefined || !REFUSALS.includes(status);

/** @typedef {import("./pieces.js").Piece} Piece */

export class Relay {
  /** Whether the page may have got a piece. */
  maybeDone = false;
  /** Whether any attempt may have been written to a connection. */
  wasSent = false;
  #pieces = new Pieces();
  /** Aborted when the iterator has ended. */
  #reading = new AbortController();
  /** @type {Failure | undefined} why the server first refused a piece */
  #refusal;
  #topic;
  #sender;

  /** @param {unknown} topic @param {import("./sender.js").Sender} sender */
  constructor(topic, sender) {
    this.#topic = text("a topic", topic);
    this.#sender = sender;
  }

  /**
   * Returns when the iterator has ended and its text is sent. Throws the iterator's error, or else a `Failure`.
   * @param {AsyncIterable<unknown> | Iterable<unknown>} chunks
   */
  async run(chunks) {
    const [sent, read] = await Promise.allSettled([this.#sendAll(), this.#read(chunks)]);
    if (read.status === "rejected") throw read.reason;
    if (sent.status === "rejected") throw sent.reason;
    if (this.#refusal) throw this.#refusal;
    if (this.#pieces.hasHole) {
      const why = `expected at most ${MAX_BUFFER_BYTES} bytes waiting to be sent, found more, and dropped the rest`;
      throw new Failure(why, { code: "too_large" });
    }
  }

  /** @param {AsyncIterable<unknown> | Iterable<unknown>} chunks */
  async #read(chunks) {
    try {
      for await (const chunk of chunks) this.#pieces.add(chunk);
      this.#pieces.finish("ok");
    } catch (error) {
      const isStop = /** @type {Error | undefined} */ (error)?.name === "AbortError";
      this.#pieces.finish(isStop ? "ok" : "failed");
      if (!isStop) throw error;
    } finally {
      this.#reading.abort();
    }
  }

  async #sendAll() {
    let sentAt = Number.NEGATIVE_INFINITY;
    for (;;) {
      const now = performance.now();
      if (this.#pieces.hasNews || now - sentAt >= KEEP_ALIVE_MS) {
        sentAt = now;
        const piece = this.#pieces.take();
        await this.#deliver(piece);
        if (piece.end) return;
      }
      if (!this.#pieces.hasFullPiece) await pause(now + INTERVAL_MS - performance.now(), this.#reading.signal);
    }
  }

  /**
   * Repeats a piece while the iterator runs, and for one whole call afterwards. The page drops repeated numbers, so a
   * piece needs no idempotency key.
   * @param {Piece} piece
   */
  async #deliver(piece) {
    const request = requests.piece(this.#topic, piece);
    for (;;) {
      const isLastCall = this.#reading.signal.aborted;
      try {
        await this.#sender.sendPiece(request, isOutage, this);
        return;
      } catch (failure) {
        if (!(failure instanceof Failure) || (isOutage(failure) && isLastCall)) throw failure;
        if (!isOutage(failure)) {
          this.#refusal ??= failure;
          this.#pieces.leaveHole();
          return;
        }
        const pauseMs = RETRY_MS + Math.min(failure.retryAfterMs ?? 0, MAX_RETRY_AFTER_MS);
        await pause(pauseMs, this.#reading.signal);
      }
    }
  }
}
