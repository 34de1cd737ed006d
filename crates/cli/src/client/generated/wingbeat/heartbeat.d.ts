export type Socket = import("./socket.js").Socket;
export declare class Heartbeat {
    /**
     * @param {Socket} socket
     * @param {() => void} handleTimeout called when no sign of life has followed a heartbeat
     */
    constructor(socket: Socket, handleTimeout: () => void);
    /** Sends a heartbeat after one interval, and again one interval after each reply. */
    start(): void;
    /** Also drops the callbacks of pings without a reply. */
    stop(): void;
    /** Tests the connection, unless a test is running. */
    probe(): void;
    /** A push has timed out. Many pushes get no reply by design, so a server that was just heard is not tested. */
    handleTimeout(): void;
    /** @param {(rttMs: number) => void} callback gets the round-trip time in milliseconds */
    ping(callback: (rttMs: number) => void): void;
    /**
     * Sends a frame, and counts its bytes.
     * @param {import("./transport.js").Connection} conn
     * @param {import("./transport.js").Frame} frame
     */
    send(conn: import("./transport.js").Connection, frame: import("./transport.js").Frame): void;
    /** A message has come. */
    handleFrame(): void;
    /**
     * @param {string | null} ref of any received message
     * @returns the callback of the ping that the message answers, if any
     */
    handleReply(ref: string | null): (() => void) | undefined;
}
