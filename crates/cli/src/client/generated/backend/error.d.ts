/** Ends the message of an error if no attempt was written to a connection. */
export declare const NEVER_SENT = "the request was never sent";
/** A call of the HTTP API is invalid, or has failed after the retries that the rules allow. */
export declare class WingbeatError extends Error {
    /** The server's `error`, such as `invalid`. If Wingbeat did not answer, `connection` or `timeout`. */
    code: string;
    /**
     * The HTTP status of the last response, which may be a proxy's; `null` if there was none. An invalid call is not
     * sent, and has the status that the server would return.
     */
    status: number | null;
    /** How long the server asked callers to wait; `null` if it did not ask. */
    retryAfterMs: number | null;
    /** Whether the call may have taken effect, in whole or in part, even though it failed. */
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
/** Throw this in the iterator of `stream` to tell pages why the answer failed. They see no other error's text. */
export declare class AnswerFailed extends Error {
    /** A short code that the page can turn into a message, such as `quota`. Pages get its first 256 bytes. */
    reason: string;
    /** @param {string} reason @param {{ cause?: unknown }} [options] */
    constructor(reason: string, options?: {
        cause?: unknown;
    });
}
