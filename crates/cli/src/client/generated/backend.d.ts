import { BaseApi } from "./backend/api.js";
export { AnswerFailed, WingbeatError } from "./backend/error.js";
export type Ticket = import("./backend/lifecycle.js").Ticket;
export type Ending = import("./backend/lifecycle.js").Ending;
/** @typedef {import("./backend/lifecycle.js").Ticket} Ticket */
/** @typedef {import("./backend/lifecycle.js").Ending} Ending */
/**
 * A client of the HTTP API. Create one, and share it.
 *
 * A call repeats its request after a failed or silent connection, 408, 429, 502, 503 or 504, until `timeoutMs` has
 * passed. Then it rejects with a `WingbeatError`. After a call has timed out, each later call waits at most a tenth of
 * the timeout, until Wingbeat responds again. Calls that remove users always get the full timeout.
 *
 * Up to 32 calls run at once, and 128 more that remove users. Further calls wait for their turn.
 */
export declare class Api extends BaseApi {
    /**
     * @param {string | URL} url the server, without `/api`, such as `http://127.0.0.1:4000`
     * @param {string} key one of the server's API keys
     * @param {import("./backend/api.js").ApiOptions} [options]
     */
    constructor(url: string | URL, key: string, options?: import("./backend/api.js").ApiOptions);
}
/**
 * Returns a token for a user.
 * @param {string | Uint8Array} secret the server's `--jwt-secret`, or the decoded bytes of `--jwt-secret-base64`
 * @param {string | number | bigint} user
 * @param {import("./backend/token.js").TokenOptions} [options]
 * @returns {Promise<string>}
 */
export declare function signToken(secret: string | Uint8Array, user: string | number | bigint, options?: import("./backend/token.js").TokenOptions): Promise<string>;
