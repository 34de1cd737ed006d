// A timer for retries, which counts them. Used to reconnect and to rejoin.

/** After a connection or a join that lasted this many milliseconds, the count of retries starts again. */
const MIN_HEALTHY_MS = 5000;

/** The longest retry delay that a server can ask for, in milliseconds. A wrong value must not stop retries for days. */
const MAX_RETRY_AFTER_MS = 3_600_000;

export class Timer {
  /** @internal */ _callback;
  /** @internal */ _delayOf;
  /** @internal */ _tries = 0;
  /** When the latest retry succeeded, by `Date.now`. @internal */
  _succeededAt = Infinity;
  /** The end of the retry delay that the server has asked for, by `Date.now`. @internal */
  _retryAt = 0;
  /** @type {ReturnType<typeof setTimeout> | undefined} @internal */
  _deadline;

  /**
   * @param {() => void} callback called for each retry
   * @param {(tries: number) => number} delayOf returns how many milliseconds to wait before this retry; 1 is the first
   */
  constructor(callback, delayOf) {
    this._callback = callback;
    this._delayOf = delayOf;
  }

  /** Cancels the timer and resets the number of retries. */
  reset() {
    this._tries = 0;
    this.cancel();
  }

  /** Cancels the timer, but keeps the number of retries. */
  cancel() {
    clearTimeout(this._deadline);
    this._retryAt = 0;
  }

  /** Whether the retry delay that the server has asked for is still running. @internal */
  isWaiting() {
    return Date.now() < this._retryAt;
  }

  /**
   * Called when a retry has succeeded. The number of retries is reset only if the success lasts `MIN_HEALTHY_MS`.
   * Otherwise the client would flood a server that accepts it and then closes the connection.
   * @internal
   */
  handleSuccess() {
    this._succeededAt = Date.now();
    this.cancel();
  }

  /**
   * Starts the timer for the next retry, replacing any running timer.
   * @param {any} [retryAfterMs] The delay that the server requested. It's increased by up to 50% and added to the usual
   *   delay.
   */
  scheduleTimeout(retryAfterMs) {
    const wait = retryAfterMs > 0 ? Math.min(retryAfterMs, MAX_RETRY_AFTER_MS) * (1 + Math.random() / 2) : 0;
    if (Date.now() - this._succeededAt >= MIN_HEALTHY_MS) this._tries = 0;
    this._succeededAt = Infinity;
    this.cancel();
    this._retryAt = Date.now() + wait;
    this._deadline = setTimeout(() => {
      this._tries += 1;
      this._callback();
    }, wait + this._delayOf(this._tries + 1));
  }
}
