export type End = "ok" | "stopped" | "failed";
export type Piece = {
    action: "ask" | "stop" | "write";
    /**
     * "" if the piece names none
     */
    answer: string;
    /**
     * "" if the piece names none
     */
    attempt: string;
    /**
     * the number of a write, from 0
     */
    n?: number;
    text?: string;
    /**
     * the answer that this one continues
     */
    continues?: string;
    end?: End;
    reason?: string;
};
/** @param {unknown} value */
export declare const isId: (value: unknown) => boolean;
/**
 * Returns `undefined` for a payload of any other shape, because another application may use the same event name.
 * @param {unknown} payload
 * @returns {Piece | undefined}
 */
export declare function parsePiece(payload: unknown): Piece | undefined;
/** Whether a piece shows that its answer needs no earlier ones. @param {Piece} piece */
export declare function startsAfresh({ action, n, continues }: Piece): boolean;
