// One call of the HTTP API: its requests share a deadline, and each is repeated until that deadline.

import { Attempts } from "./attempts.js";
import { Failure, timeoutFailure } from "./failure.js";

/** The server forgets an idempotency key after two minutes, and a retry may itself have to wait for the broker. */
export const MAX_TIMEOUT_MS = 60_000;

/** During an outage, a call gets its timeout divided by this. */
const OUTAGE_DIVISOR = 10;

const FIRST_PAUSE_MS = 100;
const MAX_PAUSE_MS = 1000;

/** A timer that is this late shows that the process was blocked or frozen. */
const STALL_MS = 100;

/**
 * @typedef {object} CallRules
 * @property {import("./queue.js").Queue} queue where the call waits for its turn
 * @property {(failure: Failure) => boolean} repeats
 * @property {boolean} [isPatient] whether the call gets its full timeout even during an outage
 * @property {boolean} [isRemoval] whether it removes clients, some of which it may have reached even after a 503
 */
/**
 * What all calls of an `Api` share.
 * @typedef {object} Link
 * @property {import("./transport.js").Transport} transport
 * @property {import("./outage.js").Outage} outage
 * @property {number} timeoutMs
 */

export class Call {
  /** Whether any request of this call has changed something, or may have. */
  maybeDone = false;
  /** Whether any attempt may have been written to a connection. */
  wasSent = false;
  /** By `performance.now()`, as all times here. */
  deadline = 0;
  #link;
  #rules;
  #createdAt = performance.now();
  /** How long the call may wait in the queue of an unresponsive server. */
  #maxWaitMs;
  #beganAt = 0;
  /** Whether an outage limits the call to a share of its timeout. */
  #isCutShort = false;
  /** Whether the call has got back time in which the process was blocked. */
  #wasStalled = false;
  /** The upper bound of the pause after the present request's next failure. */
  #longestPauseMs = FIRST_PAUSE_MS;

  /** @param {Link} link @param {CallRules} rules */
  constructor(link, rules) {
    this.#link = link;
    this.#rules = rules;
    this.#maxWaitMs = this.#allowedMs();
  }

