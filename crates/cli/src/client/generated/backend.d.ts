import { BaseApi } from "./backend/api.js";
export { AnswerFailed, WingbeatError } from "./backend/error.js";
export type Ticket = import("./backend/lifecycle.js").Ticket;
export type Ending = import("./backend/lifecycle.js").Ending;
/** @typedef {import("./backend/lifecycle.js").Ticket} Ticket */
/** @typedef {import("./backend/lifecycle.js").Ending} Ending */
/**
 * A client for a Wingbeat server's HTTP API. Create one, and share it across your program.
 *
 * ```js
 * const api = new Api("http://127.0.0.1:4000", process.env.WINGBEAT_API_KEY);
 * await api.broadcast("inbox:7", "mail", { unread: 3 });
 * ```
 *
 * A call that fails rejects with a `WingbeatError`, as does a call with a value that the server would reject. An
 * argument of the wrong type causes a `TypeError`. If the server applies a revocation but can't store it, the call
 * succeeds and logs an error with `console.error`.
 *
 * ## Retries
 *
 * A call retries after a connection failure and after the statuses 408, 429, 502, 503 and 504, until `timeoutMs` has
 * passed. Every attempt of a broadcast or batch carries the same idempotency key. If the server's `Retry-After` header
 * asks for a wait that would exceed the timeout, the call fails immediately.
 *
 * If an attempt gets no response within half the timeout, the call retries on a new connection. A connection that has
 * been idle for 30 seconds is never reused, because a firewall may have dropped it.
 *
 * After a call has timed out, each later call waits at most a tenth of the timeout, until Wingbeat responds again. This
 * keeps an outage from tying up your backend. Calls that remove users always get the full timeout, and so does the
 * first call after a minute without a timeout.
 *
 * ## Concurrent calls
 *
 * An `Api` sends up to 32 requests at a time and queues the rest, so concurrent broadcasts can arrive in any order.
 * Calls that remove users can take a second each, so they have a separate limit of 128 and never hold up a broadcast.
 *
 * A call's timeout starts when its turn comes. If the server stops responding, calls that have waited longer than the
 * timeout fail without being sent. If a burst exceeds the server's rate limit, its calls keep retrying for up to 60
 * seconds, as long as some of them succeed.
 *
 * ## Runtimes
 *
 * On Node.js, Deno and Bun, requests are sent with `node:http`. On edge runtimes such as Cloudflare Workers, they're
 * sent with `fetch`, which decides which connection to use.
 */
export declare class Api extends BaseApi {
    /**
     * Creates a client.
     * @param {string | URL} url The server's base URL without `/api`, such as `http://127.0.0.1:4000`.
     * @param {string} key One of the server's API keys. A trailing line ending is ignored.
     * @param {import("./backend/api.js").ApiOptions} [options]
     */
    constructor(url: string | URL, key: string, options?: import("./backend/api.js").ApiOptions);
}
/**
 * Signs a token that a user's client can connect with. This doesn't make a request to the server.
 *
 * ```js
 * const token = await signToken(process.env.WINGBEAT_JWT_SECRET, user.id, { topics: { "team:1": ["presence"] } });
 * ```
 *
 * The promise rejects if the token would exceed the server's limits or has an unknown permission.
 * @param {string | Uint8Array} secret The server's `--jwt-secret`, or the decoded bytes of its `--jwt-secret-base64`. A
 *   string's trailing line ending is ignored.
 * @param {string | number | bigint} user The user's ID.
 * @param {import("./backend/token.js").TokenOptions} [options]
 * @returns {Promise<string>}
 */
export declare function signToken(secret: string | Uint8Array, user: string | number | bigint, options?: import("./backend/token.js").TokenOptions): Promise<string>;
