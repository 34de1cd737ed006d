// The attempts of one request that are in flight. An attempt that stays silent keeps running alongside its retry,
// because the server may only be slow.

/** @typedef {import("./transport.js").Outcome} Outcome */

export class Attempts {
  #transport;
  #request;
  /** @type {import("./transport.js").Attempt[]} */
  #running = [];
  /** @type {Outcome[]} the outcomes that `next` has not returned yet */
  #outcomes = [];
  /** @type {((outcome?: Outcome) => void) | undefined} */
  #wake;

  /** @param {import("./transport.js").Transport} transport @param {import("./transport.js").ApiRequest} request */
  constructor(transport, request) {
    this.#transport = transport;
    this.#request = request;
  }

  /** Whether another outcome is to come. */
  get isPending() {
    return this.#running.length > 0 || this.#outcomes.length > 0;
  }

  /** Whether the server may have got an attempt whose outcome is still to come. */
  get isSent() {
    return this.#outcomes.length > 0 || this.#running.some((attempt) => attempt.isSent);
  }

  start() {
    const attempt = this.#transport.start(this.#request, (outcome) => {
      // Only the first report counts, and none after `abort`.
      const index = this.#running.indexOf(attempt);
      if (index < 0) return;
      this.#running.splice(index, 1);
      if (this.#wake) this.#wake(outcome);
      else this.#outcomes.push(outcome);
    });
    this.#running.push(attempt);
  }

  /**
   * Waits for the next outcome, and returns `undefined` if none comes within `waitMs`.
   * @param {number} waitMs
   * @param {boolean} [isBackground] whether the process may exit meanwhile
   * @returns {Promise<Outcome | undefined>}
   */
  next(waitMs, isBackground = false) {
    return new Promise((resolve) => {
      if (this.#outcomes.length > 0) return resolve(this.#outcomes.shift());
      const wake = (/** @type {Outcome | undefined} */ outcome) => {
        // Without `unref`, Node.js would discard its list of the timers with this delay, and rebuild it for the next call.
        timer.unref?.();
        clearTimeout(timer);
        this.#wake = undefined;
        resolve(outcome);
      };
      /** @type {any} a number in the web's APIs */
      const timer = setTimeout(wake, Math.max(0, Math.ceil(waitMs)));
      this.#wake = wake;
      if (!isBackground) return;
      timer.unref?.();
      for (const attempt of this.#running) attempt.unref?.();
    });
  }

  abort() {
    for (const attempt of this.#running.splice(0)) attempt.abort();
  }
}
