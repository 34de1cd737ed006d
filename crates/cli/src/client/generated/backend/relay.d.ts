export type Piece = import("./pieces.js").Piece;
/** @typedef {import("./pieces.js").Piece} Piece */
export declare class Relay {
    #private;
    /** Whether the page may have got a piece. */
    maybeDone: boolean;
    /** Whether any attempt may have been written to a connection. */
    wasSent: boolean;
    /** @param {unknown} topic @param {import("./sender.js").Sender} sender */
    constructor(topic: unknown, sender: import("./sender.js").Sender);
    /**
     * Returns when the iterator has ended and its text is sent. Throws the iterator's error, or else a `Failure`.
     * @param {AsyncIterable<unknown> | Iterable<unknown>} chunks
     */
    run(chunks: AsyncIterable<unknown> | Iterable<unknown>): Promise<void>;
}
