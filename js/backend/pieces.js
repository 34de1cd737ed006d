// Cuts the text of a stream into numbered pieces. This file does no IO.

import { wrongType } from "./arguments.js";
import { Failure } from "./failure.js";
import { utf8Length, utf8Prefix, wellFormed } from "./utf8.js";
import { classOf } from "../wingbeat/json.js";

/** The most text of one piece, in bytes of UTF-8. */
const MAX_PIECE_BYTES = 32 * 1024;

/** The most text that can wait during an outage, in bytes of UTF-8. */
export const MAX_BUFFER_BYTES = 16 * 1024 * 1024;

const FAR_AHEAD_BYTES = 4 * 1024 * 1024;

/** Steady text gathers for this long. A longer time between two chunks is a pause. */
export const INTERVAL_MS = 100;

/** After a pause, this many pieces do not wait, because an SDK's own events may come just before the first word. */
const QUICK_PIECES = 2;

/** An empty piece after this long tells the page that the worker is alive. */
const KEEP_ALIVE_MS = 10_000;

/** @typedef {import("./lifecycle.js").Ending} Ending */
/**
 * @typedef {{ answer: string, attempt: string, n: number, text: string, continues?: string, end?: Ending["end"],
 *   reason?: string }} Piece
 */

export class Pieces {
  /** @type {Failure | undefined} why text was lost; a page cannot use what follows a hole, so later pieces are empty */
  failure;
  /** @type {((text: string) => void) | undefined} gets all text in whole characters, even after a failure */
  onText;
  #answer = "";
  #attempt = "";
  /** @type {string | undefined} */
  #continues;
  #next = 0;
  /** Whole characters that wait to be sent. */
  #text = "";
  #bytes = 0;
  /** The first half of a surrogate pair with which the last chunk ended. The decoder holds the same for bytes. */
  #half = "";
  /** @type {TextDecoder | undefined} created for the first bytes, because Jest's jsdom has no such class */
  #decoder;
  /** @type {Ending | undefined} */
  #ending;
  #isOver = false;
  #keepAliveAt = Number.NEGATIVE_INFINITY;
  #lastChunkAt = Number.NEGATIVE_INFINITY;
  #quickPieces = 0;

  /** Whether the next piece gains nothing by waiting: it follows a pause, is full, or leads to the end. */
  get isUrgent() {
    if (this.#ending) return !this.#isOver;
    return this.#bytes >= MAX_PIECE_BYTES || (this.#bytes > 0 && this.#quickPieces > 0);
  }

  get isFarAhead() {
    return this.#bytes > FAR_AHEAD_BYTES;
  }

  /** Until this call, text only gathers. @param {string} answer @param {string} attempt @param {string} [continues] */
  start(answer, attempt, continues) {
    this.#answer = answer;
    this.#attempt = attempt;
    this.#continues = continues;
  }

  /**
   * Adds text, or bytes of UTF-8. Whatever is not valid Unicode becomes U+FFFD.
   * @param {unknown} chunk
   * @param {number} now
   */
  add(chunk, now) {
    const text = this.#half + this.#decode(chunk);
    if (text === "") return;
    if (now - this.#lastChunkAt >= INTERVAL_MS) this.#quickPieces = QUICK_PIECES;
    this.#lastChunkAt = now;
    const last = text.charCodeAt(text.length - 1);
    this.#half = last >= 0xd800 && last <= 0xdbff ? text.slice(-1) : "";
    this.#append(text.slice(0, text.length - this.#half.length));
  }

  /** Drops too much text, and skips a number, so that the page notices. */
  limitBuffer() {
    if (this.#bytes <= MAX_BUFFER_BYTES) return;
    const why = `expected at most ${MAX_BUFFER_BYTES} bytes waiting to be sent, found more, and dropped the rest`;
    this.handleRejected(new Failure(why, { code: "too_large" }));
    this.#next += 1;
  }

  /** @param {Ending} ending */
  finish(ending) {
    this.#append(this.#half + this.#flush());
    this.#ending = ending;
  }

  /** @param {number} now */
  hasPiece(now) {
    if (!this.#attempt || this.#isOver) return false;
    return this.#bytes > 0 || this.#ending !== undefined || now >= this.#keepAliveAt;
  }

  /** Returns the next piece, which may be empty. @param {number} now */
  take(now) {
    const isAll = this.#bytes <= MAX_PIECE_BYTES;
    const size = isAll ? { length: this.#text.length, bytes: this.#bytes } : utf8Prefix(this.#text, MAX_PIECE_BYTES);
    const text = this.#text.slice(0, size.length);
    /** @type {Piece} */
    const piece = { answer: this.#answer, attempt: this.#attempt, n: this.#next, text };
    if (this.#continues && this.#next === 0) piece.continues = this.#continues;
    this.#next += 1;
    this.#text = this.#text.slice(size.length);
    this.#bytes -= size.bytes;
    this.#keepAliveAt = now + KEEP_ALIVE_MS;
    if (text !== "" && this.#quickPieces > 0) this.#quickPieces -= 1;
    if (isAll && this.#ending) {
      this.#isOver = true;
      piece.end = this.#ending.end;
      if (this.#ending.reason !== null) piece.reason = this.#ending.reason;
    }
    return piece;
  }

  /** Drops the text that waits and all later text. @param {Failure} failure */
  handleRejected(failure) {
    this.failure ??= failure;
    this.#text = "";
    this.#bytes = 0;
  }

  /** Adds another last piece, because the server has rejected the first one for its text. */
  repeatEnding() {
    this.#isOver = false;
  }

  hurryKeepAlive() {
    this.#keepAliveAt = Number.NEGATIVE_INFINITY;
  }

  /** @param {unknown} chunk */
  #decode(chunk) {
    if (typeof chunk === "string") return chunk === "" ? "" : this.#flush() + chunk;
    if (classOf(chunk) === "String") return this.#flush() + chunk;
    if (classOf(chunk) !== "Uint8Array") throw wrongType("each chunk as a string or a Uint8Array", chunk);
    this.#decoder ??= new TextDecoder("utf-8", { ignoreBOM: true });
    return this.#decoder.decode(/** @type {Uint8Array} */ (chunk), { stream: true });
  }

  /** Returns U+FFFD if the last bytes ended within a character. */
  #flush() {
    return this.#decoder?.decode() ?? "";
  }

  /** @param {string} text */
  #append(text) {
    if (this.#ending || text === "") return;
    this.onText?.(text);
    if (this.failure) return;
    const bytes = utf8Length(text);
    this.#text += bytes === text.length ? text : wellFormed(text);
    this.#bytes += bytes;
  }
}
