import type { Socket } from "./wingbeat.js";
export type StreamError = Error & {
    code: "silent" | "incomplete" | "failed" | "no_history" | "refused";
};
/**
 * Returns a `fetch` for an SDK that reads a streamed response. If the backend returns 202 with `{topic}`, the response
 * has the status 200, and its body is the text that the backend streams to that topic. The body is complete, or fails
 * with a `StreamError`. Every other response is returned unchanged.
 * @param {Socket} socket
 * @param {{fetch?: typeof globalThis.fetch, silenceMs?: number}} [options] `fetch` sends the request to the backend.
 *   `silenceMs` is how long the page waits for the next piece while it is connected; default 60,000.
 * @returns {(input: RequestInfo | URL, init?: RequestInit) => Promise<Response>}
 */
export declare function resumableFetch(socket: Socket, { fetch, silenceMs }?: {
    fetch?: typeof globalThis.fetch;
    silenceMs?: number;
}): (input: RequestInfo | URL, init?: RequestInit) => Promise<Response>;
