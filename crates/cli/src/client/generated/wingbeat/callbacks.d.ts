export type Callback = (...args: any[]) => void;
export type Entry = {
    ref: number;
    callback: Callback;
};
/** @typedef {(...args: any[]) => void} Callback */
/** @typedef {{ref: number, callback: Callback}} Entry */
export declare class Callbacks {
    /**
     * @param {string} event
     * @param {Callback} callback
     * @returns {number} the ref with which to remove the callback
     */
    add(event: string, callback: Callback): number;
    /** @param {string} event @param {number} [ref] without it, all callbacks of the event are removed */
    remove(event: string, ref?: number): void;
    /** @param {string} event */
    has(event: string): boolean;
    /**
     * Calls the callbacks of one event, in the order in which they were added. An error in one does not stop the others.
     * A callback that is added during this call first runs for the next event.
     * @param {string} event
     * @param {...any} args
     */
    call(event: string, ...args: any[]): void;
}
/**
 * Calls a callback of the application. An error in it becomes an uncaught error, and does not affect the client.
 * @param {Callback} callback
 * @param {...any} args
 */
export declare function callSafely(callback: Callback, ...args: any[]): void;
/** Turns an error of the application into an uncaught error. @param {unknown} error */
export declare function throwLater(error: unknown): void;
