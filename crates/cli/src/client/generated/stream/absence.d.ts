import type { Subscription } from "./subscription.js";
export declare class AbsenceTimer {
    #private;
    /** @param {Subscription} subscription @param {() => void} onAbsence */
    constructor(subscription: Subscription, onAbsence: () => void);
    /** Does nothing if the timer is running, because each failed attempt to join calls this. @param {number} limitMs */
    start(limitMs: number): void;
    stop(): void;
}
