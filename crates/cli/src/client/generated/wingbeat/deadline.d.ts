/**
 * After a pause (a stopped process, a frozen tab, a suspended computer), timers run before the messages that have
 * arrived in time. So a timer that is late waits once more, for as long as it was late.
 */
export declare class Deadline {
    /**
     * Replaces the previous limit.
     * @param {number} ms
     * @param {() => void} expire
     * @param {() => boolean} [expectsMessage] false if no message could prevent `expire`; then a late timer does not wait
     */
    start(ms: number, expire: () => void, expectsMessage?: () => boolean): void;
    cancel(): void;
}
