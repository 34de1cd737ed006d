export type Params = Record<string, any>;
export type Given<T> = T | (() => T | PromiseLike<T>) | ((skipCache?: boolean) => T | PromiseLike<T>);
/**
 * Returns params as a function, as phoenix.js keeps them. The function for an object also has that object's
 * properties, so both `params().token` and `params.token` read and write the object.
 * @param {any} params
 * @returns {any}
 */
export declare function callable(params: any): any;
/**
 * Passes `given`, or its result if it is a function, to `then`: synchronously, unless that value is a promise.
 * @template T
 * @param {Given<T>} given
 * @param {(value: T) => void} then
 * @param {(error: unknown) => void} fail called if the function or `then` throws, or the promise is rejected
 * @param {boolean} [skipCache] passed to the function only if it is true, because phoenix.js passes no argument
 * @returns whether the value is a promise
 */
export declare function whenGiven<T>(given: Given<T>, then: (value: T) => void, fail: (error: unknown) => void, skipCache?: boolean): boolean;
/** @param {Params} params */
export declare function queryOf(params: Params): string;
/**
 * The URL of a connection.
 * @param {string} endPoint a path on this page's host, or a complete ws, wss, http or https URL; `/websocket` is
 *   added if it is missing
 * @param {Params} params
 */
export declare function endPointURL(endPoint: string, params: Params): string;
