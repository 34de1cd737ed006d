import type { End, Piece } from "./piece.js";
/** The text of one run of a worker, up to its first missing piece. */
export declare class Attempt {
    id: string;
    /** @type {string[]} the text of each piece, except the first `dropped` ones and empty ones */
    texts: string[];
    dropped: number;
    /** The number of the piece that the text needs next. */
    next: number;
    /** @type {"waiting" | "writing" | "whole" | "incomplete"} the last two follow the worker's last piece */
    progress: "waiting" | "writing" | "whole" | "incomplete";
    /** @param {string} id */
    constructor(id: string);
    get hasEnded(): boolean;
    /** @param {Piece} write @returns {number} the length of the text that was added */
    add({ n, text, end }: Piece): number;
    dropText(): void;
}
export declare class Answer {
    #private;
    id: string;
    attempt: Attempt;
    /** @type {End | null} */
    end: End | null;
    /** @type {string | null} */
    reason: string | null;
    /** @type {string | undefined} the ID of the answer that this one continues */
    continues: string | undefined;
    /** @param {string} id */
    constructor(id: string);
    /** @param {Piece} stop */
    stop({ reason }: Piece): void;
    /** @param {Piece} piece an ask, or a write of the current attempt or a higher one @returns {number} as `Attempt.add` */
    add(piece: Piece): number;
}
export declare class Transcript {
    #private;
    /** @type {Answer | undefined} */
    current: Answer | undefined;
    /**
     * @param {Piece} piece
     * @returns {boolean} whether the piece shows that the current answer is alive. A Stop and a piece that loses do not.
     */
    add(piece: Piece): boolean;
    /**
     * Returns the text of the answers that `answer` continues, or `undefined` unless all of them are here, and complete.
     * @param {Answer} answer
     */
    textBefore(answer: Answer): string | undefined;
}
