import { Failure } from "./failure.js";
export declare class Call {
    #private;
    /** Whether any request of this call has changed something, or may have. */
    maybeDone: boolean;
    /**
     * @param {import("./server.js").Server} server
     * @param {{ timeoutMs: number, repeats: (failure: Failure) => boolean, attemptMs?: () => number }} rules
     *   `attemptMs` limits each attempt, except those of a removal, whose failure leaves a user with access
     */
    constructor(server: import("./server.js").Server, { timeoutMs, repeats, attemptMs }: {
        timeoutMs: number;
        repeats: (failure: Failure) => boolean;
        attemptMs?: () => number;
    });
    /**
     * Returns the response, or throws the last `Failure`. If that one is to be repeated, the call has run out of time.
     * @param {import("./server.js").ApiRequest} request
     */
    send(request: import("./server.js").ApiRequest): Promise<any>;
}
