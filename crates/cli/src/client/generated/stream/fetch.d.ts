import type { Socket } from "../wingbeat.js";
import type { TopicToken } from "./token.js";
/** @import { Socket } from "../wingbeat.js" */
/** @import { TopicToken } from "./token.js" */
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
 * While the socket is disconnected, the stream pauses. It fails with `unreachable` if the page can't join the topic
 * within `silenceMs`, or can't rejoin it within `silenceMs` or 60 seconds, whichever is longer. That time doesn't run
 * while the page is hidden or offline, or after `socket.disconnect()`. To stop waiting, abort the request's signal or
 * cancel the body. The worker keeps running.
 * @param {Socket} socket A Wingbeat socket. One from the `phoenix` package doesn't work.
 * @param {{fetch?: typeof globalThis.fetch, silenceMs?: number, token?: TopicToken}} [options] `fetch` sends requests
 *   to your backend, and defaults to the global `fetch`. `silenceMs` is how many milliseconds to wait for the next
 *   piece, and defaults to 60,000. `token` is a topic token, or a function that returns one. Without it, the function
 *   uses the token of a watcher on the same topic, if there is one.
 * @returns {(input: RequestInfo | URL, init?: RequestInit) => Promise<Response>}
 */
export declare function resumableFetch(socket: Socket, { fetch, silenceMs, token }?: {
    fetch?: typeof globalThis.fetch;
    silenceMs?: number;
    token?: TopicToken;
}): (input: RequestInfo | URL, init?: RequestInit) => Promise<Response>;
