// A time limit for something that the server must send.

/** The longest extra time, in milliseconds, that a late timer waits so that received messages are handled first. */
const MAX_GRACE_MS = 1000;
/** The longest delay of `setTimeout`, almost 25 days. A timer with a longer one fires at once. */
const MAX_DELAY_MS = 2 ** 31 - 1;

/**
 * A timeout that tolerates pauses: a stopped process, a frozen tab, a suspended computer. After a pause, timers run
 * before the handlers of messages that have arrived in time. So a late timer waits once more, for as long as it was
 * late, but at most one second.
 */
export class Deadline {
  /** @type {ReturnType<typeof setTimeout> | undefined} @internal */
  _timer;

  /**
   * Calls `expire` after `ms` milliseconds. Replaces the previous timeout.
   * @param {number} ms
   * @param {() => void} expire
   * @param {() => boolean} [expectsMessage] false if no message could prevent `expire`; then a late timer does not wait
   */
  start(ms, expire, expectsMessage = () => true) {
    this.cancel();
    // Use `Date.now` because, unlike `performance.now`, it keeps running while the computer is suspended.
    const due = Date.now() + ms;
    this._timer = setTimeout(() => {
      const late = Date.now() - due;
      if (late > 0 && expectsMessage()) this._timer = setTimeout(expire, Math.min(late, MAX_GRACE_MS));
      else expire();
    }, Math.min(ms, MAX_DELAY_MS));
  }

  /** Lets Node exit although the timeout is running. @internal */
  unref() {
    /** @type {any} */ (this._timer)?.unref?.();
  }

  cancel() {
    clearTimeout(this._timer);
  }
}
