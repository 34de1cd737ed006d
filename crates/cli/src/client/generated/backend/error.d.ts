/** Ends the message of an error if no attempt was written to a connection. */
export declare const NEVER_SENT = "the request was never sent";
/** The error for an HTTP API call that is invalid, or that still fails after its retries. */
export declare class WingbeatError extends Error {
    /**
     * The server's `error` value, such as `invalid` or `rate_limited`. It's `timeout` if no response arrived in time,
     * or `connection` if the connection failed or the response came from a proxy.
     */
    code: string;
    /**
     * The HTTP status of the last attempt, which may come from a proxy, or `null` if there was no response. An invalid
     * call is never sent, and has the status that the server would return.
     */
    status: number | null;
    /** The retry delay that the server requested, in milliseconds, or `null` if it didn't request one. */
    retryAfterMs: number | null;
    /**
     * Whether the call may have taken effect, fully or in part, despite the error. If no attempt was written to a
     * connection, this is `false` and the message says that the request "was never sent".
     */
    maybeDone: boolean;
    /**
     * @param {string} message
     * @param {{ code: string, status?: number | null, retryAfterMs?: number | null, maybeDone?: boolean,
     *   cause?: unknown }} details
     */
    constructor(message: string, { code, status, retryAfterMs, maybeDone, cause }: {
        code: string;
        status?: number | null;
        retryAfterMs?: number | null;
        maybeDone?: boolean;
        cause?: unknown;
    });
}
/**
 * An error that tells pages why an answer failed. Throw it in the iterator that you pass to `Api.stream`. Pages never
 * see the text of any other error.
 */
export declare class AnswerFailed extends Error {
    /** A short code that the page can turn into a message, such as `quota`. Pages get its first 256 bytes. */
    reason: string;
    /** @param {string} reason @param {{ cause?: unknown }} [options] */
    constructor(reason: string, options?: {
        cause?: unknown;
    });
}
