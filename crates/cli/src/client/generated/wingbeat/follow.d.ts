export type StreamEvent = {
    topic: string;
    event: string;
    payload: any;
};
export type Token = string | null | undefined | Promise<string | null | undefined>;
/**
 * Calls `onEvent` for each event of the topics in `url`, until the returned function is called.
 * @param {string} url such as `/socket/sse?topic=orders:7`
 * @param {(() => Token) | ((skipCache?: boolean) => Token)} token called before each request, for its `Authorization`
 *   header; it gets `true` if a cached token will not do
 * @param {(event: StreamEvent) => void} onEvent
 * @param {{ onError?: (error: Error & { status?: number }) => void }} [options] `onError` is called each time that a stream
 *   ends or does not open; `status` is the HTTP status, but 401 or 403 only if the refusal is final
 * @returns {() => void}
 */
export declare function follow(url: string, token: (() => Token) | ((skipCache?: boolean) => Token), onEvent: (event: StreamEvent) => void, { onError }?: {
    onError?: (error: Error & {
        status?: number;
    }) => void;
}): () => void;
