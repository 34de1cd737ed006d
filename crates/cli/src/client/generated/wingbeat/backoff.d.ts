/**
 * @type {readonly number[]} the milliseconds that npm `phoenix` waits before the first, second, ... attempt to reconnect;
 *   the last one repeats. They are not the default, because many clients would reconnect at the same moment.
 */
export declare const RECONNECT_DELAYS: readonly number[];
/** @type {readonly number[]} milliseconds before the first, second, ... attempt to rejoin a channel; the last repeats */
export declare const REJOIN_DELAYS: readonly number[];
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
export declare function backoff(delays: readonly number[], jitter?: number, random?: () => number): (tries: number) => number;
