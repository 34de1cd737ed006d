export type StreamEvent = {
    topic: string;
    event: string;
    payload: any;
};
export type Token = string | undefined | Promise<string | undefined>;
/**
 * Calls `onEvent` for each event of the topics in `url`, until the returned function is called.
 * @param {string} url such as `/socket/sse?topic=orders:7`
 * @param {(() => Token) | ((skipCache?: boolean) => Token)} token called before each request, for its parameter `token`;
 *   after a refusal, it gets `true`
 * @param {(event: StreamEvent) => void} onEvent
 * @param {{ onError?: (error: Error & { status?: number }) => void }} [options] `onError` is called each time that a stream
 *   ends or does not open; `status` is the HTTP status of a refusal
 * @returns {() => void}
 */
export declare function follow(url: string, token: (() => Token) | ((skipCache?: boolean) => Token), onEvent: (event: StreamEvent) => void, { onError }?: {
    onError?: (error: Error & {
        status?: number;
    }) => void;
}): () => void;
