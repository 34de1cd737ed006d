export type Line = {
    text: string;
    alone: boolean;
};
export type Polled = string | {
    binary: string;
};
export type Received = {
    message: Polled;
    /**
     * if not set, a string that begins like JSON is text, and any other is a
     * binary frame in base64
     */
    marksBytes: string | undefined;
};
export type Answer = {
    /**
     * 0 if there was no response
     */
    status: number;
    /**
     * identifies the session
     */
    token?: string;
    messages?: Polled[];
    /**
     * the number of messages in the session so far; Phoenix does not send it
     */
    cursor?: number;
    /**
     * set if binary messages are marked, so that every string is a text message
     */
    binary?: string;
};
/**
 * A transport that carries messages over ordinary HTTP requests, for networks that block WebSockets. To use it only
 * when needed, set the socket's `longPollFallbackMs` option. To always use it, pass it as `transport`.
 */
export declare class LongPoll {
    /** No heartbeats are needed, because a poll fails if the server is gone. */
    skipHeartbeat: boolean;
    readyState: number;
    /** The number of characters that wait to be sent or are being sent. */
    bufferedAmount: number;
    /** @type {"arraybuffer" | "blob"} binary messages are always an ArrayBuffer */
    binaryType: "arraybuffer" | "blob";
    /** How many milliseconds the server may be silent. It answers a poll after ten seconds at the latest. */
    timeout: number;
    /** Whether requests to another origin carry cookies. */
    withCredentials: boolean;
    /** @type {((event: any) => void) | null} */
    onopen: ((event: any) => void) | null;
    /** @type {((event: {data: string | ArrayBuffer}) => void) | null} */
    onmessage: ((event: {
        data: string | ArrayBuffer;
    }) => void) | null;
    /** @type {((cause: any) => void) | null} */
    onerror: ((cause: any) => void) | null;
    /** @type {((closed: {code: number, reason: string, wasClean: boolean}) => void) | null} */
    onclose: ((closed: {
        code: number;
        reason: string;
        wasClean: boolean;
    }) => void) | null;
    /** @type {(() => void) | undefined} called when a part of the response to a poll arrives */
    onprogress: (() => void) | undefined;
    /**
     * @param {string} address of the WebSocket that this replaces
     * @param {string[]} [protocols] ignored, except for a token
     */
    constructor(address: string, protocols?: string[]);
    /**
     * Sends a message. All messages from one task of the event loop are sent in one request.
     * @param {string | ArrayBuffer | ArrayBufferView} frame
     */
    send(frame: string | ArrayBuffer | ArrayBufferView): void;
    /**
     * Sends the remaining messages, and closes. Polls go on until then, because a server takes no more messages while its
     * replies pile up. The server ends the session when there are no more polls.
     * @param {number} [code] 1005 stands for a Close without a code
     * @param {string} [reason]
     */
    close(code?: number, reason?: string): void;
}
