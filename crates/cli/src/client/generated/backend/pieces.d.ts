/** The most text that can wait to be sent, in bytes of UTF-8. */
export declare const MAX_BUFFER_BYTES: number;
export type Piece = {
    n: number;
    text: string;
    end?: "ok" | "failed";
};
/** @typedef {{ n: number, text: string, end?: "ok" | "failed" }} Piece */
export declare class Pieces {
    #private;
    /** Whether text was dropped. A page cannot use what follows a hole, so later pieces are empty. */
    hasHole: boolean;
    /** Whether there is text or the end to send. */
    get hasNews(): boolean;
    /** Whether the text that waits fills a piece. */
    get hasFullPiece(): boolean;
    /** Adds text, or bytes of UTF-8. Whatever is not valid Unicode becomes U+FFFD. @param {unknown} chunk */
    add(chunk: unknown): void;
    /** @param {"ok" | "failed"} end */
    finish(end: "ok" | "failed"): void;
    /** Drops the text that waits and all later text, and skips a number, so that the page notices. */
    leaveHole(): void;
    /** Returns the next piece, which may be empty. @returns {Piece} */
    take(): Piece;
}
