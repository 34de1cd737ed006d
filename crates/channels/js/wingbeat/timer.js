// A timer for retries, which counts them. Used to reconnect and to rejoin.

/** A connection or a join that lasted this many milliseconds was healthy. */
const MIN_HEALTHY_MS = 5000;

export class Timer {
  /** @internal */ _callback;
  /** @internal */ _delayOf;
  /** @internal */ _tries = 0;
  /** When the latest retry succeeded, by `Date.now`. @internal */
  _succeededAt = Infinity;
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
  }

  /**
   * The retry has succeeded. The count starts again only if that lasts: otherwise the client would flood a server that
   * accepts it and then closes the connection.
   * @internal
   */
  handleSuccess() {
    this._succeededAt = Date.now();
    this.cancel();
  }

  /** Starts the timer for the next retry. Replaces a running one. */
  scheduleTimeout() {
    if (Date.now() - this._succeededAt >= MIN_HEALTHY_MS) this._tries = 0;
    this._succeededAt = Infinity;
    this.cancel();
    this._deadline = setTimeout(() => {
      this._tries += 1;
      this._callback();
    }, this._delayOf(this._tries + 1));
  }
}
