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
 * Returns a function that computes the delay in milliseconds from the number of the attempt (1 is the first).
 *
 * Jitter varies the delays, so that not all clients reconnect at the same moment after a restart of the server. 0.5
 * means between half and one and a half times the delay.
 *
 * @param {readonly number[]} delays in milliseconds, at least one
 * @param {number} [jitter] from 0 (none) to 1; default 0.5
 * @param {() => number} [random] from 0 up to but not 1; default `Math.random`
 * @returns {(tries: number) => number}
 */
export function backoff(delays, jitter = 0.5, random = Math.random) {
  return (tries) => {
    const delay = delays[tries - 1] ?? delays.at(-1) ?? 0;
    return Math.round(delay * (1 - jitter + 2 * jitter * random()));
  };
}
