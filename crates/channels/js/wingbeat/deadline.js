// A time limit for something that the server must send.

/** The longest time, in milliseconds, that a late timer gives to messages that have arrived meanwhile. */
const MAX_GRACE_MS = 1000;

/**
 * After a pause (a stopped process, a frozen tab, a suspended computer), timers run before the messages that have
 * arrived in time. So a timer that is late waits once more, for as long as it was late.
 */
export class Deadline {
  /** @type {ReturnType<typeof setTimeout> | undefined} @internal */
  _timer;

  /**
   * Replaces the previous limit.
   * @param {number} ms
   * @param {() => void} expire
   * @param {() => boolean} [expectsMessage] false if no message could prevent `expire`; then a late timer does not wait
   */
  start(ms, expire, expectsMessage = () => true) {
    this.cancel();
    // Unlike `performance.now`, this clock runs while the computer is suspended.
    const due = Date.now() + ms;
    this._timer = setTimeout(() => {
      const late = Date.now() - due;
      if (late > 0 && expectsMessage()) this._timer = setTimeout(expire, Math.min(late, MAX_GRACE_MS));
      else expire();
    }, ms);
  }

  cancel() {
    clearTimeout(this._timer);
  }
}
