export type Callback = (...args: any[]) => void;
/** @typedef {(...args: any[]) => void} Callback */
export declare class Callbacks {
    /**
     * @param {string} event
     * @param {Callback} callback
     * @returns {number} the ref with which to remove the callback
     */
    add(event: string, callback: Callback): number;
    /** @param {(entry: {event: string, ref: number}) => boolean} test removes the entries for which this returns true */
    remove(test: (entry: {
        event: string;
        ref: number;
    }) => boolean): void;
    /** The entries of one event, in the order in which they were added. @param {string} event */
    of(event: string): {
        event: string;
        ref: number;
        callback: Callback;
    }[];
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
