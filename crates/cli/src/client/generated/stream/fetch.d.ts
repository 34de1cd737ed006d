import type { Socket } from "../wingbeat.js";
/** @import { Socket } from "../wingbeat.js" */
/**
 * Returns a `fetch` function that reads AI answers from Wingbeat, for an SDK that expects a streamed response.
 *
 * ```js
 * const transport = new DefaultChatTransport({ fetch: resumableFetch(socket) });
 * ```
 *
 * When your backend responds with a 202 and a ticket, the function returns a 200 `text/event-stream` response that
 * streams the answer's text. All other responses pass through unchanged. The body ends normally only if the answer is
 * complete. Otherwise, reading it fails with a `StreamError`.
 *
 * For a `GET`, the text begins with the answers that this one continues, because an SDK rebuilds a resumed message from
 * the stream alone.
 *
 * While the socket is disconnected, the stream pauses and `silenceMs` doesn't apply. To stop waiting, abort the
 * request's signal or cancel the body. The worker keeps running.
 * @param {Socket} socket A Wingbeat socket. One from the `phoenix` package doesn't work.
 * @param {{fetch?: typeof globalThis.fetch, silenceMs?: number}} [options] `fetch` sends requests to your backend, and
 *   defaults to the global `fetch`. `silenceMs` is how many milliseconds to wait for the next piece, and defaults to
 *   60,000.
 * @returns {(input: RequestInfo | URL, init?: RequestInit) => Promise<Response>}
 */
export declare function resumableFetch(socket: Socket, { fetch, silenceMs }?: {
    fetch?: typeof globalThis.fetch;
    silenceMs?: number;
}): (input: RequestInfo | URL, init?: RequestInit) => Promise<Response>;
