/** The server ends a page of a list at about 1 MiB, so only another program's response is this large. */
export declare const MAX_RESPONSE_BYTES: number;
export type ApiRequest = {
    /**
     * such as `batch`, or `topic?topic=a`
     */
    route: string;
    /**
     * JSON; a request without a body is a GET
     */
    body?: string;
    idempotencyKey?: string;
    /**
     * whether it changes nothing, although it has a body
     */
    isRead?: boolean;
};
export type Outcome = {
    json: any;
} | {
    error: unknown;
};
export type Attempt = {
    /**
     * whether the request may have been written to a connection
     */
    isSent: boolean;
    abort: () => void;
    /**
     * lets the process exit before the attempt has ended
     */
    unref?: () => void;
};
export type Transport = {
    /**
     * makes one attempt, and calls
     * `report` after it has returned
     */
    start: (request: ApiRequest, report: (outcome: Outcome) => void) => Attempt;
    /**
     * returns an idempotency key, which begins with eight random hex digits
     */
    newKey: () => string;
    /**
     * whether answers may share requests and timers. An edge runtime ties both to the
     * incoming request that has started them.
     */
    isShareable?: boolean;
    /**
     * replaces the polling and all pauses of answers, in the fake
     */
    poller?: import("./poller.js").Poller;
    /**
     * closes the connections that are not in use
     */
    closeIdle?: () => void;
    /**
     * tells a web framework about a call
     */
    announce?: (request: ApiRequest) => Promise<void> | undefined;
};
/**
 * @typedef {object} ApiRequest
 * @property {string} route such as `batch`, or `topic?topic=a`
 * @property {string} [body] JSON; a request without a body is a GET
 * @property {string} [idempotencyKey]
 * @property {boolean} [isRead] whether it changes nothing, although it has a body
 */
/**
 * How an attempt ended: with the JSON object of a successful response, or with an error. An error that is not a
 * `Failure` reaches the application at once, and unchanged.
 * @typedef {{ json: any } | { error: unknown }} Outcome
 */
/**
 * @typedef {object} Attempt
 * @property {boolean} isSent whether the request may have been written to a connection
 * @property {() => void} abort
 * @property {() => void} [unref] lets the process exit before the attempt has ended
 */
/**
 * @typedef {object} Transport
 * @property {(request: ApiRequest, report: (outcome: Outcome) => void) => Attempt} start makes one attempt, and calls
 *   `report` after it has returned
 * @property {() => string} newKey returns an idempotency key, which begins with eight random hex digits
 * @property {boolean} [isShareable] whether answers may share requests and timers. An edge runtime ties both to the
 *   incoming request that has started them.
 * @property {import("./poller.js").Poller} [poller] replaces the polling and all pauses of answers, in the fake
 * @property {() => void} [closeIdle] closes the connections that are not in use
 * @property {(request: ApiRequest) => Promise<void> | undefined} [announce] tells a web framework about a call
 */
/** Returns the URL below which the routes are. @param {unknown} url */
export declare function apiUrl(url: unknown): URL;
/** Returns the value of the `Authorization` header. @param {unknown} apiKey */
export declare function authorization(apiKey: unknown): string;
/**
 * @param {number} status
 * @param {string} body empty if it was too large
 * @param {() => string | null | undefined} retryAfter reads that header
 * @returns {Outcome}
 */
export declare function responseOutcome(status: number, body: string, retryAfter: () => string | null | undefined): Outcome;
/**
 * Whether `fetch` has thrown to tell Next.js or React that a page cannot be prerendered. Such a signal must reach the
 * framework unchanged.
 * @param {any} error
 */
export declare const isSignal: (error: any) => boolean;
