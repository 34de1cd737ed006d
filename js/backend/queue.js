// Limits how many calls run at once. The others wait for their turn, in order.
//
// An edge runtime ends a request that waits without a timer or IO of its own, and stops the code of a canceled request
// without notice. So each waiting call has a timer, and a place is free again once its call is long overdue.

const OVERDUE_MS = 1000;

/** @typedef {{ deadline: number }} Caller the deadline is by `performance.now()`, and 0 until the call has begun */
/** @typedef {{ admit(): void, next?: Waiter }} Waiter */

export class Queue {
  /** Whether all places have been taken since the queue was last idle. */
  isInBurst = false;
  #places;
  #timeoutMs;
  /** @type {Map<Caller, number>} when each call got its place */
  #running = new Map();
  /** @type {Waiter | undefined} */
  #first;
  /** @type {Waiter | undefined} */
  #last;

  /** @param {number} places @param {number} timeoutMs */
  constructor(places, timeoutMs) {
    this.#places = places;
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Gives the call a place at once, or returns a promise of its turn.
   * @param {Caller} call
   * @returns {Promise<void> | undefined}
   */
  enter(call) {
    if (this.#running.size >= this.#places) this.#freeOverdue();
    if (this.#running.size < this.#places) return void this.#admit(call);
    return new Promise((resolve) => {
      const timer = setInterval(() => this.#freeOverdue(), this.#timeoutMs);
      /** @type {Waiter} */
      const waiter = {
        admit: () => {
          clearInterval(timer);
          this.#admit(call);
          resolve();
        },
      };
      if (this.#last) this.#last.next = waiter;
      else this.#first = waiter;
      this.#last = waiter;
    });
  }

  /** @param {Caller} call */
  leave(call) {
    const waiter = this.#first;
    if (!this.#running.delete(call)) return;
    if (!waiter) {
      if (this.#running.size === 0) this.isInBurst = false;
      return;
    }
    this.#first = waiter.next;
    if (!this.#first) this.#last = undefined;
    waiter.admit();
  }

  /** @param {Caller} call */
  #admit(call) {
    this.#running.set(call, performance.now());
    if (this.#running.size === this.#places) this.isInBurst = true;
  }

  #freeOverdue() {
    const limit = performance.now() - OVERDUE_MS;
    for (const [call, admittedAt] of this.#running) {
      // The others got their places later.
      if (admittedAt + this.#timeoutMs >= limit) return;
      if (call.deadline < limit) this.leave(call);
    }
  }
}
