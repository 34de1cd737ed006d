export declare class Timer {
    /**
     * @param {() => void} callback called for each retry
     * @param {(tries: number) => number} delayOf returns how many milliseconds to wait before this retry; 1 is the first
     */
    constructor(callback: () => void, delayOf: (tries: number) => number);
    /** Cancels the timer and resets the number of retries. */
    reset(): void;
    /** Cancels the timer, but keeps the number of retries. */
    cancel(): void;
    /**
     * Starts the timer for the next retry. Replaces a running one.
     * @param {any} [retryAfterMs] the time that the server asks for; it is added to the delay, with up to 50 % more
     */
    scheduleTimeout(retryAfterMs?: any): void;
}
