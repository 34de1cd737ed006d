/** Why an attempt failed. `Api` turns the last one of a call into a `WingbeatError`. */
export declare class Failure extends Error {
    code: string;
    status: number | undefined;
    retryAfterMs: number | null | undefined;
    /** Whether a repetition can succeed. */
    isTransient: boolean;
    /** Whether the server may have carried out the request. */
    isUncertain: boolean;
    /** Whether Wingbeat itself has responded, and blames the caller. */
    isFromHealthyServer: boolean;
    /**
     * @param {string} message
     * @param {{ code: string, status?: number, retryAfterMs?: number | null, isTransient?: boolean,
     *   isUncertain?: boolean, isFromHealthyServer?: boolean, cause?: unknown }} details
     */
    constructor(message: string, details: {
        code: string;
        status?: number;
        retryAfterMs?: number | null;
        isTransient?: boolean;
        isUncertain?: boolean;
        isFromHealthyServer?: boolean;
        cause?: unknown;
    });
}
/** No complete response came before the call's deadline. */
export declare function timeoutFailure(): Failure;
/**
 * The HTTP client has reported an error.
 * @param {any} error
 * @param {boolean} [isSent] whether the request was written to a connection, if the transport knows that
 */
export declare function connectionFailure(error: any, isSent?: boolean): Failure;
/**
 * The response is an error, or does not come from the API.
 * @param {number} status
 * @param {any} body the parsed JSON, if any
 * @param {string | null} retryAfter that header
 */
export declare function responseFailure(status: number, body: any, retryAfter: string | null): Failure;
/**
 * Returns the error that the application gets.
 * @param {unknown} error
 * @param {{ maybeDone: boolean, wasSent: boolean }} call
 */
export declare function publicError(error: unknown, { maybeDone, wasSent }: {
    maybeDone: boolean;
    wasSent: boolean;
}): unknown;
/**
 * A proxy's maintenance page may ask for an hour, which would hold up every answer of the process.
 * @param {unknown} error
 */
export declare function backgroundDelayMs(error: unknown): number;
