/**
 * Resolves after `ms` milliseconds, or as soon as `signal` is aborted.
 * @param {number} ms
 * @param {AbortSignal} [signal]
 * @returns {Promise<void>}
 */
export declare function pause(ms: number, signal?: AbortSignal): Promise<void>;
