export type StreamError = Error & {
    code: "stopped" | "failed" | "superseded" | "silent" | "incomplete" | "unreachable" | "no_history" | "refused";
    reason: string | null;
};
/**
 * A Stop gets the name `AbortError`, because SDKs treat such an error as their own Stop.
 * @param {string} topic
 * @param {StreamError["code"]} code
 * @param {string} why
 * @param {string | null} [reason]
 * @returns {StreamError}
 */
export declare function streamError(topic: string, code: StreamError["code"], why: string, reason?: string | null): StreamError;
/** Returns the error of an aborted request. React Native's signals have no `reason`. @param {AbortSignal} signal */
export declare function abortError(signal: AbortSignal): any;
