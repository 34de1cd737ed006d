import { Attempts } from "./attempts.js";
export declare class Outage {
    #private;
    /** When Wingbeat last carried out a request, by `performance.now()`. */
    succeededAt: number;
    /** When a call last timed out, unless Wingbeat has responded since. */
    timedOutAt: number;
    /** @param {import("./transport.js").Transport} transport @param {number} timeoutMs */
    constructor(transport: import("./transport.js").Transport, timeoutMs: number);
    get isOn(): boolean;
    /** @param {import("./transport.js").Outcome} outcome */
    handleOutcome(outcome: import("./transport.js").Outcome): void;
    /** One unlucky call is no outage while Wingbeat responds to the others. */
    handleTimeout(): void;
    /**
     * Takes over the attempts of a call that was cut short. One of them at a time gets the full timeout in the
     * background, so that a server that is only slow ends the outage, too.
     * @param {Attempts} attempts
     */
    probe(attempts: Attempts): Promise<void>;
}
