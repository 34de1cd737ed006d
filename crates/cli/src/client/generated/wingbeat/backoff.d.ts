/**
 * @type {readonly number[]} the milliseconds that npm `phoenix` waits before the first, second, ... attempt to reconnect;
 *   the last one repeats. They are not the default, because many clients would reconnect at the same moment.
 */
export declare const RECONNECT_DELAYS: readonly number[];
/** @type {readonly number[]} milliseconds before the first, second, ... attempt to rejoin a channel; the last repeats */
export declare const REJOIN_DELAYS: readonly number[];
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
export declare function backoff(delays: readonly number[], jitter?: number, random?: () => number): (tries: number) => number;
