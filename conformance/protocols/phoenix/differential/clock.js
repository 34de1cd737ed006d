// A clock for one run. Unlike the mock of Node, it runs each timer at its exact time, also a timer that another starts.

export class Clock {
  now = 0;
  /** @type {Set<{due: number, callback: () => void}>} in the order in which they were started */
  #timers = new Set();

  /**
   * Replaces the global timers and `Date.now` while `act` runs.
   * @param {() => void} act
   */
  rule(act) {
    const [real, now] = [{ setTimeout, clearTimeout }, Date.now];
    Date.now = () => this.now;
    Object.assign(globalThis, {
      setTimeout: (/** @type {() => void} */ callback, ms = 0) => {
        const timer = Object.freeze({ due: this.now + ms, callback });
        this.#timers.add(timer);
        return timer;
      },
      clearTimeout: (/** @type {any} */ timer) => this.#timers.delete(timer),
    });
    try {
      act();
    } finally {
      Object.assign(globalThis, real);
      Date.now = now;
    }
  }

  /**
   * @param {number} ms
   * @param {() => void} afterEach called after each timer
   */
  advance(ms, afterEach) {
    const end = this.now + ms;
    for (;;) {
      const [next] = [...this.#timers].sort((a, b) => a.due - b.due);
      if (!next || next.due > end) break;
      this.#timers.delete(next);
      this.now = next.due;
      next.callback();
      afterEach();
    }
    this.now = end;
  }
}
