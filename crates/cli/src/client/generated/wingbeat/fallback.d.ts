export type Socket = import("./socket.js").Socket;
export type Transport = import("./transport.js").Transport;
export type Store = Pick<Storage, "getItem" | "setItem"> & Partial<Pick<Storage, "removeItem">>;
/** @typedef {Pick<Storage, "getItem" | "setItem"> & Partial<Pick<Storage, "removeItem">>} Store */
export declare class Fallback {
    /**
     * @param {Socket} socket its `longPollFallbackMs` is the time limit to open, and for the first message; without
     *   this option, the socket never falls back
     * @param {Store | undefined} store default: the session storage of the page
     * @param {() => void} handleOverdue called when the time limit has passed
     */
    constructor(socket: Socket, store: Store | undefined, handleOverdue: () => void);
    /**
     * Chooses the transport for the next connection.
     * @param {Transport} first the transport that the application has chosen
     * @returns {Transport} the transport to use
     */
    choose(first: Transport): Transport;
    /** Whether the next connection uses long polling. */
    isActive(): boolean | undefined;
    /** Called when the connection opens. Tests a new WebSocket with a heartbeat, or records that long polling works. */
    handleOpen(): void;
    /** Called for each received message, which shows that the transport works. */
    handleFrame(): void;
    /**
     * Called when the connection has closed. Decides which transport the next connection uses.
     * @returns {boolean} whether to connect with long polling at once
     */
    handleClose(): boolean;
    /** Stops testing the current connection, so that its time limit no longer causes a switch to long polling. */
    cancel(): void;
    /** Called when the application sets a new transport, which the next connection tries before long polling. */
    reset(): void;
}
