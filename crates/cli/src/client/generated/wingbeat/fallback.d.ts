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
    /** The connection is open. Only a message from the server shows that it works, so a ping asks for one. */
    handleOpen(): void;
    /** Called for each received message, which shows that the transport works. */
    handleFrame(): void;
    /**
     * The connection has closed.
     * @returns {boolean} whether to connect with long polling at once
     */
    handleClose(): boolean;
    /** Ends the time limit of the current connection. */
    cancel(): void;
    /** The application has chosen another first transport, which must be tried, too. */
    reset(): void;
}
