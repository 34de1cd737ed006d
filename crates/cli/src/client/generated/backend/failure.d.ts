/** Why an attempt failed. `Api` turns the last one of a call into a `WingbeatError`. */
export declare class Failure extends Error {
    code: string;
    status: number | undefined;
    /** The part of the request that the server blames. */
    field: string | null | undefined;
    retryAfterMs: number | null | undefined;
    /** Whether a repetition can succeed. */
    isTransient: boolean;
    /** Whether the server may have carried out the request. */
    isUncertain: boolean;
    /**
     * @param {string} message
     * @param {{ code: string, status?: number, field?: string | null, retryAfterMs?: number | null,
     *   isTransient?: boolean, isUncertain?: boolean, cause?: unknown }} details
     */
    constructor(message: string, { code, status, field, retryAfterMs, isTransient, isUncertain, cause }: {
        code: string;
        status?: number;
        field?: string | null;
        retryAfterMs?: number | null;
        isTransient?: boolean;
        isUncertain?: boolean;
        cause?: unknown;
    });
}
/** No complete response came before the call's deadline. */
export declare function timeoutFailure(): Failure;
/** `fetch` has thrown. @param {any} cause */
export declare function connectionFailure(cause: any): Failure;
/**
 * The response is an error, or does not come from the API.
 * @param {Response} response
 * @param {any} body the parsed JSON, if any
 */
export declare function responseFailure({ status, headers }: Response, body: any): Failure;