  /** Starts the timeout, because the call's turn has come. */
  begin() {
    const allowedMs = this.#allowedMs();
    this.#beganAt = performance.now();
    this.#isCutShort = allowedMs < this.#link.timeoutMs;
    this.deadline = this.#beganAt + allowedMs;
    // The wait counts only if another call has timed out meanwhile, so that a burst to a healthy server loses nothing.
    if (this.#link.outage.timedOutAt <= this.#createdAt) return;
    const expiresAt = this.#createdAt + this.#maxWaitMs;
    if (this.#isCutShort || expiresAt <= this.#beganAt) this.deadline = Math.min(this.deadline, expiresAt);
  }

  /**
   * Returns the response, or throws the last `Failure`. If that one is to be repeated, the call has run out of time.
   * @param {import("./transport.js").ApiRequest} request
   */
  async send(request) {
    const { transport, outage, timeoutMs } = this.#link;
    let now = performance.now();
    if (now >= this.deadline) throw timeoutFailure();
    const isWrite = request.body !== undefined && !request.isRead;
    const attempts = new Attempts(transport, request);
    this.#longestPauseMs = FIRST_PAUSE_MS;
    let retryAt = now + timeoutMs / 2;
    try {
      attempts.start();
      for (;;) {
        const wakeAt = this.#mayRetryAt(retryAt) ? retryAt : this.deadline;
        const outcome = await attempts.next(wakeAt - now);
        if (outcome) outage.handleOutcome(outcome);
        if (outcome && "json" in outcome) {
          this.wasSent = true;
          this.maybeDone ||= isWrite;
          return outcome.json;
        }
        // The timer counts even if a test has frozen the clock.
        now = Math.max(performance.now(), outcome ? now : wakeAt);
        if (this.#isCutShort && !outage.isOn) this.#restoreTimeout();

        if (outcome) {
          retryAt = this.#planRetry(this.#handleError(outcome.error, isWrite), attempts, now);
        } else if (now >= this.deadline) {
          this.#handleDeadline(attempts, now, now - wakeAt);
          retryAt = now + timeoutMs / 2;
        } else if (now >= retryAt) {
          // A silent connection makes the idle ones suspect, too.
          if (attempts.isPending) transport.closeIdle?.();
          attempts.start();
          retryAt = now + timeoutMs / 2;
        }
      }
    } finally {
      if (attempts.isPending) this.#abandon(attempts, isWrite);
    }
  }

  /** Stops waiting for the attempts that are still in flight. @param {Attempts} attempts @param {boolean} isWrite */
  #abandon(attempts, isWrite) {
    this.wasSent ||= attempts.isSent;
    this.maybeDone ||= isWrite && attempts.isSent;
    if (this.#isCutShort) this.#link.outage.probe(attempts);
    else attempts.abort();
  }

  /**
   * Returns the time of the next attempt, or throws the failure if there is nothing left to wait for.
   * @param {Failure} failure @param {Attempts} attempts @param {number} now
   */
  #planRetry(failure, attempts, now) {
    const retryAt = now + (failure.retryAfterMs ?? 0) + this.#longestPauseMs * (1 - Math.random() / 2);
    this.#longestPauseMs = Math.min(2 * this.#longestPauseMs, MAX_PAUSE_MS);
    if (this.#mayRetryAt(retryAt) || attempts.isPending) return retryAt;
    const isTimeout = !failure.isFromHealthyServer && (failure.retryAfterMs ?? 0) < this.#link.timeoutMs;
    if (isTimeout) this.#link.outage.handleTimeout();
    throw failure;
  }

  /**
   * Throws a timeout, unless the process was blocked.
   * @param {Attempts} attempts @param {number} now @param {number} lateMs how late the timer has fired
   */
  #handleDeadline(attempts, now, lateMs) {
    const { transport, outage, timeoutMs } = this.#link;
    if (lateMs > STALL_MS && attempts.isPending && !this.#wasStalled) {
      // The process could neither send nor read meanwhile, so the attempts get that time back.
      this.#wasStalled = true;
      this.deadline = now + Math.min(lateMs, timeoutMs / 2);
      return;
    }
    transport.closeIdle?.();
    outage.handleTimeout();
    throw timeoutFailure();
  }

  /** An attempt in the last millisecond could not succeed. @param {number} time */
  #mayRetryAt(time) {
    return time < Math.min(this.deadline, this.#beganAt + MAX_TIMEOUT_MS) - 1;
  }

  /** Wingbeat has responded, so the outage no longer limits this call. */
  #restoreTimeout() {
    this.#isCutShort = false;
    this.deadline = Math.max(this.deadline, this.#beganAt + this.#link.timeoutMs);
  }

  /**
   * Returns the failure if the request is to be repeated, and otherwise throws.
   * @param {unknown} failure
   * @param {boolean} isWrite
   */
  #handleError(failure, isWrite) {
    if (!(failure instanceof Failure)) throw failure;
    const { transport, outage, timeoutMs } = this.#link;
    const isPartial = failure.status === 503 && this.#rules.isRemoval === true;
    this.wasSent ||= failure.isUncertain || failure.status !== undefined;
    this.maybeDone ||= isWrite && (failure.isUncertain || isPartial);
    if (failure.status === undefined) transport.closeIdle?.();
    if (!this.#rules.repeats(failure)) throw failure;
    // The calls of a burst share the server's rate limit. While the others get through, this one waits for its turn.
    if (failure.status === 429 && this.#rules.queue.isInBurst && outage.succeededAt > this.#beganAt) {
      this.deadline = Math.min(outage.succeededAt + timeoutMs, this.#beganAt + MAX_TIMEOUT_MS);
    }
    return failure;
  }

  #allowedMs() {
    const { outage, timeoutMs } = this.#link;
    return outage.isOn && !this.#rules.isPatient ? timeoutMs / OUTAGE_DIVISOR : timeoutMs;
  }
}
