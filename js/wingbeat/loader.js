// Runs an application's function that loads data, and has it run again if it fails. `onLoad` and `watchAnswers` use this.

import { isTemporaryStatus, statusOf } from "./status.js";

const FIRST_RETRY_MS = 1000;
const MAX_RETRY_MS = 30_000;

/** @internal */
export class Loader {
  /** @type {AbortController | undefined} that of the call that is running */
  _call;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  _timer;
  _failures = 0;

  /** @param {string} name of the function, for the log @param {() => void} retry called when the next attempt is due */
  constructor(name, retry) {
    this._name = name;
    this._retry = retry;
  }

  isRunning() {
    return this._call !== undefined;
  }

  /**
   * Replaces the running call or the pending retry with a new call.
   * @param {(signal: AbortSignal) => unknown} load
   * @param {boolean} [resetsDelay] whether a success makes the delays start over
   */
  async run(load, resetsDelay = true) {
    this.cancel();
    const call = new AbortController();
    this._call = call;
    try {
      await load(call.signal);
      if (!call.signal.aborted && resetsDelay) this._failures = 0;
    } catch (error) {
      if (!call.signal.aborted) this._handleError(error);
    }
    if (!call.signal.aborted) this._call = undefined;
  }

  retryLater() {
    clearTimeout(this._timer);
    // Jitter keeps the pages of a backend that was down from all returning at the same moment.
    const delay = Math.min(FIRST_RETRY_MS * 2 ** this._failures, MAX_RETRY_MS) * (1 - Math.random() / 2);
    this._failures += 1;
    this._timer = setTimeout(() => this._retry(), delay);
  }

  cancel() {
    const call = this._call;
    this._call = undefined;
    clearTimeout(this._timer);
    call?.abort();
  }

  /** @param {unknown} error */
  _handleError(error) {
    const status = statusOf(error) ?? 0;
    const isFinal = status >= 400 && !isTemporaryStatus(status);
    console.error("wingbeat:", `${this._name} has failed, and ${isFinal ? "won't be retried" : "will run again"}`, error);
    if (!isFinal) this.retryLater();
  }
}
