export type Caller = {
    deadline: number;
};
export type Waiter = {
    admit(): void;
    next?: Waiter;
};
/** @typedef {{ deadline: number }} Caller the deadline is by `performance.now()`, and 0 until the call has begun */
/** @typedef {{ admit(): void, next?: Waiter }} Waiter */
export declare class Queue {
    #private;
    /** Whether all places have been taken since the queue was last idle. */
    isInBurst: boolean;
    /** @param {number} places @param {number} timeoutMs */
    constructor(places: number, timeoutMs: number);
    /**
     * Gives the call a place at once, or returns a promise of its turn.
     * @param {Caller} call
     * @returns {Promise<void> | undefined}
     */
    enter(call: Caller): Promise<void> | undefined;
    /** @param {Caller} call */
    leave(call: Caller): void;
}
