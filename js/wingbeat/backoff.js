// How long to wait before a retry.

/**
 * The default delay before a reconnect, in milliseconds: random up to 500, then from 500 to 1,000, and doubling until it
 * is from 4,000 to 8,000. The Rust clients have the same rule in `Backoff`.
 * @internal
 * @param {number} tries the number of the attempt; 1 is the first
 */
export function reconnectDelay(tries) {
  return Math.min(250 * 2 ** tries, 8000) * (tries > 1 ? 1 - Math.random() / 2 : Math.random());
}

/**
 * @type {readonly number[]} the milliseconds that npm `phoenix` waits before the first, second, ... attempt to reconnect;
 *   the last one repeats. They are not the default, because many clients would reconnect at the same moment.
 */
export const RECONNECT_DELAYS = [10, 50, 100, 150, 200, 250, 500, 1000, 2000, 5000];

/** @type {readonly number[]} milliseconds before the first, second, ... attempt to rejoin a channel; the last repeats */
export const REJOIN_DELAYS = [1000, 2000, 5000, 10_000];

/**
 * Returns a function for `reconnectAfterMs` or `rejoinAfterMs`, which maps an attempt number, starting at 1, to a delay
 * in milliseconds.
 *
 * Jitter varies the delays, so that clients don't all reconnect at the same moment after a server restart. A jitter of
 * 0.5 gives between half and one and a half times the delay.
 * @param {readonly number[]} delays The delay for each attempt, in milliseconds. The list must not be empty.
 * @param {number} [jitter] A number from 0 (no jitter) to 1. Default: 0.5.
 * @param {() => number} [random] Returns a number that's at least 0 and less than 1. Default: `Math.random`.
 * @returns {(tries: number) => number}
 */
export function backoff(delays, jitter = 0.5, random = Math.random) {
  return (tries) => {
    const delay = delays[tries - 1] ?? delays.at(-1) ?? 0;
    return Math.round(delay * (1 - jitter + 2 * jitter * random()));
  };
}
