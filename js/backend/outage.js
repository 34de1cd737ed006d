// Knows whether Wingbeat is unresponsive: from a call that has timed out until Wingbeat responds again.

import { Attempts } from "./attempts.js";
import { Failure } from "./failure.js";

/** A read that every server answers. */
const PROBE = { route: "presence?topic=wingbeat&limit=1" };

/** A timeout from longer ago says nothing about the server, such as to a job that runs once an hour. */
const MEMORY_MS = 60_000;

export class Outage {
  /** When Wingbeat last carried out a request, by `performance.now()`. */
  succeededAt = Number.NEGATIVE_INFINITY;
  #respondedAt = Number.NEGATIVE_INFINITY;
  /** When a call last timed out, unless Wingbeat has responded since. */
  timedOutAt = Number.NEGATIVE_INFINITY;
  /** @type {number | undefined} when the probe that is running started */
  #probedAt;
  #transport;
  #timeoutMs;

  /** @param {import("./transport.js").Transport} transport @param {number} timeoutMs */
  constructor(transport, timeoutMs) {
    this.#transport = transport;
    this.#timeoutMs = timeoutMs;
  }

  get isOn() {
    // An edge runtime cancels a probe without notice when its request ends. The next call must then find out.
    if (this.#probedAt !== undefined && performance.now() - this.#probedAt > 2 * this.#timeoutMs) {
      this.#probedAt = undefined;
      this.timedOutAt = Number.NEGATIVE_INFINITY;
    }
    return Number.isFinite(this.timedOutAt) && performance.now() - this.timedOutAt < MEMORY_MS;
  }

  /** @param {import("./transport.js").Outcome} outcome */
  handleOutcome(outcome) {
    const isSuccess = "json" in outcome;
    if (!isSuccess && !(outcome.error instanceof Failure && outcome.error.isFromHealthyServer)) return;
    this.timedOutAt = Number.NEGATIVE_INFINITY;
    this.#respondedAt = performance.now();
    if (isSuccess) this.succeededAt = this.#respondedAt;
  }

  /** One unlucky call is no outage while Wingbeat responds to the others. */
  handleTimeout() {
    const now = performance.now();
    if (now - this.#respondedAt >= this.#timeoutMs / 2) this.timedOutAt = now;
  }

  /**
   * Takes over the attempts of a call that was cut short. One of them at a time gets the full timeout in the
   * background, so that a server that is only slow ends the outage, too.
   * @param {Attempts} attempts
   */
  async probe(attempts) {
    if (this.#probedAt !== undefined || !this.isOn) return attempts.abort();
    let probe = attempts;
    if (!attempts.isSent) {
      // The application is told that its request was never sent, so that request must not go on.
      attempts.abort();
      probe = new Attempts(this.#transport, PROBE);
      probe.start();
    }
    this.#probedAt = performance.now();
    const outcome = await probe.next(this.#timeoutMs, true);
    this.#probedAt = undefined;
    probe.abort();
    if (outcome) this.handleOutcome(outcome);
  }
}
