export type ApiRequest = import("./transport.js").ApiRequest;
export type Failure = import("./failure.js").Failure;
export declare class Sender {
    #private;
    /** @param {import("./transport.js").Transport} transport @param {number} timeoutMs */
    constructor(transport: import("./transport.js").Transport, timeoutMs: number);
    /** Sends messages, with one idempotency key for all attempts. @param {ApiRequest | undefined} request */
    publish(request: ApiRequest | undefined): Promise<any> | undefined;
    /** @param {ApiRequest | undefined} request */
    remove(request: ApiRequest | undefined): Promise<any> | undefined;
    /** @param {ApiRequest} request */
    read(request: ApiRequest): Promise<any>;
    /** Returns all pages of a list. @param {ApiRequest} request */
    list(request: ApiRequest): Promise<any[]>;
    /**
     * Sends a piece of a stream, or throws a `Failure`. A stream holds up no request of the application, so it gets the
     * full timeout even during an outage.
     * @param {ApiRequest} request
     * @param {(failure: Failure) => boolean} repeats
     * @param {{ maybeDone: boolean, wasSent: boolean }} stream learns what became of the attempts
     */
    sendPiece(request: ApiRequest, repeats: (failure: Failure) => boolean, stream: {
        maybeDone: boolean;
        wasSent: boolean;
    }): Promise<void>;
}
