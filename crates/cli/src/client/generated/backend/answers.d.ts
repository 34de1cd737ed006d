export type Ticket = import("./lifecycle.js").Ticket;
/** @typedef {import("./lifecycle.js").Ticket} Ticket */
export declare class Answers {
    #private;
    /**
     * @param {import("./sender.js").Sender} sender
     * @param {import("./transport.js").Transport} transport
     * @param {number} timeoutMs
     */
    constructor(sender: import("./sender.js").Sender, transport: import("./transport.js").Transport, timeoutMs: number);
    /** @param {unknown} given @param {{ continues?: boolean }} options @returns {Promise<Ticket>} */
    begin(given: unknown, options: {
        continues?: boolean;
    }): Promise<Ticket>;
    /** @param {unknown} given @returns {Promise<Ticket | null>} */
    find(given: unknown): Promise<Ticket | null>;
    /** @param {unknown} ticket @param {unknown} givenReason */
    stop(ticket: unknown, givenReason: unknown): Promise<void>;
    /** @param {unknown} ticket @param {unknown} chunks @param {{ onEnd?: import("./relay.js").OnEnd }} options */
    stream(ticket: unknown, chunks: unknown, options: {
        onEnd?: import("./relay.js").OnEnd;
    }): Promise<import("./lifecycle.js").Ending>;
    /** @param {unknown} ticket @param {unknown} chunks @param {import("./api.js").RespondOptions} options */
    respond(ticket: unknown, chunks: unknown, options: import("./api.js").RespondOptions): ReadableStream<Uint8Array<ArrayBufferLike>>;
    close(): Promise<void>;
}
