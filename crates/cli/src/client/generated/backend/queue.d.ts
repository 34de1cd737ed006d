export type Caller = {
    begin(): void;
    deadline: number;
};
export type Waiter = {
    admit(): void;
    next?: Waiter;
};
/** @typedef {{ begin(): void, deadline: number }} Caller `begin` sets the deadline, by `performance.now()` */
/** @typedef {{ admit(): void, next?: Waiter }} Waiter */
export declare class Queue {
    #private;
    /** Whether all places have been taken since the queue was last idle. */
    isInBurst: boolean;
    /** @param {number} places @param {number} checkMs how often a waiting call looks for overdue ones */
    constructor(places: number, checkMs: number);
    /**
     * Begins the call at once, or returns a promise of its turn.
     * @param {Caller} call
     * @returns {Promise<void> | undefined}
     */
    enter(call: Caller): Promise<void> | undefined;
    /** @param {Caller} call */
    leave(call: Caller): void;
}
