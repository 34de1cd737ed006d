/**
 * Resolves after `ms` milliseconds, or as soon as `signal` is aborted.
 * @param {number} ms
 * @param {AbortSignal} [signal]
 * @returns {Promise<void>}
 */
export declare function pause(ms: number, signal?: AbortSignal): Promise<void>;
/**
 * Waits for a promise, but resolves to `undefined` after `ms` milliseconds.
 * @template T
 * @param {number} ms
 * @param {Promise<T>} promise
 * @returns {Promise<T | undefined>}
 */
export declare function within<T>(ms: number, promise: Promise<T>): Promise<T | undefined>;
