/** How much of an answer may wait for a page that does not read it. */
export declare const MAX_UNREAD_BYTES: number;
export declare class Body {
    #private;
    /** @type {ReadableStream<Uint8Array>} */
    stream: ReadableStream<Uint8Array>;
    /** @param {() => void} onCancel */
    constructor(onCancel: () => void);
    get isFull(): boolean;
    /** @param {string} text */
    write(text: string): void;
    close(): void;
    /** Fails once the page has read the text so far, because the error of a stream discards its queue. @param {Error} error */
    fail(error: Error): void;
    /** Fails at once. @param {unknown} error */
    abort(error: unknown): void;
}
