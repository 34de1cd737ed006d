export type ApiRequest = import("./transport.js").ApiRequest;
export type Failure = import("./failure.js").Failure;
export declare class Sender {
    #private;
    /** @param {import("./transport.js").Transport} transport @param {number} timeoutMs */
    constructor(transport: import("./transport.js").Transport, timeoutMs: number);
    /** Sends messages, with one idempotency key for all attempts. @param {ApiRequest | undefined} request */
    publish(request: ApiRequest | undefined): Promise<any> | undefined;
    /**
     * Reads, and lets `reply` publish within the same call.
     * @template T
     * @param {ApiRequest} request
     * @param {(response: any, publish: (request: ApiRequest) => Promise<unknown>) => Promise<T>} reply
     */
    converse<T>(request: ApiRequest, reply: (response: any, publish: (request: ApiRequest) => Promise<unknown>) => Promise<T>): Promise<T>;
    /** @param {ApiRequest | undefined} request */
    remove(request: ApiRequest | undefined): Promise<any> | undefined;
    /** @param {ApiRequest} request */
    read(request: ApiRequest): Promise<any>;
    /** Returns all pages of a list. @param {ApiRequest} request */
    list(request: ApiRequest): Promise<any[]>;
    /**
     * Sends a batch of pieces, and returns what became of it.
     * @param {ApiRequest} request
     * @returns {Promise<{ error: unknown, maybeDone: boolean, wasSent: boolean }>}
     */
    sendPieces(request: ApiRequest): Promise<{
        error: unknown;
        maybeDone: boolean;
        wasSent: boolean;
    }>;
    /** Returns the states of answers, or throws a `Failure`. @param {ApiRequest} request */
    poll(request: ApiRequest): Promise<any>;
}
