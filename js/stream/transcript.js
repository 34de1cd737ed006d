// The state and the text of a topic's current answer. The highest answer wins, and within it the highest attempt, in
// whatever order their pieces arrive. A complete answer is final. The server applies the same rule. This file does no IO.

import { startsAfresh } from "./piece.js";

/** @import { End, Piece } from "./piece.js" */

/** How much text a topic keeps for later readers, in UTF-16 code units. By default, a history keeps no more for a topic. */
const MAX_KEPT_LENGTH = 32 * 1024 * 1024;
/** How many earlier answers a topic keeps for an answer that continues them. */
const MAX_EARLIER_ANSWERS = 1000;

/** The text of one run of a worker, up to its first missing piece. */
export class Attempt {
  /** @type {string[]} the text of each piece, except the first `dropped` ones and empty ones */
  texts = [];
  dropped = 0;
  /** The number of the piece that the text needs next. */
  next = 0;
  /** @type {"waiting" | "writing" | "whole" | "incomplete"} the last two follow the worker's last piece */
  progress = "waiting";

  /** @param {string} id */
  constructor(id) {
    this.id = id;
  }

  get hasEnded() {
    return this.progress === "whole" || this.progress === "incomplete";
  }

  /** @param {Piece} write @returns {number} the length of the text that was added */
  add({ n, text, end }) {
    if (this.hasEnded) return 0;
    const isNext = n === this.next;
    if (!end) this.progress = "writing";
    else this.progress = isNext ? "whole" : "incomplete";
    if (!isNext) return 0;

    this.next += 1;
    if (!text) return 0;
    this.texts.push(text);
    return text.length;
  }

  dropText() {
    this.dropped += this.texts.length;
    this.texts = [];
  }
}

export class Answer {
  attempt = new Attempt("");
  /** @type {End | null} */
  end = null;
  /** @type {string | null} */
  reason = null;
  /** @type {string | undefined} the ID of the answer that this one continues */
  continues;

  /** @param {string} id */
  constructor(id) {
    this.id = id;
  }

  /** @param {Piece} stop */
  stop({ reason }) {
    if (this.end === "stopped") return;
    this.end = "stopped";
    this.reason = reason ?? null;
  }

  /** @param {Piece} piece an ask, or a write of the current attempt or a higher one @returns {number} as `Attempt.add` */
  add(piece) {
    if (piece.attempt > this.attempt.id) {
      this.attempt = new Attempt(piece.attempt);
      if (this.end !== "stopped") this.#setEnding(undefined);
    }
    if (!this.end) this.#setEnding(piece);
    this.continues ??= piece.continues;
    return piece.action === "write" ? this.attempt.add(piece) : 0;
  }

  /** @param {Piece | undefined} piece */
  #setEnding(piece) {
    this.end = piece?.end ?? null;
    this.reason = piece?.reason ?? null;
  }
}

export class Transcript {
  /** @type {Answer | undefined} */
  current;
  /** @type {Map<string, Answer>} the current answer and those that it may continue, by ID, the lowest first */
  #answers = new Map();
  /** At least the length of the text that `#answers` hold. */
  #keptLength = 0;

  /**
   * @param {Piece} piece
   * @returns {boolean} whether the piece shows that the current answer is alive. A Stop and a piece that loses do not.
   */
  add(piece) {
    if (!this.current || piece.answer > this.current.id) this.#begin(piece.answer);
    // An earlier answer still takes its pieces, because the ask that continues it can overtake its last one.
    const answer = this.#answers.get(piece.answer);
    if (!answer || answer.end === "ok") return false;
    if (piece.action === "stop") answer.stop(piece);
    if (piece.action === "stop" || piece.attempt < answer.attempt.id) return false;

    // Readers take the text after each piece, so those that have started lose nothing here.
    if (this.#keptLength > MAX_KEPT_LENGTH) this.#dropText();
    this.#keptLength += answer.add(piece);
    if (answer !== this.current) return false;

    if (startsAfresh(piece) && !answer.continues) this.#dropEarlierAnswers(answer);
    return true;
  }

  /**
   * Returns the text of the answers that `answer` continues, or `undefined` unless all of them are here, and complete.
   * @param {Answer} answer
   */
  textBefore(answer) {
    let text = "";
    let later = answer;
    while (later.continues) {
      const earlier = this.#answers.get(later.continues);
      if (!earlier || earlier.id >= later.id || earlier.end !== "ok") return undefined;
      if (earlier.attempt.progress !== "whole" || earlier.attempt.dropped > 0) return undefined;
      text = earlier.attempt.texts.join("") + text;
      later = earlier;
    }
    return text;
  }

  /** @param {string} id */
  #begin(id) {
    this.current = new Answer(id);
    this.#answers.set(id, this.current);
    const [lowest = ""] = this.#answers.keys();
    if (this.#answers.size > MAX_EARLIER_ANSWERS + 1) this.#answers.delete(lowest);
  }

  /** @param {Answer} current */
  #dropEarlierAnswers(current) {
    this.#answers = new Map([[current.id, current]]);
    this.#keptLength = current.attempt.texts.reduce((sum, text) => sum + text.length, 0);
  }

  #dropText() {
    for (const { attempt } of this.#answers.values()) attempt.dropText();
    this.#keptLength = 0;
  }
}
