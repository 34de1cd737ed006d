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
};
/**
 * @typedef {object} ApiRequest
 * @property {string} route such as `batch`, or `topic?topic=a`
 * @property {string} [body] JSON; a request without a body is a GET
 * @property {string} [idempotencyKey]
 */
export declare class Server {
    #private;
    /** @param {string | URL} url @param {string} key */
    constructor(url: string | URL, key: string);
    /**
     * Makes one attempt. Returns the JSON object of a response with status 200, or throws a `Failure`.
     * @param {ApiRequest} request
     * @param {number} timeoutMs
     * @returns {Promise<any>}
     */
    send({ route, body, idempotencyKey }: ApiRequest, timeoutMs: number): Promise<any>;
}
