// One connection to the server for any number of channels: sends their messages, and routes those of the server. Its
// connector reconnects, and its heartbeat checks that the server is still there.

import { backoff, REJOIN_DELAYS, reconnectDelay } from "./backoff.js";
import { Callbacks, callSafely } from "./callbacks.js";
import { Channel } from "./channel.js";
import { Connector } from "./connection/connector.js";
import { Heartbeat } from "./connection/heartbeat.js";
import { JoinContext, Joins } from "./join/joins.js";
import { filtered, kindOf } from "./log.js";
import { REFUSAL } from "./connection/login.js";
import { LongPoll } from "./connection/longpoll.js";
import { callable, endPointURL } from "./params.js";
import { isControl } from "./push.js";
import { Roster } from "./roster.js";
import { Serializer, SerializerV1 } from "./serializer.js";
import { SocketToken } from "./token/socket_token.js";
import { CLOSED, CONNECTING, OPEN } from "./connection/transport.js";

/** @import { ChannelArguments, Messages, Route, Topics } from "./channel.js" */
/** @typedef {import("./params.js").Params} Params */
/** @typedef {import("./serializer.js").Frame} Frame */
/** @typedef {import("./serializer.js").Message} Message */
/** @typedef {(message: Message, callback: (frame: Frame) => void) => void} Encode */
/** @typedef {(frame: Frame, callback: (message: Message) => void) => void} Decode */
/** @typedef {import("./connection/fallback.js").Store} Store */
/** @typedef {import("./connection/transport.js").Closed} Closed */
/** @typedef {import("./connection/transport.js").Connection} Connection */
/** @typedef {import("./connection/transport.js").Transport} Transport */

/**
 * The options of a `Socket`. All times are in milliseconds.
 * @typedef {object} SocketOptions
 * @property {Transport} [transport] The transport class. Default: the global `WebSocket`, or `LongPoll` if there is
 *   none.
 * @property {number} [longPollFallbackMs] How long to wait for a WebSocket to open, and then for its first message,
 *   before falling back to long polling. The client also falls back if the WebSocket fails. Default: no fallback.
 * @property {Store} [sessionStorage] Where the client records that it had to fall back to long polling. Default: the
 *   page's `sessionStorage`.
 * @property {number} [longpollerTimeout] How long the server may stay silent during a long-polling request. Default:
 *   20,000.
 * @property {boolean} [withCredentials] Whether long polling sends cookies to another origin, such as a load balancer's
 *   sticky cookie. The server must allow the page's exact origin. Default: `false`.
 * @property {import("./params.js").Given<Params>} [params] The connection's query parameters, or a function that
 *   returns them. The client calls the function for each connection and each token renewal.
 * @property {import("./params.js").Given<string | null | undefined>} [authToken] The token, or a sync or async function
 *   that returns it. The client calls the function for each connection and each renewal, and passes `true` if the
 *   function must skip its cache. The token is sent as a WebSocket subprotocol, or in a header with long polling.
 * @property {number} [timeout] How long a push, join or leave waits for its reply. Default: 10,000.
 * @property {number} [connectTimeoutMs] How long a connection attempt waits for its token and params, and then how long
 *   it waits for the connection to open. After that, the attempt fails and the client retries. Default: 20,000.
 * @property {number} [heartbeatIntervalMs] The time between heartbeats. Default: 30,000.
 * @property {number} [heartbeatTimeoutMs] How long the server may stay silent after a heartbeat, unless it's still
 *   reading data that was queued before the heartbeat. Default: `heartbeatIntervalMs`. When the browser comes back
 *   online, the client sends an extra heartbeat and waits a tenth of this time, but at least 3 seconds.
 * @property {(tries: number) => number} [reconnectAfterMs] Returns the delay before a reconnect. `tries` starts at 1,
 *   and is reset after a connection that lasted 5 seconds. Default: a random delay of up to 500 ms, which doubles up to
 *   8 seconds.
 * @property {boolean} [reconnectAfterNormalClose] Whether to reconnect after close code 1000, which can also come from
 *   a proxy. Default: `true`.
 * @property {boolean} [reconnectWhenHidden] Whether a hidden tab reconnects. With `false`, the client waits until the
 *   tab is visible again. Default: `true`.
 * @property {boolean} [history] Whether channels receive the messages they missed, unless they have their own `history`
 *   option. Default: `true`.
 * @property {(tries: number) => number} [rejoinAfterMs] Returns the delay before a channel rejoins. `tries` starts at
 *   1, and is reset with each connection and after a join that lasted 5 seconds. Default: `REJOIN_DELAYS` with jitter.
 * @property {number} [maxBufferedPushes] How many pushes a channel buffers while it isn't joined. Default: 100.
 * @property {number} [maxBufferedMessages] How many messages `socket.push` buffers while disconnected. Default: 100.
 * @property {number} [maxBufferedBytes] How many unsent bytes the browser may buffer. Default: 16 MiB. Above the limit,
 *   a push fails with `buffer_full`. Its channel then rejects further pushes until the earlier ones have completed, and
 *   rejoins.
 * @property {string} [vsn] The protocol version, `"2.0.0"` or `"1.0.0"`. Any other version requires `encode` and
 *   `decode`. Default: `"2.0.0"`.
 * @property {"arraybuffer" | "blob"} [binaryType] The WebSocket's `binaryType`. Default: `"arraybuffer"`.
 * @property {Encode} [encode] Replaces the serializer's `encode`. As in phoenix.js, it's ignored if the transport is
 *   `LongPoll`.
 * @property {Decode} [decode] Replaces the serializer's `decode`. It's ignored if the transport is `LongPoll`.
 * @property {(kind: string, message: string, data?: any) => void} [logger] Receives each line of the client's log, with
 *   credentials removed.
 * @property {boolean} [debug] Whether to log to the console if there is no `logger`. Default: `false`.
 */

