export type Piece = import("./pieces.js").Piece;
/** @typedef {import("./pieces.js").Piece} Piece */
export declare class Relay {
    #private;
    /** Whether the page may have got a piece. */
    maybeDone: boolean;
    /** @param {string} topic @param {import("./server.js").Server} server @param {number} timeoutMs */
    constructor(topic: string, server: import("./server.js").Server, timeoutMs: number);
    /**
     * Returns when the iterator has ended and its text is sent. Throws the iterator's error, or else a `Failure`.
     * @param {AsyncIterable<unknown> | Iterable<unknown>} chunks
     */
    run(chunks: AsyncIterable<unknown> | Iterable<unknown>): Promise<void>;
}
