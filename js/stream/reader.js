// Turns one attempt of one answer into the body of a response.

import { AbsenceTimer } from "./absence.js";
import { Body } from "./body.js";
import { abortError, streamError } from "./error.js";
import { SILENCE_MS, SilenceTimer } from "./silence.js";

/** @import { StreamError } from "./error.js" */
/** @import { Subscriber, Subscription } from "./subscription.js" */
/** @import { Answer, Attempt } from "./transcript.js" */

/**
 * @typedef {object} ReaderOptions
 * @property {string | undefined} answer the ID in the ticket; without one, the reader takes the topic's current answer
 * @property {boolean} isResume whether the body begins with the answers that this one continues
 * @property {number} silenceMs
 * @property {import("./token.js").TopicToken | undefined} token
 * @property {AbortSignal | null | undefined} signal
 */

/** How much of an answer may wait for a page that does not read it. */
const MAX_UNREAD_BYTES = 16 * 1024 * 1024;

/** A worker that finds its answer missing from the history sends a piece within about two seconds. */
const FORGOTTEN_SILENCE_MS = 5000;

/** @implements {Subscriber} */
export class Reader {
  role = /** @type {const} */ ("reader");
  body = new Body(MAX_UNREAD_BYTES, () => this.#release());
  /** @type {Attempt | undefined} the attempt whose text the body has; until there is one, a retry does no harm */
  #attempt;
  /** How many of the attempt's texts the body has. */
  #written = 0;
  #lastLifeAt = Date.now();
  #subscription;
  #options;
  #silence;
  #absence;
  #hasJoined = false;
  #abort = () => {
    this.#release();
    this.body.abort(abortError(/** @type {AbortSignal} */ (this.#options.signal)));
  };

  /** @param {Subscription} subscription @param {ReaderOptions} options */
  constructor(subscription, options) {
    this.#subscription = subscription;
    this.#options = options;
    this.#silence = new SilenceTimer(subscription.socket, options.silenceMs, () => this.#failAsSilent());
    this.#absence = new AbsenceTimer(subscription, () => this.#failAsUnreachable());
    options.signal?.addEventListener("abort", this.#abort);
    subscription.add(this, options.token);
  }

  update() {
    const { transcript, hasCaughtUp } = this.#subscription;
    const answer = transcript.current;
    if (!answer || (!hasCaughtUp && !this.#attempt)) return;
    const wanted = this.#options.answer ?? answer.id;
    if (answer.id < wanted) return;
    if (answer.id > wanted || (this.#attempt && this.#attempt !== answer.attempt)) {
      return this.#fail("superseded", "a newer question or attempt has replaced it", "superseded");
    }

    if (!this.#attempt) this.#start(answer);
    const texts = this.#attempt?.texts.slice(this.#written - this.#attempt.dropped) ?? [];
    if (texts.length > 0) {
      if (this.body.isFull) return this.#fail("incomplete", `the page has left ${MAX_UNREAD_BYTES} bytes of the body unread`);
      this.body.write(texts.join(""));
      this.#written += texts.length;
    }
    if (answer.end) this.#finish(answer);
    else if (this.#hasExpired()) this.#failAsSilent();
  }

  handleJoin() {
    this.#hasJoined = true;
    this.#absence.stop();
    this.#awaitPiece();
  }

  handleInterruption() {
    const { silenceMs } = this.#options;
    this.#silence.stop();
    // A short limit for a dead worker must not end an answer that a rejoin would continue, such as after a deploy.
    this.#absence.start(this.#hasJoined ? Math.max(silenceMs, SILENCE_MS) : silenceMs);
  }

  /** A gap does not end the body, because the numbers of the pieces show whether one is missing. */
  handleGap() {
    if (this.#isForgotten()) this.#awaitPiece();
  }

  handleLife() {
    this.#lastLifeAt = Date.now();
    this.#awaitPiece();
  }

  /** @param {StreamError} error */
  handleFailure(error) {
    this.#release();
    this.body.fail(error);
  }

  /**
   * Starts only with the very first text. Otherwise the body stays empty, and the page keeps showing its stored message.
   * @param {Answer} answer
   */
  #start(answer) {
    const { attempt } = answer;
    if (attempt.dropped > 0 || (attempt.texts.length === 0 && attempt.progress !== "whole")) return;
    const before = this.#options.isResume ? this.#subscription.transcript.textBefore(answer) : "";
    if (before === undefined) return;
    this.#attempt = attempt;
    if (before) this.body.write(before);
  }

  /**
   * An answer with a hole fails only now, when the backend has stored it, so that the page can load it.
   * @param {Answer} answer
   */
  #finish({ end, reason, attempt }) {
    const suffix = reason ? `: ${reason}` : "";
    if (end === "stopped") return this.#fail("stopped", `it was stopped${suffix}`, reason);
    if (end === "failed") return this.#fail("failed", `the worker has reported an error${suffix}`, reason);
    if (attempt.progress !== "whole") {
      return this.#fail("incomplete", `piece ${attempt.next} is missing: the history or the worker has dropped it`);
    }
    if (!this.#attempt) return this.#fail("incomplete", "its start, or an answer that it continues, was dropped");
    this.#release();
    this.body.close();
  }

  /**
   * If the history has lost the answer while the page was away, the page has most likely missed the end. It need not
   * wait for long if a watcher loads the stored answer. That watcher also resumes the answer if it is still running.
   */
  #isForgotten() {
    const subscription = this.#subscription;
    const { current } = subscription.transcript;
    const isCurrent = (this.#options.answer ?? current?.id) === current?.id;
    return subscription.isForgotten && isCurrent && subscription.has("watcher");
  }

  #hasExpired() {
    const wasAway = Date.now() - this.#lastLifeAt > this.#options.silenceMs;
    return wasAway && this.#subscription.hasCaughtUp && this.#isForgotten();
  }

  #awaitPiece() {
    this.#silence.restart(this.#isForgotten() ? FORGOTTEN_SILENCE_MS : undefined);
  }

  #failAsSilent() {
    const causes = "the worker has died or has not started, or the history has expired";
    const why = this.#isForgotten()
      ? "the history has dropped it, and no further piece has arrived"
      : `expected a piece within ${this.#options.silenceMs} ms, got none: ${causes}`;
    this.#fail("silent", why, "lost");
  }

  #failAsUnreachable() {
    const causes = "Wingbeat is down, the socket's URL is wrong, or a firewall or a Content-Security-Policy blocks it";
    this.#fail("unreachable", `expected to join the topic, but the time is up: ${causes}`);
    this.#subscription.reportUnreachable();
  }

  /** @param {StreamError["code"]} code @param {string} why @param {string | null} [reason] */
  #fail(code, why, reason) {
    this.handleFailure(streamError(this.#subscription.topic, code, why, reason));
  }

  #release() {
    this.#silence.stop();
    this.#absence.stop();
    this.#options.signal?.removeEventListener("abort", this.#abort);
    this.#subscription.remove(this);
  }
}
