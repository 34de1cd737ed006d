// Cuts the text of a stream into numbered pieces. This file does no IO.

import { wrongType } from "./arguments.js";
import { utf8Length, utf8Prefix } from "./utf8.js";
import { classOf } from "../wingbeat/json.js";

/** The most text of one piece, in bytes of UTF-8. */
const MAX_PIECE_BYTES = 32 * 1024;

/** The most text that can wait to be sent, in bytes of UTF-8. */
export const MAX_BUFFER_BYTES = 16 * 1024 * 1024;

/** @typedef {{ n: number, text: string, end?: "ok" | "failed" }} Piece */

export class Pieces {
  /** Whether text was dropped. A page cannot use what follows a hole, so later pieces are empty. */
  hasHole = false;
  #next = 0;
  /** Whole characters that wait to be sent. */
  #text = "";
  #bytes = 0;
  /** The first half of a surrogate pair with which the last chunk ended. The decoder holds the same for bytes. */
  #half = "";
  /** @type {TextDecoder | undefined} created for the first bytes, because Jest's jsdom has no such class */
  #decoder;
  /** @type {Piece["end"]} */
  #end;

  /** Whether there is text or the end to send. */
  get hasNews() {
    return this.#text !== "" || this.#end !== undefined;
  }

  /** Whether the text that waits fills a piece. */
  get hasFullPiece() {
    return this.#bytes >= MAX_PIECE_BYTES;
  }

  /** Adds text, or bytes of UTF-8. Whatever is not valid Unicode becomes U+FFFD. @param {unknown} chunk */
  add(chunk) {
    const text = this.#half + this.#decode(chunk);
    this.#half = /[\ud800-\udbff]/.test(text.slice(-1)) ? text.slice(-1) : "";
    this.#append(text.slice(0, text.length - this.#half.length));
  }

  /** @param {"ok" | "failed"} end */
  finish(end) {
    this.#append(this.#half + this.#flush());
    this.#end = end;
  }

  /** Drops the text that waits and all later text, and skips a number, so that the page notices. */
  leaveHole() {
    this.hasHole = true;
    this.#next += 1;
    this.#text = "";
    this.#bytes = 0;
  }

  /** Returns the next piece, which may be empty. @returns {Piece} */
  take() {
    const { length, bytes } = utf8Prefix(this.#text, MAX_PIECE_BYTES);
    const piece = { n: this.#next, text: this.#text.slice(0, length) };
    this.#next += 1;
    this.#text = this.#text.slice(length);
    this.#bytes -= bytes;
    return this.#text === "" && this.#end ? { ...piece, end: this.#end } : piece;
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
    if (this.hasHole) return;
    this.#text += text.replace(/[\ud800-\udfff]/gu, "\ufffd");
    this.#bytes += utf8Length(text);
    if (this.#bytes > MAX_BUFFER_BYTES) this.leaveHole();
  }
}
