import { Failure } from "./failure.js";
/** The most text that can wait during an outage, in bytes of UTF-8. */
export declare const MAX_BUFFER_BYTES: number;
/** Steady text gathers for this long. A longer time between two chunks is a pause. */
export declare const INTERVAL_MS = 100;
export type Ending = import("./lifecycle.js").Ending;
export type Piece = {
    answer: string;
    attempt: string;
    n: number;
    text: string;
    continues?: string;
    end?: Ending["end"];
    reason?: string;
};
/** @typedef {import("./lifecycle.js").Ending} Ending */
/**
 * @typedef {{ answer: string, attempt: string, n: number, text: string, continues?: string, end?: Ending["end"],
 *   reason?: string }} Piece
 */
export declare class Pieces {
    #private;
    /** @type {Failure | undefined} why text was lost; a page cannot use what follows a hole, so later pieces are empty */
    failure: Failure | undefined;
    /** @type {((text: string) => void) | undefined} gets all text in whole characters, even after a failure */
    onText: ((text: string) => void) | undefined;
    /** Whether the next piece gains nothing by waiting: it follows a pause, is full, or leads to the end. */
    get isUrgent(): boolean;
    get isFarAhead(): boolean;
    /** Until this call, text only gathers. @param {string} answer @param {string} attempt @param {string} [continues] */
    start(answer: string, attempt: string, continues?: string): void;
    /**
     * Adds text, or bytes of UTF-8. Whatever is not valid Unicode becomes U+FFFD.
     * @param {unknown} chunk
     * @param {number} now
     */
    add(chunk: unknown, now: number): void;
    /** Drops too much text, and skips a number, so that the page notices. */
    limitBuffer(): void;
    /** @param {Ending} ending */
    finish(ending: Ending): void;
    /** @param {number} now */
    hasPiece(now: number): boolean;
    /** Returns the next piece, which may be empty. @param {number} now */
    take(now: number): Piece;
    /** Drops the text that waits and all later text. @param {Failure} failure */
    handleRejected(failure: Failure): void;
    /** Adds another last piece, because the server has rejected the first one for its text. */
    repeatEnding(): void;
    hurryKeepAlive(): void;
}
