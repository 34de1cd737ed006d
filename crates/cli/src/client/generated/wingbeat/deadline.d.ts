/**
 * A timeout that tolerates pauses: a stopped process, a frozen tab, a suspended computer. After a pause, timers run
 * before the handlers of messages that have arrived in time. So a late timer waits once more, for as long as it was
 * late, but at most one second.
 */
export declare class Deadline {
    /**
     * Calls `expire` after `ms` milliseconds. Replaces the previous timeout.
     * @param {number} ms
     * @param {() => void} expire
     * @param {() => boolean} [expectsMessage] false if no message could prevent `expire`; then a late timer does not wait
     */
    start(ms: number, expire: () => void, expectsMessage?: () => boolean): void;
    cancel(): void;
}
