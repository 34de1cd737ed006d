export declare const MAX_REASON_BYTES = 256;
/** Stands for an earlier answer that the server has forgotten. */
export declare const UNKNOWN_ID: string;
export type Ticket = {
    topic: string;
    answer: string;
    continues?: string;
};
export type Ending = {
    end: "ok" | "stopped" | "failed";
    reason: string | null;
};
export type State = {
    answer: string;
    attempt: string;
    end: Ending["end"] | null;
    reason: string | null;
};
/**
 * Identifies one answer. It's plain JSON, so you can return it to the page and pass it through a job queue.
 * @typedef {{ topic: string, answer: string, continues?: string }} Ticket
 */
/**
 * How an answer ended. Only `ok` means that its text is complete.
 * @typedef {{ end: "ok" | "stopped" | "failed", reason: string | null }} Ending
 */
/**
 * The highest answer of a topic, and its highest attempt. A missing ID is empty.
 * @typedef {{ answer: string, attempt: string, end: Ending["end"] | null, reason: string | null }} State
 */
/** @param {unknown} value */
export declare const isId: (value: unknown) => boolean;
/**
 * Returns the time in milliseconds and a random number. The ID exceeds `above` even if this clock is behind.
 * @param {string} above
 * @param {string} random begins with eight random hex digits
 */
export declare function newId(above: string, random: string): string;
/** @param {any} response @param {number} count @returns {(State | null)[]} */
export declare function parseStates({ answers }: any, count: number): (State | null)[];
/**
 * Pages learn nothing about an error that was not meant for them, because its text may be confidential.
 * @param {any} error
 */
export declare function failureReason(error: any): string;
