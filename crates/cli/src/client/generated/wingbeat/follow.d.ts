export type StreamEvent = {
    topic: string;
    event: string;
    payload: any;
};
export type Token = string | null | undefined | Promise<string | null | undefined>;
/**
 * Subscribes to topics with server-sent events, and keeps reconnecting until you call the returned function.
 *
 * ```js
 * const stop = follow("/socket/sse?topic=orders:7", token, ({ topic, event, payload }) => show(payload));
 * ```
 *
 * `follow` reconnects whenever the stream ends, is rejected, or delivers no data for 35 seconds. Before reconnecting,
 * it waits for the delay the server requested, or 1 to 5 seconds by default. Each request includes the last event ID,
 * so that the server can send missed messages, and a random parameter, so that no cache can serve it. When a token
 * expires, `follow` opens a new stream within 2.5 seconds.
 *
 * If the server kicks the client from one of several topics, or rejects one of them after a reconnect, the stream stays
 * open. `follow` doesn't resubscribe to that topic until the next time it opens a stream. If the client was kicked or
 * lacked a permission, `follow` fetches a fresh token for that stream. After a `phx_close` with the reason `revoked`, it
 * opens such a stream within 2 seconds, because the new token may still allow the topic.
 *
 * `follow` closes its connection when the user leaves the page, and resumes from the last event if they return with the
 * Back button.
 * @param {string} url The stream's URL, such as `/socket/sse?topic=orders:7`. In Node.js, it must be absolute.
 * @param {(() => Token) | ((skipCache?: boolean) => Token)} token Returns the token for each request's `Authorization`
 *   header. It receives `true` if it must skip its cache.
 * @param {(event: StreamEvent) => void} onEvent Runs for each event.
 * @param {{ onError?: (error: Error & { status?: number }) => void }} [options] `onError` runs whenever a stream ends
 *   or fails to open. If the server returned a status other than 200, it's in the error's `status` field. A 401 or 403
 *   appears there only once the server has rejected even a fresh token.
 * @returns {() => void} A function that closes the stream.
 */
export declare function follow(url: string, token: (() => Token) | ((skipCache?: boolean) => Token), onEvent: (event: StreamEvent) => void, { onError }?: {
    onError?: (error: Error & {
        status?: number;
    }) => void;
}): () => void;
