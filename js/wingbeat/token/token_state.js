// Decides when the application must provide a fresh token, and when a refusal is final. The socket, each join and
// `follow` have a `TokenState` of their own. The Rust client has the same rule in `session/token.rs`.
//
// The client gets tokens from a function of the application, which may keep them in a cache.
//
// - A "call" is a call of that function. The client can tell it to skip its cache, and the token is then "fresh".
// - A "round" begins with each call that skips the cache.
// - If a fresh token does not help, the client waits for a "pause" before the next round. Pauses grow during a "series"
//   of failures, to protect the application's backend.
//
// Times come from `Date.now`.

/**
 * If the clock of the backend that signs tokens is behind, a revocation also covers tokens that are signed up to this
 * much later. So the refusal of a token that was fetched this soon after the first failure is not final.
 */
const DOUBT_MS = 4000;
/** How long a token counts as fresh. An older one may simply have expired during an outage, or while the device slept. */
const FRESH_FOR_MS = 30_000;
/** If a token expires within this time, the application must skip its cache, which might return the same token. */
export const URGENT_MS = 20_000;
const BASE_PAUSE_MS = 1000;
const MAX_PAUSE_MS = 300_000;
/** The longest pause after an invalid token. It is short, because such a token may merely mean that the backend is down. */
const MAX_INVALID_PAUSE_MS = 30_000;
/** A retry usually follows a pause within this time. Beyond it, the machine has slept or was not connected. */
const RETRY_WITHIN_MS = 16_000;

/**
 * A call of the application's function. A call that may use the cache belongs to the latest round. `demand` is the
 * number of its token in `demands.js`.
 * @typedef {{round: number, skipCache: boolean, demand: number}} TokenCall
 */

/** @internal */
export class TokenState {
  /**
   * - `cached`: the application may use its cache.
   * - `stale`: the next call skips the cache.
   * - `fetching`, then `fresh`: that call is running, or has returned.
   * - `failed`: that call has not returned. A later call has used the cache, in case only skipping the cache fails.
   * - `waiting`: that call has not helped. The first call after a pause skips the cache again.
   * - `refused`: the same, and the refusal is final.
   * @type {"cached" | "stale" | "fetching" | "fresh" | "failed" | "waiting" | "refused"}
   */
  phase = "cached";
  /** Counts the calls that have skipped the cache. The latest began at `_calledAt`. */
  round = 0;
  _calledAt = 0;
  /** @type {{since: number, pause: number, until: number} | undefined} the present series of failures */
  backoff;

  /** Called before each call of the application's function. Returns whether it must skip its cache. */
  takeSkipCache(now = Date.now()) {
    if (this.phase === "fetching") this.phase = "failed";
    if (!this.isDue(now)) return false;
    this.phase = "fetching";
    this.round += 1;
    this._calledAt = now;
    return true;
  }

  /** Whether this is the newest call that has skipped the cache, and no later one is due. @param {TokenCall} call */
  isNewest({ round, skipCache }) {
    return skipCache && round === this.round && this.phase !== "stale";
  }

  /** Whether the next call must skip the cache. */
  isDue(now = Date.now()) {
    return this.phase === "stale" || (["waiting", "refused"].includes(this.phase) && !this.pauseLeft(now));
  }

  pauseLeft(now = Date.now()) {
    const left = (this.backoff?.until ?? 0) - now;
    return left > 0 && left <= MAX_PAUSE_MS ? left : 0; // More is left only if the clock was set back.
  }

  /** Shortens the delay of a retry, so that one follows soon after the first pause. @param {number} delay */
  limit(delay, now = Date.now()) {
    const { pause = 0, until = 0 } = this.backoff ?? {};
    const left = until + BASE_PAUSE_MS / 2 - now;
    const isFirstPause = this.phase === "waiting" && pause <= DOUBT_MS;
    return isFirstPause && left > 0 ? Math.min(delay, left) : delay;
  }

  handleFetched() {
    if (this.phase === "fetching") this.phase = "fresh";
  }

  /** The call has failed. The pause is an eighth of the outage so far, so that the user is back soon after its end. */
  handleFailure(now = Date.now()) {
    const backoff = this._series(now);
    // Time in which the client could not try does not count as outage.
    backoff.since += Math.max(now - backoff.until - RETRY_WITHIN_MS, 0);
    backoff.until = now + Math.min((now - backoff.since) / 8, MAX_PAUSE_MS);
  }

  /**
   * Called when the server has refused the token. Returns whether the refusal is final, which it is if the token was
   * fresh, and was fetched at least `DOUBT_MS` after the series of failures began.
   * @param {"temporary" | "invalid" | "no right"} kind "temporary" if the server has named a time to try again
   */
  handleRefusal(kind, now = Date.now()) {
    if (this.phase === "fresh" && now - this._calledAt >= FRESH_FOR_MS) this.reset();
    const { since } = this._series(now);
    const isOutage = this.phase === "failed" && kind === "invalid";
    if (kind === "temporary" || this.phase === "cached" || isOutage) this.phase = "stale";
    else if (["fetching", "failed", "fresh"].includes(this.phase)) {
      this.backOff(kind, now);
      const isFinal = this.phase === "fresh" && this._calledAt - since >= DOUBT_MS;
      this.phase = isFinal ? "refused" : "waiting";
    }
    return this.phase === "refused";
  }

  /** Starts the next pause. Pauses grow more slowly without a fresh token. @param {"invalid" | "no right"} kind */
  backOff(kind, now = Date.now()) {
    const backoff = this._series(now);
    if (this.pauseLeft(now)) return;
    const cap = kind === "invalid" ? MAX_INVALID_PAUSE_MS : MAX_PAUSE_MS;
    backoff.pause = Math.min(backoff.pause * (this.phase === "fresh" ? 4 : 2), cap);
    backoff.until = now + backoff.pause;
  }

  /** The end of a connection has cut off a call or its token. If that call has skipped the cache, the next one does. */
  handleInterruption() {
    if (["fetching", "failed", "fresh"].includes(this.phase)) this.phase = "stale";
  }

  /** Called when a connection has ended without a refusal. Ends the series of failures; a fresh token may still be due. */
  handleEnd() {
    this.backoff = undefined;
    // After a call that has failed or hangs, connect with the cached token, and renew the open connection.
    if (this.phase === "fetching") this.phase = "failed";
    else if (this.phase === "fresh") this.phase = "cached";
    else if (this.phase === "waiting" || this.phase === "refused") this.phase = "stale";
  }

  /** Ends the series of failures. A stale token stays stale, because no call has fetched its replacement yet. */
  reset() {
    this.backoff = undefined;
    if (this.phase !== "stale") this.phase = "cached";
  }

  /** Demands a fresh token, and continues the series of failures. */
  outdate() {
    this.phase = "stale";
  }

  /** Demands a fresh token without a pause. */
  expire() {
    this.backoff = undefined;
    this.phase = "stale";
  }

  /** The current series of failures. Begins one if there is none. @param {number} now */
  _series(now) {
    this.backoff ??= { since: now, pause: BASE_PAUSE_MS, until: now };
    return this.backoff;
  }
}
