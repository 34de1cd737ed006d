import { Channel } from "./channel.js";
import { LongPoll } from "./connection/longpoll.js";
import type { ChannelArguments, Messages, Route, Topics } from "./channel.js";
export type Params = import("./params.js").Params;
export type Frame = import("./serializer.js").Frame;
export type Message = import("./serializer.js").Message;
export type Encode = (message: Message, callback: (frame: Frame) => void) => void;
export type Decode = (frame: Frame, callback: (message: Message) => void) => void;
export type Store = import("./connection/fallback.js").Store;
export type Closed = import("./connection/transport.js").Closed;
export type Connection = import("./connection/transport.js").Connection;
export type Transport = import("./connection/transport.js").Transport;
export type SocketOptions = {
    /**
     * default: the browser's WebSocket; without one, `LongPoll`
     */
    transport?: Transport;
    /**
     * switches to long polling if the transport fails, or takes longer than this
     * many milliseconds to open, or as long again for the first message; default: never
     */
    longPollFallbackMs?: number;
    /**
     * stores that long polling is needed; default: the page's session storage
     */
    sessionStorage?: Store;
    /**
     * how many milliseconds the server may be silent during a long-poll request;
     * default 20,000
     */
    longpollerTimeout?: number;
    /**
     * whether long polling sends cookies to another origin, such as the cookie of a
     * sticky load balancer; the server must list the page's origin by name; default false
     */
    withCredentials?: boolean;
    /**
     * the params for `connect` on the server; a function is called
     * for each connection, and for each renewal of its credentials
     */
    params?: import("./params.js").Given<Params>;
    /**
     * sent as a subprotocol, or as a header
     * field with long polling; a function is called as for `params`
     */
    authToken?: import("./params.js").Given<string | null | undefined>;
    /**
     * how many milliseconds a push waits for its reply; default 10,000
     */
    timeout?: number;
    /**
     * how long an attempt to connect waits for its params, and again for the
     * connection to open; then it fails and is repeated; default 20,000
     */
    connectTimeoutMs?: number;
    /**
     * default 30,000
     */
    heartbeatIntervalMs?: number;
    /**
     * how long the server may be silent after a heartbeat, unless it reads output
     * that waited before the heartbeat; default: the interval. When the page is online again, the client sends an extra
     * heartbeat, and waits a tenth of this time, at least 3 s
     */
    heartbeatTimeoutMs?: number;
    /**
     * the delay before a reconnect; `tries` starts again at 1
     * after a connection that lasted 5 s; default: random up to 500 ms, then doubling up to 8 s
     */
    reconnectAfterMs?: (tries: number) => number;
    /**
     * whether to reconnect after a Close with code 1000, which proxies
     * send; default true
     */
    reconnectAfterNormalClose?: boolean;
    /**
     * whether to reconnect while the page is hidden; default true; with `false`, it
     * reconnects when the page is visible again
     */
    reconnectWhenHidden?: boolean;
    /**
     * whether channels get the messages that they have missed, without an option of their own;
     * default true
     */
    history?: boolean;
    /**
     * the delay before a rejoin; `tries` starts again at 1 after a
     * join that lasted 5 s, and with each connection; default: `REJOIN_DELAYS` with jitter
     */
    rejoinAfterMs?: (tries: number) => number;
    /**
     * how many pushes each channel buffers while it is not joined; default 100
     */
    maxBufferedPushes?: number;
    /**
     * how many messages `socket.push` buffers while not connected; default 100
     */
    maxBufferedMessages?: number;
    /**
     * how many bytes the browser may buffer before pushes are refused; default 16 MiB;
     * the channel of a refused push refuses later ones until the earlier ones have ended, and then joins again
     */
    maxBufferedBytes?: number;
    /**
     * the protocol version: "2.0.0" by default, or "1.0.0"; others need `encode` and `decode`
     */
    vsn?: string;
    /**
     * default "arraybuffer"
     */
    binaryType?: "arraybuffer" | "blob";
    /**
     * replaces the serializer's `encode`; ignored if the transport is `LongPoll`, as in
     * phoenix.js
     */
    encode?: Encode;
    /**
     * replaces the serializer's `decode`; also ignored if the transport is `LongPoll`
     */
    decode?: Decode;
    /**
     * gets the client's log, without credentials
     */
    logger?: (kind: string, message: string, data?: any) => void;
    /**
     * whether to log to the console if there is no logger
     */
    debug?: boolean;
};
export type CallbackRef = any;
/** @template {Route[]} [R=any] the server's routes, if their types are generated */
export declare class Socket<R extends Route[] = any> {
    endPoint: string;
    /** @type {Transport} */
    transport: Transport;
    longPollFallbackMs: number | undefined;
    withCredentials: boolean;
    /** `params()` returns the params of the next connection. */
    params: any;
    authToken: import("./params.js").Given<string | null | undefined>;
    longpollerTimeout: number;
    timeout: number;
    connectTimeoutMs: number;
    heartbeatIntervalMs: number;
    heartbeatTimeoutMs: number;
    /** @type {(tries: number) => number} */
    reconnectAfterMs: (tries: number) => number;
    rejoinAfterMs: (tries: number) => number;
    reconnectWhenHidden: boolean;
    history: boolean;
    maxBufferedPushes: number;
    maxBufferedMessages: number;
    maxBufferedBytes: number;
    vsn: string;
    binaryType: "arraybuffer" | "blob";
    encode: Encode;
    decode: Decode;
    logger: ((...data: any[]) => void) | null;
    /** @type {Channel[]} */
    channels: Channel[];
    /** @type {Connection | null} the current connection; messages from older ones are ignored */
    conn: Connection | null;
    /**
     * @param {string} endPoint a path on this page's host such as `/socket`, or a complete URL; `/websocket` is added
     * @param {SocketOptions} [options]
     */
    constructor(endPoint: string, options?: SocketOptions);
    /**
     * Connects and stays connected until `disconnect`. If the endpoint is a path and there is no page, as in server-side
     * rendering, this only calls the callbacks of `onError`.
     * @param {import("./params.js").Given<Params>} [params] replace the params of the options
     */
    connect(params?: import("./params.js").Given<Params>): void;
    /**
     * Disconnects, and does not reconnect until `connect` is called. The channels are kept and rejoin then. If pushes
     * wait for a running join, the socket sends them first. `connect` ends that wait. `connect` and `reauth` fail the
     * waiting pushes of channels that have left.
     * @param {(() => void) | null} [callback] called when the connection is closed
     * @param {number} [code] of the close frame
     * @param {string} [reason] of the close frame
     */
    disconnect(callback?: (() => void) | null, code?: number, reason?: string): void;
    /**
     * Renews the socket's token after a change of the user's rights, and on the standalone server those of its channels.
     * Calls their functions with `true`. Without a connection, or for a guest, the next connection gets the fresh tokens.
     * If the token belongs to another user, the socket reconnects as that user. If a function fails, it is called again
     * until it succeeds. To wait for the new token in all these cases, use `renewed`.
     * @returns {Promise<boolean>} whether the server has renewed this connection in time; `onError` gets a refusal
     */
    reauth(): Promise<boolean>;
    /**
     * Waits until the server has accepted the token that the latest `reauth` has asked for, in a renewal or for a new
     * connection. From then on, the socket belongs to that token's user.
     * @param {number} [timeout] milliseconds
     * @returns {Promise<void>} rejects at `disconnect`, at a final refusal, and after the timeout; the socket keeps trying
     *   after a timeout
     */
    renewed(timeout?: number): Promise<void>;
    /**
     * @template {import("./channel.js").Topic} [T=any] the messages of the topic, if the socket has no routes
     * @template {Topics<R>} [N=Topics<R>]
     * @param {N} topic
     * @param {ChannelArguments<R, Messages<R, N, T>["join"]["payload"]>} rest the payload of the join, or a function that
     *   is called for each join, and before its token expires; and `{history}`, which says which earlier
     *   messages the channel gets
     * @returns {Channel<Messages<R, N, T>>}
     */
    channel<T extends import("./channel.js").Topic = any, N extends Topics<R> = Topics<R>>(topic: N, ...[params, options]: ChannelArguments<R, Messages<R, N, T>["join"]["payload"]>): Channel<Messages<R, N, T>>;
    /**
     * Sends a message, or buffers it until the connection opens.
     * @param {Message} message
     * @param {Channel} [_channel] the sending channel; only passed for applications that wrap this method
     * @returns {boolean} false if the buffer is full
     */
    push(message: Message, _channel?: Channel): boolean;
    /** @param {() => void} callback @returns {CallbackRef} */
    onOpen(callback: () => void): CallbackRef;
    /**
     * @template {Closed} [E=Closed] code for phoenix.js may declare a `CloseEvent`
     * @param {(closed: E) => void} callback
     * @returns {CallbackRef}
     */
    onClose<E extends Closed = Closed>(callback: (closed: E) => void): CallbackRef;
    /**
     * @template [E={source: "transport", reason: string, cause?: any}] code for phoenix.js may declare another type
     * @param {(error: E, transport: any, established: number) => void} callback the last argument is the number of
     *   connections that have opened so far. The reason `token_refused` means that the server refuses even a fresh token.
     * @returns {CallbackRef}
     */
    onError<E = {
        source: "transport";
        reason: string;
        cause?: any;
    }>(callback: (error: E, transport: any, established: number) => void): CallbackRef;
    /** @param {(message: Message) => void} callback @returns {CallbackRef} */
    onMessage(callback: (message: Message) => void): CallbackRef;
    /** @param {CallbackRef[]} refs of callbacks to remove */
    off(refs: CallbackRef[]): void;
    /**
     * Measures a round trip to the server.
     * @param {(rttMs: number) => void} callback
     * @returns {boolean} false if not connected
     */
    ping(callback: (rttMs: number) => void): boolean;
    isConnected(): boolean;
    /** @returns {"connecting" | "open" | "closing" | "closed"} */
    connectionState(): "connecting" | "open" | "closing" | "closed";
    /** The URL of the latest connection. Before the first connection, it lacks params that come from a function. */
    endPointURL(): string;
    /** The scheme of the connection's URL: "ws" or "wss". */
    protocol(): string;
    /** Creates a unique ref for a message. */
    makeRef(): string;
    /** The transport for long polling, to which the socket falls back. */
    getLongPollTransport(): typeof LongPoll;
    /** Uses another transport from now on, and reconnects. @param {Transport} transport */
    replaceTransport(transport: Transport): void;
    hasLogger(): boolean;
    /**
     * @param {string} kind
     * @param {string} message
     * @param {any} [data]
     */
    log(kind: string, message: string, data?: any): void;
    /** @param {Channel} channel is removed from the socket; `channel.leave` does this by itself */
    remove(channel: Channel): void;
}
