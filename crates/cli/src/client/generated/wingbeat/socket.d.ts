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
     * The transport class. Default: the global `WebSocket`, or `LongPoll` if there is
     * none.
     */
    transport?: Transport;
    /**
     * How long to wait for a WebSocket to open, and then for its first message,
     * before falling back to long polling. The client also falls back if the WebSocket fails. Default: no fallback.
     */
    longPollFallbackMs?: number;
    /**
     * Where the client records that it had to fall back to long polling. Default: the
     * page's `sessionStorage`.
     */
    sessionStorage?: Store;
    /**
     * How long the server may stay silent during a long-polling request. Default:
     * 20,000.
     */
    longpollerTimeout?: number;
    /**
     * Whether long polling sends cookies to another origin, such as a load balancer's
     * sticky cookie. The server must allow the page's exact origin. Default: `false`.
     */
    withCredentials?: boolean;
    /**
     * The connection's query parameters, or a function that
     * returns them. The client calls the function for each connection and each token renewal.
     */
    params?: import("./params.js").Given<Params>;
    /**
     * The token, or a sync or async function
     * that returns it. The client calls the function for each connection and each renewal, and passes `true` if the
     * function must skip its cache. The token is sent as a WebSocket subprotocol, or in a header with long polling.
     */
    authToken?: import("./params.js").Given<string | null | undefined>;
    /**
     * How long a push, join or leave waits for its reply. Default: 10,000.
     */
    timeout?: number;
    /**
     * How long a connection attempt waits for its token and params, and then how long
     * it waits for the connection to open. After that, the attempt fails and the client retries. Default: 20,000.
     */
    connectTimeoutMs?: number;
    /**
     * The time between heartbeats. Default: 30,000.
     */
    heartbeatIntervalMs?: number;
    /**
     * How long the server may stay silent after a heartbeat, unless it's still
     * reading data that was queued before the heartbeat. Default: `heartbeatIntervalMs`. When the browser comes back
     * online, the client sends an extra heartbeat and waits a tenth of this time, but at least 3 seconds.
     */
    heartbeatTimeoutMs?: number;
    /**
     * Returns the delay before a reconnect. `tries` starts at 1,
     * and is reset after a connection that lasted 5 seconds. Default: a random delay of up to 500 ms, which doubles up to
     * 8 seconds.
     */
    reconnectAfterMs?: (tries: number) => number;
    /**
     * Whether to reconnect after close code 1000, which can also come from
     * a proxy. Default: `true`.
     */
    reconnectAfterNormalClose?: boolean;
    /**
     * Whether a hidden tab reconnects. With `false`, the client waits until the
     * tab is visible again. Default: `true`.
     */
    reconnectWhenHidden?: boolean;
    /**
     * Whether channels receive the messages they missed, unless they have their own `history`
     * option. Default: `true`.
     */
    history?: boolean;
    /**
     * Returns the delay before a channel rejoins. `tries` starts at
     * 1, and is reset with each connection and after a join that lasted 5 seconds. Default: `REJOIN_DELAYS` with jitter.
     */
    rejoinAfterMs?: (tries: number) => number;
    /**
     * How many pushes a channel buffers while it isn't joined. Default: 100.
     */
    maxBufferedPushes?: number;
    /**
     * How many messages `socket.push` buffers while disconnected. Default: 100.
     */
    maxBufferedMessages?: number;
    /**
     * How many unsent bytes the browser may buffer. Default: 16 MiB. Above the limit,
     * a push fails with `buffer_full`. Its channel then rejects further pushes until the earlier ones have completed, and
     * rejoins.
     */
    maxBufferedBytes?: number;
    /**
     * The protocol version, `"2.0.0"` or `"1.0.0"`. Any other version requires `encode` and
     * `decode`. Default: `"2.0.0"`.
     */
    vsn?: string;
    /**
     * The WebSocket's `binaryType`. Default: `"arraybuffer"`.
     */
    binaryType?: "arraybuffer" | "blob";
    /**
     * Replaces the serializer's `encode`. As in phoenix.js, it's ignored if the transport is
     * `LongPoll`.
     */
    encode?: Encode;
    /**
     * Replaces the serializer's `decode`. It's ignored if the transport is `LongPoll`.
     */
    decode?: Decode;
    /**
     * Receives each line of the client's log, with
     * credentials removed.
     */
    logger?: (kind: string, message: string, data?: any) => void;
    /**
     * Whether to log to the console if there is no `logger`. Default: `false`.
     */
    debug?: boolean;
};
export type CallbackRef = any;
/**
 * A connection to the server, which carries any number of channels.
 *
 * ```js
 * const socket = new Socket("/socket", { authToken: fetchToken });
 * socket.connect();
 * const channel = socket.channel("chat:1");
 * channel.on("said", ({ text }) => console.log(text));
 * channel.join();
 * ```
 *
 * The socket reconnects automatically, rejoins its channels and renews its token. Create one socket per page.
 * @template {Route[]} [R=any] the server's routes, if their types are generated
 */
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
    /** @type {Connection | null} the current connection; messages from older ones are ignored */
    conn: Connection | null;
    /**
     * Creates a socket. It doesn't connect until you call `connect`.
     * @param {string} endPoint A full URL, or a path on the page's host, such as `/socket`. The client appends
     *   `/websocket`.
     * @param {SocketOptions} [options]
     */
    constructor(endPoint: string, options?: SocketOptions);
    /**
     * The channels that have not closed, oldest first. Each change creates a new array.
     * @returns {Channel[]}
     */
    get channels(): Channel[];
    set channels(channels: Channel[]);
    /**
     * Connects, and keeps reconnecting until you call `disconnect`.
     *
     * If the endpoint is a path and there is no page, as in server-side rendering, this method only runs the `onError`
     * callbacks.
     * @param {import("./params.js").Given<Params>} [params] Replaces the `params` option.
     */
    connect(params?: import("./params.js").Given<Params>): void;
    /**
     * Closes the connection and stops reconnecting. The socket keeps its channels, which rejoin on the next `connect`.
     *
     * If any pushes are waiting for a join that's in progress, the socket sends them before it disconnects. Calling
     * `connect` ends that wait. If their channel has left in the meantime, `connect` and `reauth` fail those pushes.
     * @param {(() => void) | null} [callback] Runs when the connection has closed.
     * @param {number} [code] The close code.
     * @param {string} [reason] The close reason.
     */
    disconnect(callback?: (() => void) | null, code?: number, reason?: string): void;
    /**
     * Renews the socket's token now, for example after the user's permissions have changed.
     *
     * The client calls your token function with `true`, so that it skips its cache, and calls it again until it succeeds.
     * On the standalone server, the client also renews the tokens of its channels. If the socket is disconnected or the
     * user is a guest, the next connection uses the new tokens. If the token belongs to another user, the socket
     * reconnects as that user. It also reconnects if a Rust server needs a new connection to apply the token, for example
     * because the user's role has changed.
     *
     * To be sure that the socket is using the new token, await `renewed` instead of this method's result.
     * @returns {Promise<boolean>} Whether the server accepted the new token in time on the current connection. The result
     *   is also `false` if the socket has reconnected. If the server rejects the token, `onError` reports it.
     */
    reauth(): Promise<boolean>;
    /**
     * Waits until the server has accepted a token that was fetched after the latest `reauth`.
     *
     * ```js
     * socket.reauth();
     * await socket.renewed();
     * ```
     *
     * The server can accept the token in a renewal or for a new connection. From then on, the socket belongs to that
     * token's user.
     * @param {number} [timeout] How long to wait, in milliseconds. Default: the socket's `timeout`.
     * @returns {Promise<void>} Rejects with an `Error` if you disconnect, if the server's rejection is final, or if the
     *   wait times out. After a timeout, the socket keeps trying, and you can call `renewed` again.
     */
    renewed(timeout?: number): Promise<void>;
    /**
     * Creates a channel for a topic. Call the channel's `join` method to join the topic.
     * @template {import("./channel.js").Topic} [T=any] the messages of the topic, if the socket has no routes
     * @template {Topics<R>} [N=Topics<R>]
     * @param {N} topic
     * @param {ChannelArguments<R, Messages<R, N, T>["join"]["payload"]>} rest The join payload and the options. The
     *   payload can be a function, which the client calls for each join and before the payload's token expires. The
     *   `history` option selects which earlier messages the channel receives: `false`, `true` or `{ last, at, self }`.
     * @returns {Channel<Messages<R, N, T>>}
     */
    channel<T extends import("./channel.js").Topic = any, N extends Topics<R> = Topics<R>>(topic: N, ...[params, options]: ChannelArguments<R, Messages<R, N, T>["join"]["payload"]>): Channel<Messages<R, N, T>>;
    /**
     * Sends a raw message, or buffers it until the connection opens. To send an event, use `Channel.push` instead.
     * @param {Message} message
     * @param {Channel} [_channel] The sending channel. It's passed only for applications that wrap this method.
     * @returns {boolean} `false` if the buffer is full.
     */
    push(message: Message, _channel?: Channel): boolean;
    /**
     * Runs the callback whenever a connection opens. Returns a ref for `off`.
     * @param {() => void} callback
     * @returns {CallbackRef}
     */
    onOpen(callback: () => void): CallbackRef;
    /**
     * Runs the callback with the `code` and `reason` whenever a connection closes. Returns a ref for `off`.
     * @template {Closed} [E=Closed] code for phoenix.js may declare a `CloseEvent`
     * @param {(closed: E) => void} callback
     * @returns {CallbackRef}
     */
    onClose<E extends Closed = Closed>(callback: (closed: E) => void): CallbackRef;
    /**
     * Runs the callback with `{ source, reason, cause }` whenever an error occurs. Returns a ref for `off`.
     *
     * The `reason` is one of the following:
     *
     * - `connection_error`: The connection or a connection attempt failed, or your token function threw during an
     *   attempt.
     * - `token_refused`: The server rejected even a fresh token. Ask the user to log in.
     * - `reauth_error`: A token renewal failed.
     * - `bad_message`: The client couldn't decode a message from the server.
     * @template [E={source: "transport", reason: string, cause?: any}] code for phoenix.js may declare another type
     * @param {(error: E, transport: any, established: number) => void} callback Its last argument is the number of
     *   connections that have opened so far.
     * @returns {CallbackRef}
     */
    onError<E = {
        source: "transport";
        reason: string;
        cause?: any;
    }>(callback: (error: E, transport: any, established: number) => void): CallbackRef;
    /**
     * Runs the callback for every message on every topic, including protocol messages. Returns a ref for `off`.
     * @param {(message: Message) => void} callback
     * @returns {CallbackRef}
     */
    onMessage(callback: (message: Message) => void): CallbackRef;
    /**
     * Removes callbacks.
     * @param {CallbackRef[]} refs The refs that `onOpen`, `onClose`, `onError` or `onMessage` returned.
     */
    off(refs: CallbackRef[]): void;
    /**
     * Measures the round-trip time to the server, and passes it to the callback in milliseconds.
     * @param {(rttMs: number) => void} callback
     * @returns {boolean} `false` if the socket is disconnected.
     */
    ping(callback: (rttMs: number) => void): boolean;
    /** Returns whether the connection is open. */
    isConnected(): boolean;
    /**
     * Returns the state of the connection.
     * @returns {"connecting" | "open" | "closing" | "closed"}
     */
    connectionState(): "connecting" | "open" | "closing" | "closed";
    /**
     * Returns the URL of the most recent connection. Before the first connection, the URL omits any params that come from
     * a function.
     */
    endPointURL(): string;
    /** Returns the scheme of the connection's URL, `"ws"` or `"wss"`. */
    protocol(): string;
    /** Creates a unique ref for a message. */
    makeRef(): string;
    /** Returns the long-polling transport that the socket falls back to. */
    getLongPollTransport(): typeof LongPoll;
    /**
     * Switches to another transport and reconnects immediately.
     * @param {Transport} transport
     */
    replaceTransport(transport: Transport): void;
    /** Returns whether logging is enabled. */
    hasLogger(): boolean;
    /**
     * Passes a line to the socket's logger, if it has one.
     * @param {string} kind
     * @param {string} message
     * @param {any} [data]
     */
    log(kind: string, message: string, data?: any): void;
    /**
     * Removes a channel from the socket. `Channel.leave` does this automatically.
     * @param {Channel} channel
     */
    remove(channel: Channel): void;
}
