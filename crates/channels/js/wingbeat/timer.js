// A timer for retries, which counts them. Used to reconnect and to rejoin.

export class Timer {
  /** @internal */ _callback;
  /** @internal */ _delayOf;
  /** @internal */ _tries = 0;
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

  /** Starts the timer for the next retry. Replaces a running one. */
  scheduleTimeout() {
    this.cancel();
    this._deadline = setTimeout(() => {
      this._tries += 1;
      this._callback();
    }, this._delayOf(this._tries + 1));
  }
}