/** @typedef {any} CallbackRef the number that `off` takes; code written for phoenix.js may declare it as a string */

const STATES = /** @type {const} */ (["connecting", "open", "closing", "closed"]);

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
export class Socket {
  /** @type {Roster<Channel>} @internal */
  _channels = new Roster();
  /** @type {Connection | null} the current connection; messages from older ones are ignored */
  conn = null;
  /** @internal */ _callbacks = new Callbacks();
  /** @type {Message[]} @internal */
  _buffer = [];
  /** @internal */ _ref = 0;
  /** @internal */ _established = 0;
  /** @type {(() => void)[]} calls of `disconnect` that wait for earlier pushes @internal */
  _disconnects = [];
  /** @type {Joins} @internal */
  joins;
  /** @type {SocketToken} @internal */
  _token;
  /** @type {Connector} @internal */
  _connector;
  /** @type {Heartbeat} @internal */
  _heartbeat;

  /**
   * Creates a socket. It doesn't connect until you call `connect`.
   * @param {string} endPoint A full URL, or a path on the page's host, such as `/socket`. The client appends
   *   `/websocket`.
   * @param {SocketOptions} [options]
   */
  constructor(endPoint, options = {}) {
    this.endPoint = `${endPoint.replace(/\/$/, "")}/websocket`;
    /** @type {Transport} */
    this.transport = options.transport ?? globalThis.WebSocket ?? LongPoll;
    this.longPollFallbackMs = options.longPollFallbackMs;
    this.withCredentials = options.withCredentials ?? false;
    /** `params()` returns the params of the next connection. */
    this.params = callable(options.params ?? {});
    this.authToken = options.authToken;
    // As in phoenix.js, 0 means the default.
    this.longpollerTimeout = options.longpollerTimeout || 20_000;
    this.timeout = options.timeout || 10_000;
    this.connectTimeoutMs = options.connectTimeoutMs || 20_000;
    this.heartbeatIntervalMs = options.heartbeatIntervalMs || 30_000;
    this.heartbeatTimeoutMs = options.heartbeatTimeoutMs || this.heartbeatIntervalMs;
    /** @type {(tries: number) => number} */
    this.reconnectAfterMs = options.reconnectAfterMs ?? reconnectDelay;
    this.rejoinAfterMs = options.rejoinAfterMs ?? backoff(REJOIN_DELAYS);
    this.reconnectWhenHidden = options.reconnectWhenHidden ?? true;
    this.history = options.history ?? true;
    this.maxBufferedPushes = options.maxBufferedPushes ?? 100;
    this.maxBufferedMessages = options.maxBufferedMessages ?? 100;
    this.maxBufferedBytes = options.maxBufferedBytes ?? 16 * 1024 * 1024;
    this.vsn = options.vsn ?? "2.0.0";
    this.binaryType = options.binaryType ?? "arraybuffer";
    const serializer = this.vsn.startsWith("1.") ? SerializerV1 : Serializer;
    const { encode, decode } = this.transport === LongPoll ? serializer : options;
    this.encode = encode ?? serializer.encode;
    this.decode = decode ?? serializer.decode;
    this.logger = options.logger ?? (options.debug ? console.debug : null);

    const token = new SocketToken(this, this._tokenActions());
    const heartbeat = new Heartbeat(this, () => this._connector.abandon("heartbeat timeout", "heartbeat_timeout"));
    const report = (/** @type {string} */ reason, /** @type {unknown} */ cause) => this._report(reason, cause);
    const handleProgress = () => this._disconnect();
    const intent = () => this._connector.intent();
    const joins = new Joins(new JoinContext(this, token, heartbeat, { intent, report, handleProgress }));
    this._token = token;
    this._heartbeat = heartbeat;
    this.joins = joins;
    this._connector = new Connector(this, options, {
      token,
      heartbeat,
      joins,
      report,
      handleOpen: () => this._handleOpen(),
      handleFrame: (frame, handleDecoded) => this._handleFrame(frame, handleDecoded),
      handleMessage: (message) => this._handleMessage(message),
      handleDown: handleProgress,
      handleClose: (closed) => this._callbacks.call("close", closed),
    });
  }

