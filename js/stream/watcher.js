// Tells a page when to load a chat from its backend, and whether to resume an answer.

import { Loader } from "../wingbeat/loader.js";
import { AbsenceTimer } from "./absence.js";
import { Requests } from "./requests.js";
import { SILENCE_MS, SilenceTimer } from "./silence.js";
import { Subscription } from "./subscription.js";
import { checkToken } from "./token.js";

/** @import { Socket } from "../wingbeat.js" */
/** @import { StreamError } from "./error.js" */
/** @import { Subscriber } from "./subscription.js" */
/** @import { TopicToken } from "./token.js" */

/**
 * The state of a topic's latest answer.
 * @typedef {object} AnswerState
 * @property {string} answer The answer's ID.
 * @property {string} attempt The ID of the latest attempt, or `""` until a worker has started.
 * @property {"ok" | "stopped" | "failed" | null} end How the answer ended, or `null` while it's running.
 * @property {string | null} reason Why the answer stopped or failed. The reason is `"lost"` if the worker has gone
 *   silent.
 */

/** @typedef {(answer: AnswerState | null, signal: AbortSignal) => unknown} Callback */

/** A page may show nothing until the first call. The socket's fallback to long polling takes less time than this. */
const FIRST_ABSENCE_MS = 10_000;

/**
 * Reports the state of a topic's latest answer after joining, after a gap, and whenever the state changes.
 *
 * The callback receives an `AnswerState`, or `null` if the history has no answer. Use it to load the stored chat, and
 * to resume the answer if it's still running.
 *
 * - Calls wait while the socket's `resumableFetch` has a request in progress or is reading this topic. After a Stop,
 *   they wait until the worker has stored its text.
 * - `signal` aborts when a call is outdated, and the resulting error is ignored. Any other error is logged, and the
 *   call is repeated with a growing delay of up to 30 seconds, unless the error has a 4xx status other than 408 or 429.
 * - The call is also repeated, with the same delays, if a `GET` through `resumableFetch` fails or returns 204 while the
 *   answer is running.
 * - If the page can't reach Wingbeat, the callback receives `null`, so that the page still loads the stored chat. That
 *   happens 10 seconds after the start, when a body fails with `unreachable`, and after each minute without the topic.
 *   The time doesn't run while the page is hidden or offline, or after `socket.disconnect()`.
 * - If the topic has no history or the server rejects the join, the watcher logs an error to the console.
 * @param {Socket} socket
 * @param {string} topic
 * @param {Callback} callback
 * @param {{token?: TopicToken}} [options] `token` is a topic token, or a function that returns one. Pass it if the
 *   socket's token doesn't allow the topic, as in a shared chat.
 * @returns {() => void} A function that stops watching.
 */
export function watchAnswers(socket, topic, callback, { token } = {}) {
  const requests = Requests.of(socket);
  if (typeof topic !== "string" || !topic) throw new TypeError(`expected a topic name, got ${JSON.stringify(topic)}`);
  if (typeof callback !== "function") throw new TypeError(`expected a function as callback, got ${typeof callback}`);
  checkToken(token);
  const watcher = new Watcher(Subscription.of(socket, topic), requests, callback, token);
  return () => watcher.stop();
}

/** @implements {Subscriber} */
class Watcher {
  role = /** @type {const} */ ("watcher");
  /** @type {string | undefined} identifies the state that the page has; `undefined` if a report is due in any state */
  #reported;
  #isSilent = false;
  #isUnreachable = false;
  #subscription;
  #requests;
  #callback;
  #silence;
  #absence;
  #loader;

  /** @param {Subscription} subscription @param {Requests} requests @param {Callback} callback @param {TopicToken} token */
  constructor(subscription, requests, callback, token) {
    this.#subscription = subscription;
    this.#requests = requests;
    this.#callback = callback;
    this.#loader = new Loader(`the callback that watches "${subscription.topic}"`, () => {
      this.#reported = undefined;
      this.update();
    });
    this.#silence = new SilenceTimer(subscription.socket, SILENCE_MS, () => {
      this.#isSilent = true;
      this.update();
    });
    this.#absence = new AbsenceTimer(subscription, () => this.handleUnreachable());
    this.#absence.start(FIRST_ABSENCE_MS);
    requests.watchers.add(this);
    subscription.add(this, token);
  }

  stop() {
    this.#requests.watchers.delete(this);
    this.#subscription.remove(this);
    this.#silence.stop();
    this.#absence.stop();
    this.#loader.cancel();
  }

  /** The callback runs later, so that it cannot change the subscription while that handles a message. */
  update() {
    Promise.resolve().then(() => this.#reportIfDue());
  }

  handleJoin() {
    this.#isUnreachable = false;
    this.#absence.stop();
    this.#awaitPiece();
  }

  handleInterruption() {
    this.#silence.stop();
    this.#absence.start(SILENCE_MS);
  }

  /** This repeats, because the page can't learn in another way that an answer has been stored. */
  handleUnreachable() {
    this.#isUnreachable = true;
    this.#reported = undefined;
    this.#absence.stop();
    this.#absence.start(SILENCE_MS);
    this.update();
  }

  handleGap() {
    this.#reported = undefined;
  }

  handleLife() {
    this.#isSilent = false;
    this.#awaitPiece();
  }

  /** @param {StreamError} error */
  handleFailure(error) {
    console.error(`wingbeat: ${/** @type {Error} */ (error.cause).message}`, error);
    this.#isUnreachable = false;
    this.#absence.stop();
    this.update();
  }

  /** A chat that was loaded before the page asked would remove the new question from the page. */
  handleAsk() {
    if (!this.#loader.isRunning()) return;
    this.#loader.cancel();
    this.#reported = undefined;
  }

  /** The backend has failed, or its node lags. SDKs do not throw such an error, and the state may not change for minutes. */
  handleFailedResume() {
    const subscription = this.#subscription;
    const answer = subscription.transcript.current;
    const isRunning = answer && !answer.end && !this.#isSilent && !subscription.isForgotten;
    if (isRunning && !subscription.has("reader")) this.#loader.retryLater();
  }

  #awaitPiece() {
    const answer = this.#subscription.transcript.current;
    if (answer && !answer.attempt.hasEnded) this.#silence.restart();
    else this.#silence.stop();
  }

  #reportIfDue() {
    const subscription = this.#subscription;
    if (!this.#requests.watchers.has(this) || this.#requests.isPending || subscription.has("reader")) return;
    if (this.#isUnreachable && !subscription.isSocketStopped) return this.#report("unreachable", null);
    if (!subscription.hasCaughtUp) return;

    const answer = subscription.isForgotten ? undefined : subscription.transcript.current;
    const isStopping = answer?.end === "stopped" && answer.attempt.progress === "writing" && !this.#isSilent;
    if (isStopping && this.#reported !== undefined) return;

    /** @type {AnswerState | null} */
    let state = null;
    if (answer) state = { answer: answer.id, attempt: answer.attempt.id, end: answer.end, reason: answer.reason };
    if (state && !state.end && this.#isSilent) state = { ...state, end: "failed", reason: "lost" };
    // A worker stores its text before its last piece, so that piece calls for a report even if the state stays the same.
    this.#report(JSON.stringify([state, answer?.attempt.hasEnded]), state);
  }

  /** @param {string} key @param {AnswerState | null} state */
  #report(key, state) {
    if (key === this.#reported) return;
    this.#reported = key;
    // The resume of a running answer can still fail, so only an ended one resets the delay.
    this.#loader.run((signal) => this.#callback(state, signal), state?.end !== null);
  }
}
