// Notices that a page can't join a topic, because Wingbeat is down, or a firewall or a wrong URL is in the way.

import { isHidden } from "../wingbeat/page.js";
import { MAX_DELAY_MS } from "./silence.js";

/** @import { Subscription } from "./subscription.js" */

/** The time passes in steps, so that the sleep of a device counts as only one of them. */
const STEPS = 10;

export class AbsenceTimer {
  /** @type {any} a number in a page, and an object in Node.js */
  #timer;
  #subscription;
  #onAbsence;

  /** @param {Subscription} subscription @param {() => void} onAbsence */
  constructor(subscription, onAbsence) {
    this.#subscription = subscription;
    this.#onAbsence = onAbsence;
  }

  /** Does nothing if the timer is running, because each failed attempt to join calls this. @param {number} limitMs */
  start(limitMs) {
    if (this.#timer === undefined) this.#wait(Math.min(limitMs / STEPS, MAX_DELAY_MS), STEPS);
  }

  stop() {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  /** @param {number} stepMs @param {number} stepsLeft */
  #wait(stepMs, stepsLeft) {
    this.#timer = setTimeout(() => {
      // Such a page doesn't try to join, or couldn't load the stored answer either.
      const isExcused = isHidden() || globalThis.navigator?.onLine === false || this.#subscription.isSocketStopped;
      if (isExcused) return this.#wait(stepMs, STEPS);
      if (stepsLeft > 1) return this.#wait(stepMs, stepsLeft - 1);
      this.#timer = undefined;
      this.#onAbsence();
    }, stepMs);
    // In Node.js, a process whose socket is disconnected must still be able to exit.
    this.#timer.unref?.();
  }
}