  /**
   * The channels that have not closed, oldest first. Each change creates a new array.
   * @returns {Channel[]}
   */
  get channels() {
    return this._channels.all;
  }

  set channels(channels) {
    this._channels = new Roster();
    for (const channel of channels) this._channels.add(channel.member.id, channel);
  }

  /**
   * Connects, and keeps reconnecting until you call `disconnect`.
   *
   * If the endpoint is a path and there is no page, as in server-side rendering, this method only runs the `onError`
   * callbacks.
   * @param {import("./params.js").Given<Params>} [params] Replaces the `params` option.
   */
  connect(params) {
    this._disconnect(true);
    if (this._connector.intent() === "stopped") this.joins.finishLeaves();
    if (params) this.params = callable(params);
    this._connector.start();
  }

  /**
   * Closes the connection and stops reconnecting. The socket keeps its channels, which rejoin on the next `connect`.
   *
   * If any pushes are waiting for a join that's in progress, the socket sends them before it disconnects. Calling
   * `connect` ends that wait. If their channel has left in the meantime, `connect` and `reauth` fail those pushes.
   * @param {(() => void) | null} [callback] Runs when the connection has closed.
   * @param {number} [code] The close code.
   * @param {string} [reason] The close reason.
   */
  disconnect(callback, code, reason) {
    this._disconnects.push(() => {
      const { conn } = this;
      const done = () => {
        this.off([ref]);
        callback?.();
      };
      const ref = this.onClose(done);
      this._connector.stop(code, reason);
      if (!conn) callSafely(done);
    });
    this._token.handleDisconnect();
    for (const join of this.joins.all()) join.finishAnswers();
    this._disconnect();
  }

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
  reauth() {
    // A disconnect before this call is a logout. Its connection may still be open or closing, and delivering messages.
    // Before the first `connect`, the application's cache may hold the token of an earlier socket's user.
    const isLogin = this._disconnects.length > 0 || this._connector.intent() !== "started";
    this._token.handleDemand(isLogin);
    this.joins.handleDemand();
    if (isLogin || !this.isConnected()) this.joins.finishLeaves();
    this._disconnect();
    if (this._connector.intent() === "stopped") this._connector.abandon();
    return new Promise((resolve) => this._token.renew(resolve));
  }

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
  renewed(timeout = this.timeout) {
    return this._token.whenAccepted(timeout);
  }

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
  channel(topic, ...[params, options]) {
    const channel = new Channel(topic, params, this);
    channel.history = options?.history ?? (this.history ? undefined : false);
    this._channels.add(channel.member.id, channel);
    return channel;
  }

