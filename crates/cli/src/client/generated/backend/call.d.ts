import { Failure } from "./failure.js";
/** The server forgets an idempotency key after two minutes, and a retry may itself have to wait for the broker. */
export declare const MAX_TIMEOUT_MS = 60000;
export type CallRules = {
    /**
     * where the call waits for its turn
     */
    queue: import("./queue.js").Queue;
    repeats: (failure: Failure) => boolean;
    /**
     * whether the call gets its full timeout even during an outage
     */
    isPatient?: boolean;
    /**
     * whether it removes clients, some of which it may have reached even after a 503
     */
    isRemoval?: boolean;
};
export type Link = {
    transport: import("./transport.js").Transport;
    outage: import("./outage.js").Outage;
    timeoutMs: number;
};
/**
 * @typedef {object} CallRules
 * @property {import("./queue.js").Queue} queue where the call waits for its turn
 * @property {(failure: Failure) => boolean} repeats
 * @property {boolean} [isPatient] whether the call gets its full timeout even during an outage
 * @property {boolean} [isRemoval] whether it removes clients, some of which it may have reached even after a 503
 */
/**
 * What all calls of an `Api` share.
 * @typedef {object} Link
 * @property {import("./transport.js").Transport} transport
 * @property {import("./outage.js").Outage} outage
 * @property {number} timeoutMs
 */
export declare class Call {
    #private;
    /** Whether any request of this call has changed something, or may have. */
    maybeDone: boolean;
    /** Whether any attempt may have been written to a connection. */
    wasSent: boolean;
    /** By `performance.now()`, as all times here. */
    deadline: number;
    /** @param {Link} link @param {CallRules} rules */
    constructor(link: Link, rules: CallRules);
    /** Starts the timeout, because the call's turn has come. */
    begin(): void;
    /**
     * Returns the response, or throws the last `Failure`. If that one is to be repeated, the call has run out of time.
     * @param {import("./transport.js").ApiRequest} request
     */
    send(request: import("./transport.js").ApiRequest): Promise<any>;
}
