// The order and the rate of a socket's joins. A server rejects joins above its rate, and closes a connection that gets too
// many such rejections. So the joins share one queue, which sends freely until the server objects, and then keeps to its pace.

/**
 * How many joins may wait for their replies. All of them may be rejected before the first rejection arrives, and by
 * default a server closes the connection after 1,000.
 */
const MAX_RUNNING = 500;
/** The slowest pace. A longer delay may concern only one topic, whose join obeys it by itself. */
const MAX_INTERVAL_MS = 1000;
/** The pace ends after this time without a join. By default, the server then allows a full burst again. */
const RECOVERY_MS = 10_000;

/** @internal */
export class JoinQueue {
  /** @type {Map<symbol, () => void>} the function that starts each waiting join, oldest first */
  _firstAttempts = new Map();
  /** @type {Map<symbol, () => void>} the same for retries, which must not delay a topic that the user has just opened */
  _retries = new Map();
  /** @type {Map<symbol, number>} the joins that have started, with the interval at that time */
  _running = new Map();
  /** @type {Map<symbol, () => void>} the joins that wait until the socket has fewer topics, and how to retry each */
  _surplus = new Map();
  /** @type {Set<symbol>} the accepted joins */
  _joined = new Set();
  /** The most topics that the server has allowed at once on this connection. */
  _mostJoined = 0;
  /** The time between two joins, or 0 while the queue sends freely. */
  _intervalMs = 0;
  /** When the next join is due, by `Date.now`. */
  _dueAt = 0;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  _timer;

  /**
   * Calls `start` now or later. The join then counts as running until `remove`.
   * @param {symbol} id
   * @param {boolean} isRetry
   * @param {() => void} start
   */
  add(id, isRetry, start) {
    this.remove(id);
    this._endUnusedPace();
    if (!this._hasWaiting() && this._running.size < MAX_RUNNING && this._delay() <= 0) return this._start(id, start);
    (isRetry ? this._retries : this._firstAttempts).set(id, start);
    this._schedule();
  }

  /** Called when an attempt to join has ended, or is no longer wanted. @param {symbol} id */
  remove(id) {
    this._firstAttempts.delete(id);
    this._retries.delete(id);
    this._running.delete(id);
    this._surplus.delete(id);
    this._joined.delete(id);
    this._schedule();
  }

  /** Counts a join as accepted until `remove`. @param {symbol} id */
  handleJoined(id) {
    this._joined.add(id);
    this._mostJoined = Math.max(this._mostJoined, this._joined.size);
  }

  /** Whether the server's limit is known to allow another topic. If it rejects one, a channel that was left is still ending. */
  hasVacancy() {
    return this._joined.size < this._mostJoined;
  }

  /** @param {symbol} id */
  isWaiting(id) {
    return this._firstAttempts.has(id) || this._retries.has(id);
  }

  /** Called when the server has no room for a further topic. @param {symbol} id @param {() => void} retry */
  addSurplus(id, retry) {
    this._surplus.set(id, retry);
  }

  /** @param {symbol} id */
  isSurplus(id) {
    return this._surplus.has(id);
  }

  /** Called when the server may have room for one more topic. */
  handleVacancy() {
    const [id, retry] = this._surplus.entries().next().value ?? [];
    if (!id) return;
    this._surplus.delete(id);
    retry?.();
  }

  /** @param {symbol} id of the rejected join @param {number} retryAfterMs the time until the server allows the next one */
  handleRateLimit(id, retryAfterMs) {
    const delay = Math.min(retryAfterMs, MAX_INTERVAL_MS);
    this._endUnusedPace();
    // The delay is only what the join's interval has lacked. The network may have caused a part of that, so add half of it.
    const longer = (this._running.get(id) ?? 0) + delay / 2;
    this._intervalMs = Math.min(Math.max(this._intervalMs, delay, longer), MAX_INTERVAL_MS);
    this._dueAt = Date.now() + delay;
  }

  /** Each connection has its own limits. */
  handleOpen() {
    this._mostJoined = 0;
    this._intervalMs = 0;
  }

  _hasWaiting() {
    return this._firstAttempts.size + this._retries.size > 0;
  }

  _endUnusedPace() {
    if (!this._hasWaiting() && Date.now() - this._dueAt >= RECOVERY_MS) this._intervalMs = 0;
  }

  /** The milliseconds until the next join is due. */
  _delay() {
    if (!this._intervalMs) return 0;
    // The bound is for a clock that was set back.
    this._dueAt = Math.min(this._dueAt, Date.now() + this._intervalMs);
    return this._dueAt - Date.now();
  }

  /** @param {symbol} id @param {() => void} start */
  _start(id, start) {
    this._running.set(id, this._intervalMs);
    // A timer that fires late, as in a hidden tab, makes up for a second at most.
    this._dueAt = Math.max(this._dueAt, Date.now() - 1000) + this._intervalMs;
    start();
  }

  /** A join calls the application's params, so it starts from a timer, and never in the middle of another join's change. */
  _schedule() {
    if (!this._hasWaiting()) {
      clearTimeout(this._timer);
      this._timer = undefined;
    } else if (this._timer === undefined && this._running.size < MAX_RUNNING) {
      this._timer = setTimeout(() => this._startDue(), Math.max(this._delay(), 0));
    }
  }

  _startDue() {
    while (this._hasWaiting() && this._running.size < MAX_RUNNING && this._delay() <= 0) {
      const waiting = this._firstAttempts.size > 0 ? this._firstAttempts : this._retries;
      const [id, start] = /** @type {[symbol, () => void]} */ (waiting.entries().next().value);
      waiting.delete(id);
      this._start(id, start);
    }
    clearTimeout(this._timer);
    this._timer = undefined;
    this._schedule();
  }
}
