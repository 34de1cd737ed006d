export type Stream = {
    /**
     * the JSON of each message up to its payload
     */
    prefix: string;
    pieces: import("./pieces.js").Pieces;
    /**
     * whether the page may have got a piece
     */
    maybeDone: boolean;
    /**
     * whether any attempt may have been written to a connection
     */
    wasSent: boolean;
    endedAt: number;
    /**
     * why the sender has given up
     */
    error?: unknown;
    /**
     * lets a writer go on that is far ahead of the server
     */
    release?: () => void;
    onRemoved?: () => void;
};
export type Message = {
    stream: Stream;
    json: string;
    bytes: number;
    hasText: boolean;
    isLast: boolean;
};
/**
 * An answer on its way to a topic.
 * @typedef {object} Stream
 * @property {string} prefix the JSON of each message up to its payload
 * @property {import("./pieces.js").Pieces} pieces
 * @property {boolean} maybeDone whether the page may have got a piece
 * @property {boolean} wasSent whether any attempt may have been written to a connection
 * @property {number} endedAt
 * @property {unknown} [error] why the sender has given up
 * @property {() => void} [release] lets a writer go on that is far ahead of the server
 * @property {() => void} [onRemoved]
 */
/**
 * It stays the same until it is sent or rejected, so repeating it is safe.
 * @typedef {{ stream: Stream, json: string, bytes: number, hasText: boolean, isLast: boolean }} Message
 */
/** Has timers only while there are streams. */
export declare class PieceSender {
    #private;
    isPaced: boolean;
    /**
     * @param {import("./sender.js").Sender} sender
     * @param {number} timeoutMs
     * @param {boolean} isPaced false for the fake, which must not wait for timers
     */
    constructor(sender: import("./sender.js").Sender, timeoutMs: number, isPaced: boolean);
    /** @param {string} topic @param {import("./pieces.js").Pieces} pieces @returns {Stream} */
    open(topic: string, pieces: import("./pieces.js").Pieces): Stream;
    /**
     * Returns a promise if the writer has to wait. It never waits during an outage, so the model can finish.
     * @param {Stream} stream
     * @param {unknown} chunk
     * @returns {Promise<void> | undefined}
     */
    write(stream: Stream, chunk: unknown): Promise<void> | undefined;
    /**
     * Resolves when the last piece is sent or given up, with the reason if text was not delivered.
     * @param {Stream} stream
     * @param {import("./lifecycle.js").Ending} ending
     */
    finish(stream: Stream, ending: import("./lifecycle.js").Ending): Promise<{} | undefined>;
    /** Sends the next piece without waiting for the interval. @param {Stream} stream */
    hurry(stream: Stream): void;
}
