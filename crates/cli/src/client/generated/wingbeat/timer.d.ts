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
     * Starts the timer for the next retry, replacing any running timer.
     * @param {any} [retryAfterMs] The delay that the server requested. It's increased by up to 50% and added to the usual
     *   delay.
     */
    scheduleTimeout(retryAfterMs?: any): void;
}