  /**
   * Sends a raw message, or buffers it until the connection opens. To send an event, use `Channel.push` instead.
   * @param {Message} message
   * @param {Channel} [_channel] The sending channel. It's passed only for applications that wrap this method.
   * @returns {boolean} `false` if the buffer is full.
   */
  push(message, _channel) {
    const { conn } = this;
    const isOpen = conn?.readyState === OPEN && conn.protocol !== REFUSAL;
    const hasRoom = isOpen
      ? (conn.bufferedAmount ?? 0) <= this.maxBufferedBytes || message.topic === "phoenix" || isControl(message.event)
      : this._buffer.length < this.maxBufferedMessages;
    if (hasRoom && isOpen) {
      if (this.logger) this._logMessage("push", message);
      // Check the connection again, because `encode` may be asynchronous.
      this.encode(message, (frame) => {
        if (conn.readyState === OPEN) this._heartbeat.send(conn, frame, message.ref);
      });
    } else if (hasRoom) {
      this._buffer.push(message);
    }
    return hasRoom;
  }

  /**
   * Runs the callback whenever a connection opens. Returns a ref for `off`.
   * @param {() => void} callback
   * @returns {CallbackRef}
   */
  onOpen(callback) {
    return this._callbacks.add("open", callback);
  }

  /**
   * Runs the callback with the `code` and `reason` whenever a connection closes. Returns a ref for `off`.
   * @template {Closed} [E=Closed] code for phoenix.js may declare a `CloseEvent`
   * @param {(closed: E) => void} callback
   * @returns {CallbackRef}
   */
  onClose(callback) {
    return this._callbacks.add("close", callback);
  }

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
  onError(callback) {
    return this._callbacks.add("error", callback);
  }

  /**
   * Runs the callback for every message on every topic, including protocol messages. Returns a ref for `off`.
   * @param {(message: Message) => void} callback
   * @returns {CallbackRef}
   */
  onMessage(callback) {
    return this._callbacks.add("message", callback);
  }

  /**
   * Removes callbacks.
   * @param {CallbackRef[]} refs The refs that `onOpen`, `onClose`, `onError` or `onMessage` returned.
   */
  off(refs) {
    for (const event of ["open", "close", "error", "message"]) {
      for (const ref of refs) this._callbacks.remove(event, ref ?? 0);
    }
  }

  /**
   * Measures the round-trip time to the server, and passes it to the callback in milliseconds.
   * @param {(rttMs: number) => void} callback
   * @returns {boolean} `false` if the socket is disconnected.
   */
  ping(callback) {
    const connected = this.isConnected();
    if (connected) this._heartbeat.ping(callback);
    return connected;
  }

  /** Returns whether the connection is open. */
  isConnected() {
    return this.conn?.readyState === OPEN && this.conn.protocol !== REFUSAL;
  }

  /**
   * Returns the state of the connection.
   * @returns {"connecting" | "open" | "closing" | "closed"}
   */
  connectionState() {
    return STATES[this.conn?.readyState ?? (this._connector.needsParams ? CONNECTING : CLOSED)] ?? "closed";
  }

  /**
   * Returns the URL of the most recent connection. Before the first connection, the URL omits any params that come from
   * a function.
   */
  endPointURL() {
    const params = { ...(this._connector.params ?? this.params), vsn: this.vsn };
    return endPointURL(this.endPoint, this.history ? { ...params, phx_history: 1 } : params);
  }

  /** Returns the scheme of the connection's URL, `"ws"` or `"wss"`. */
  protocol() {
    return /** @type {string} */ (this.endPointURL().split(":")[0]);
  }

  /** Creates a unique ref for a message. */
  makeRef() {
    return String(++this._ref);
  }

