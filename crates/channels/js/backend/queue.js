// Limits how many calls run at once. The others wait for their turn, in order.
//
// An edge runtime ends a request that waits without a timer or IO of its own, and stops the code of a canceled request
// without notice. So each waiting call has a timer, and a place is free again once its call is long overdue.

const OVERDUE_MS = 1000;

/** @typedef {{ begin(): void, deadline: number }} Caller `begin` sets the deadline, by `performance.now()` */
/** @typedef {{ admit(): void, next?: Waiter }} Waiter */

export class Queue {
  /** Whether all places have been taken since the queue was last idle. */
  isInBurst = false;
  #places;
  #checkMs;
  /** @type {Set<Caller>} */
  #running = new Set();
  /** @type {Waiter | undefined} */
  #first;
  /** @type {Waiter | undefined} */
  #last;

  /** @param {number} places @param {number} checkMs how often a waiting call looks for overdue ones */
  constructor(places, checkMs) {
    this.#places = places;
    this.#checkMs = checkMs;
  }

  /**
   * Begins the call at once, or returns a promise of its turn.
   * @param {Caller} call
   * @returns {Promise<void> | undefined}
   */
  enter(call) {
    if (this.#running.size >= this.#places) this.#freeOverdue();
    if (this.#running.size < this.#places) return void this.#begin(call);
    return new Promise((resolve) => {
      const timer = setInterval(() => this.#freeOverdue(), this.#checkMs);
      /** @type {Waiter} */
      const waiter = {
        admit: () => {
          clearInterval(timer);
          this.#begin(call);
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
  #begin(call) {
    this.#running.add(call);
    if (this.#running.size === this.#places) this.isInBurst = true;
    call.begin();
  }

  #freeOverdue() {
    const limit = performance.now() - OVERDUE_MS;
    for (const call of [...this.#running]) if (call.deadline < limit) this.leave(call);
  }
}
