import type { Params } from "./params.js";
import type { Socket, SocketOptions } from "./socket.js";
import type { TokenCall } from "./token.js";
import type { Transport } from "./transport.js";
export declare class Connector {
    /** Whether the current attempt waits for its params. */
    needsParams: boolean;
    /** @type {Params | undefined} the params of the latest connection */
    params: Params | undefined;
    /**
     * @param {Socket} socket
     * @param {SocketOptions} options
     */
    constructor(socket: Socket, options: SocketOptions);
    /** Connects, and stays connected until `stop`. */
    start(): void;
    /**
     * Disconnects, and does not reconnect until `start`.
     * @param {number} [code] of the close frame
     * @param {string} [reason] of the close frame
     */
    stop(code?: number, reason?: string): void;
    /** @param {Transport} transport */
    replaceTransport(transport: Transport): void;
    /** Whether a connection is open, or an attempt to connect is running. */
    isLive(): boolean;
    /**
     * Asks the application for the params and the token. Drops the result if the attempt has changed meanwhile.
     * @param {(params: Params, token: string | undefined, call: TokenCall) => void} then
     * @param {(cause: unknown, round: number) => void} handleFailure
     */
    withCredentials(then: (params: Params, token: string | undefined, call: TokenCall) => void, handleFailure: (cause: unknown, round: number) => void): void;
    /**
     * Ends the connection at once, if there is one, and treats it as lost.
     * @param {string} [closeReason] of the close frame
     * @param {string} [reason] the reason in the error that the channels get
     */
    abandon(closeReason?: string, reason?: string): void;
}