  /** Returns the long-polling transport that the socket falls back to. */
  getLongPollTransport() {
    return LongPoll;
  }

  /**
   * Switches to another transport and reconnects immediately.
   * @param {Transport} transport
   */
  replaceTransport(transport) {
    this._connector.replaceTransport(transport);
  }

  /** Returns whether logging is enabled. */
  hasLogger() {
    return Boolean(this.logger);
  }

  /**
   * Passes a line to the socket's logger, if it has one.
   * @param {string} kind
   * @param {string} message
   * @param {any} [data]
   */
  log(kind, message, data) {
    callSafely(() => this.logger?.(kind, message, data));
  }

  /**
   * Removes a channel from the socket. `Channel.leave` does this automatically.
   * @param {Channel} channel
   */
  remove(channel) {
    const { member } = channel;
    this._channels.remove(member.id);
    member.join.remove(member);
  }

  /**
   * Carries out the calls of `disconnect`, unless pushes still wait for a running join, or a channel awaits answers.
   * @internal
   * @param {boolean} [now] whether to do so in any case; a channel that has not left sends these pushes after its next
   *   join
   */
  _disconnect(now) {
    if (!this._disconnects.length) return;
    if (!now && this.joins.hasUnsent() && this._connector.isLive()) return;
    for (const disconnect of this._disconnects.splice(0)) disconnect();
  }

  /** @returns {import("./token/socket_token.js").TokenActions} @internal */
  _tokenActions() {
    return {
      watchConnection: () => this._connector.watchAttempt(),
      makeRef: () => this.makeRef(),
      sendReauth: (ref, payload) => this.push({ join_ref: null, ref, topic: "phoenix", event: "reauth", payload }),
      ping: (callback) => this.ping(callback),
      reconnect: () => this._connector.abandon(),
      // The usual delays apply, in case the application keeps changing between users.
      reconnectAsOtherUser: () => this.joins.handleUserChange(() => this._connector.abandon("user changed")),
      reportFailure: (cause) => this._report("reauth_error", cause),
      hasWaitingJoins: () => this.joins.all().some((join) => join.token.isWaiting()),
      resumeJoins: (isRenewed, endsPauses) => {
        for (const join of this.joins.all()) join.handleSocketRenewal(isRenewed, endsPauses);
      },
    };
  }

  // The methods below handle the events of the connection.

  /** @internal */
  _handleOpen() {
    this._established += 1;
    for (const message of this._buffer.splice(0)) callSafely(() => this.push(message));
    this.joins.handleOpen();
    this._callbacks.call("open");
  }

  /**
   * @internal
   * @param {string} reason
   * @param {unknown} cause
   */
  _report(reason, cause) {
    this.log("transport", reason, kindOf(cause));
    this._callbacks.call("error", { source: "transport", reason, cause }, this.transport, this._established);
  }

  /** @param {Frame} data @param {(message: Message) => void} handleDecoded @internal */
  _handleFrame(data, handleDecoded) {
    this._heartbeat.handleFrame();
    try {
      this.decode(data, handleDecoded);
    } catch (error) {
      this._report("bad_message", error);
    }
  }

  /** @param {Message} message @internal */
  _handleMessage(message) {
    if (this.logger) this._logMessage("receive", message);
    const finishPing = message.event === "phx_reply" && this._heartbeat.handleReply(message.ref);
    const isForSocket = message.topic === "phoenix";
    if (isForSocket && message.payload?.response?.at) this.joins.handlePosition(message.payload.response.at);
    this.joins.handleMessage(message);
    this._callbacks.call("message", message);
    if (finishPing) callSafely(finishPing, message.payload?.response);
    if (!isForSocket) return;
    if (message.event === "phx_channel_expiring") this.joins.handleExpiring(message.payload);
    else this._token.handleMessage(message);
  }

  /**
   * @internal
   * @param {string} kind
   * @param {Message} message
   */
  _logMessage(kind, { topic, event, ref, payload }) {
    this.log(kind, `${topic} ${event} (${ref})`, filtered(event, payload));
  }
}
