export declare class Body {
    #private;
    /** @type {ReadableStream<Uint8Array>} */
    stream: ReadableStream<Uint8Array>;
    /** @param {number} maxUnreadBytes @param {() => void} [onCancel] */
    constructor(maxUnreadBytes: number, onCancel?: () => void);
    get isFull(): boolean;
    /** @param {string} text */
    write(text: string): void;
    close(): void;
    /** Fails once the text so far is read, because the error of a stream discards its queue. @param {Error} error */
    fail(error: Error): void;
    /** Fails at once. @param {unknown} error */
    abort(error: unknown): void;
}
