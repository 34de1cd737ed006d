import type { Socket } from "../wingbeat.js";
/** @import { Socket } from "../wingbeat.js" */
/**
 * Returns a `fetch` for an SDK that reads a streamed response. If the backend returns 202 with a ticket, the response has
 * the status 200, and its body is the text of that answer. The body ends normally only if the answer is complete.
 * Otherwise it fails with a `StreamError`. Every other response is returned unchanged.
 *
 * The body of a GET begins with the answers that this one continues, because an SDK rebuilds a resumed message from it.
 * @param {Socket} socket
 * @param {{fetch?: typeof globalThis.fetch, silenceMs?: number}} [options] `fetch` sends the request to the backend.
 *   `silenceMs` is how long the page waits for the next piece while it is connected; default 60,000.
 * @returns {(input: RequestInfo | URL, init?: RequestInit) => Promise<Response>}
 */
export declare function resumableFetch(socket: Socket, { fetch, silenceMs }?: {
    fetch?: typeof globalThis.fetch;
    silenceMs?: number;
}): (input: RequestInfo | URL, init?: RequestInit) => Promise<Response>;
