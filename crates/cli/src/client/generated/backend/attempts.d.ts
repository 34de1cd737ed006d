export type Outcome = import("./transport.js").Outcome;
/** @typedef {import("./transport.js").Outcome} Outcome */
export declare class Attempts {
    #private;
    /** @param {import("./transport.js").Transport} transport @param {import("./transport.js").ApiRequest} request */
    constructor(transport: import("./transport.js").Transport, request: import("./transport.js").ApiRequest);
    /** Whether another outcome is to come. */
    get isPending(): boolean;
    /** Whether the server may have got an attempt whose outcome is still to come. */
    get isSent(): boolean;
    start(): void;
    /**
     * Waits for the next outcome, and returns `undefined` if none comes within `waitMs`.
     * @param {number} waitMs
     * @param {boolean} [isBackground] whether the process may exit meanwhile
     * @returns {Promise<Outcome | undefined>}
     */
    next(waitMs: number, isBackground?: boolean): Promise<Outcome | undefined>;
    abort(): void;
}
