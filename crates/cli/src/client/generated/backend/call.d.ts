export declare class Call {
    #private;
    /** Whether any request of this call has changed something, or may have. */
    maybeDone: boolean;
    /**
     * @param {import("./server.js").Server} server
     * @param {{ timeoutMs: number, retries: boolean }} rules without `retries`, each request gets one attempt
     */
    constructor(server: import("./server.js").Server, { timeoutMs, retries }: {
        timeoutMs: number;
        retries: boolean;
    });
    /**
     * Returns the response, or throws the last `Failure`. If that one is transient, the call has run out of time.
     * @param {import("./server.js").ApiRequest} request
     */
    send(request: import("./server.js").ApiRequest): Promise<any>;
}
