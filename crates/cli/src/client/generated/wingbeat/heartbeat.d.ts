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
    /** Sends an extra heartbeat with a short timeout to test the connection, unless such a probe is running. */
    probe(): void;
    /**
     * Called when a push has timed out. Probes the connection, unless a message has arrived recently: many pushes get no
     * reply by design.
     */
    handleTimeout(): void;
    /** @param {(rttMs: number) => void} callback gets the round-trip time in milliseconds */
    ping(callback: (rttMs: number) => void): void;
    /**
     * Sends a frame, and counts its bytes.
     * @param {import("./transport.js").Connection} conn
     * @param {import("./transport.js").Frame} frame
     */
    send(conn: import("./transport.js").Connection, frame: import("./transport.js").Frame): void;
    /** Called for each received message. Records it as a sign of life, and ends a running probe. */
    handleFrame(): void;
    /**
     * @param {string | null} ref of any received message
     * @returns the callback of the ping that the message answers, if any
     */
    handleReply(ref: string | null): (() => void) | undefined;
}
