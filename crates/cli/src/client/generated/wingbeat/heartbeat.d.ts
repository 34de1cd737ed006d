export type Socket = import("./socket.js").Socket;
export declare class Heartbeat {
    /**
     * @param {Socket} socket
     * @param {() => void} handleTimeout called when no sign of life has followed a heartbeat
     */
    constructor(socket: Socket, handleTimeout: () => void);
    /** Sends a heartbeat after one interval, and again one interval after each reply. */
    start(): void;
    /** Stops the heartbeats and the probe, and drops the callbacks of pings without a reply. */
    stop(): void;
    /**
     * Tests the connection with an extra heartbeat, unless a running probe ends sooner.
     * @param {number} [patienceMs] how long the server may be silent; default: a few seconds
     */
    probe(patienceMs?: number): void;
    /** Called when the page is visible again. */
    handleVisible(): void;
    /**
     * Called when a push has waited for a while. That says nothing about the connection, because many pushes get no reply
     * by design. So this sends a heartbeat, whose reply confirms the push, unless another reply has done so.
     * @param {string} ref of the push
     */
    confirm(ref: string): void;
    /** @param {(rttMs: number) => void} callback gets the round-trip time in milliseconds */
    ping(callback: (rttMs: number) => void): void;
    /**
     * Sends a frame, and counts its bytes.
     * @param {import("./transport.js").Connection} conn
     * @param {import("./transport.js").Frame} frame
     * @param {string | null} ref of its message
     */
    send(conn: import("./transport.js").Connection, frame: import("./transport.js").Frame, ref: string | null): void;
    /** Called for each received message. Records it as a sign of life, and ends a running probe. */
    handleFrame(): void;
    /**
     * @param {string | null} ref of any received message
     * @returns the callback of the ping that the message answers, if any
     */
    handleReply(ref: string | null): (() => void) | undefined;
}
