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
 * @typedef {object} SocketOptions
 * @property {Transport} [transport] default: the browser's WebSocket; without one, `LongPoll`
 * @property {number} [longPollFallbackMs] switches to long polling if the transport fails, or takes longer than this
 *   many milliseconds to open, or as long again for the first message; default: never
 * @property {Store} [sessionStorage] stores that long polling is needed; default: the page's session storage
 * @property {number} [longpollerTimeout] how many milliseconds the server may be silent during a long-poll request;
 *   default 20,000
 * @property {boolean} [withCredentials] whether long polling sends cookies to another origin, such as the cookie of a
 *   sticky load balancer; the server must list the page's origin by name; default false
 * @property {import("./params.js").Given<Params>} [params] the params for `connect` on the server; a function is called
 *   for each connection, and for each renewal of its credentials
 * @property {import("./params.js").Given<string | null | undefined>} [authToken] sent as a subprotocol, or as a header
 *   field with long polling; a function is called as for `params`
 * @property {number} [timeout] how many milliseconds a push waits for its reply; default 10,000
 * @property {number} [connectTimeoutMs] how long an attempt to connect waits for its params, and again for the
 *   connection to open; then it fails and is repeated; default 20,000
 * @property {number} [heartbeatIntervalMs] default 30,000
 * @property {number} [heartbeatTimeoutMs] how long the server may be silent after a heartbeat, unless it reads output
 *   that waited before the heartbeat; default: the interval. When the page is online again, the client sends an extra
 *   heartbeat, and waits a tenth of this time, at least 3 s
 * @property {(tries: number) => number} [reconnectAfterMs] the delay before a reconnect; `tries` starts again at 1
 *   after a connection that lasted 5 s; default: random up to 500 ms, then doubling up to 8 s
 * @property {boolean} [reconnectAfterNormalClose] whether to reconnect after a Close with code 1000, which proxies
 *   send; default true
 * @property {boolean} [reconnectWhenHidden] whether to reconnect while the page is hidden; default true; with `false`, it
 *   reconnects when the page is visible again
 * @property {boolean} [history] whether channels get the messages that they have missed, without an option of their own;
 *   default true
 * @property {(tries: number) => number} [rejoinAfterMs] the delay before a rejoin; `tries` starts again at 1 after a
 *   join that lasted 5 s, and with each connection; default: `REJOIN_DELAYS` with jitter
 * @property {number} [maxBufferedPushes] how many pushes each channel buffers while it is not joined; default 100
 * @property {number} [maxBufferedMessages] how many messages `socket.push` buffers while not connected; default 100
 * @property {number} [maxBufferedBytes] how many bytes the browser may buffer before pushes are refused; default 16 MiB;
 *   the channel of a refused push refuses later ones until the earlier ones have ended, and then joins again
 * @property {string} [vsn] the protocol version: "2.0.0" by default, or "1.0.0"; others need `encode` and `decode`
 * @property {"arraybuffer" | "blob"} [binaryType] default "arraybuffer"
 * @property {Encode} [encode] replaces the serializer's `encode`; ignored if the transport is `LongPoll`, as in
 *   phoenix.js
 * @property {Decode} [decode] replaces the serializer's `decode`; also ignored if the transport is `LongPoll`
 * @property {(kind: string, message: string, data?: any) => void} [logger] gets the client's log, without credentials
 * @property {boolean} [debug] whether to log to the console if there is no logger
 */

/** @typedef {any} CallbackRef the number that `off` takes; code written for phoenix.js may declare it as a string */

const STATES = /** @type {const} */ (["connecting", "open", "closing", "closed"]);

/** @template {Route[]} [R=any] the server's routes, if their types are generated */
export class Socket {
  /** @type {Channel[]} */
  channels = [];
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
   * @param {string} endPoint a path on this page's host such as `/socket`, or a complete URL; `/websocket` is added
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
   * Connects and stays connected until `disconnect`. If the endpoint is a path and there is no page, as in server-side
   * rendering, this only calls the callbacks of `onError`.
   * @param {import("./params.js").Given<Params>} [params] replace the params of the options
   */
  connect(params) {
    this._disconnect(true);
    if (this._connector.intent() === "stopped") this.joins.finishLeaves();
    if (params) this.params = callable(params);
    this._connector.start();
  }

  /**
   * Disconnects, and does not reconnect until `connect` is called. The channels are kept and rejoin then. If pushes
   * wait for a running join, the socket sends them first. `connect` ends that wait. `connect` and `reauth` fail the
   * waiting pushes of channels that have left.
   * @param {(() => void) | null} [callback] called when the connection is closed
   * @param {number} [code] of the close frame
   * @param {string} [reason] of the close frame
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
   * Renews the socket's token after a change of the user's rights, and on the standalone server those of its channels.
   * Calls their functions with `true`. Without a connection, or for a guest, the next connection gets the fresh tokens.
   * If the token belongs to another user, the socket reconnects as that user. If a function fails, it is called again
   * until it succeeds. To wait for the new token in all these cases, use `renewed`.
   * @returns {Promise<boolean>} whether the server has renewed this connection in time; `onError` gets a refusal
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
   * Waits until the server has accepted the token that the latest `reauth` has asked for, in a renewal or for a new
   * connection. From then on, the socket belongs to that token's user.
   * @param {number} [timeout] milliseconds
   * @returns {Promise<void>} rejects at `disconnect`, at a final refusal, and after the timeout; the socket keeps trying
   *   after a timeout
   */
  renewed(timeout = this.timeout) {
    return this._token.whenAccepted(timeout);
  }

  /**
   * @template {import("./channel.js").Topic} [T=any] the messages of the topic, if the socket has no routes
   * @template {Topics<R>} [N=Topics<R>]
   * @param {N} topic
   * @param {ChannelArguments<R, Messages<R, N, T>["join"]["payload"]>} rest the payload of the join, or a function that
   *   is called for each join, and before its token expires; and `{history}`, which says which earlier
   *   messages the channel gets
   * @returns {Channel<Messages<R, N, T>>}
   */
  channel(topic, ...[params, options]) {
    const channel = new Channel(topic, params, this);
    channel.history = options?.history ?? (this.history ? undefined : false);
    this.channels.push(channel);
    return channel;
  }

  /**
   * Sends a message, or buffers it until the connection opens.
   * @param {Message} message
   * @param {Channel} [_channel] the sending channel; only passed for applications that wrap this method
   * @returns {boolean} false if the buffer is full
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

  /** @param {() => void} callback @returns {CallbackRef} */
  onOpen(callback) {
    return this._callbacks.add("open", callback);
  }

  /**
   * @template {Closed} [E=Closed] code for phoenix.js may declare a `CloseEvent`
   * @param {(closed: E) => void} callback
   * @returns {CallbackRef}
   */
  onClose(callback) {
    return this._callbacks.add("close", callback);
  }

  /**
   * @template [E={source: "transport", reason: string, cause?: any}] code for phoenix.js may declare another type
   * @param {(error: E, transport: any, established: number) => void} callback the last argument is the number of
   *   connections that have opened so far. The reason `token_refused` means that the server refuses even a fresh token.
   * @returns {CallbackRef}
   */
  onError(callback) {
    return this._callbacks.add("error", callback);
  }

  /** @param {(message: Message) => void} callback @returns {CallbackRef} */
  onMessage(callback) {
    return this._callbacks.add("message", callback);
  }

  /** @param {CallbackRef[]} refs of callbacks to remove */
  off(refs) {
    for (const event of ["open", "close", "error", "message"]) {
      for (const ref of refs) this._callbacks.remove(event, ref ?? 0);
    }
  }

  /**
   * Measures a round trip to the server.
   * @param {(rttMs: number) => void} callback
   * @returns {boolean} false if not connected
   */
  ping(callback) {
    const connected = this.isConnected();
    if (connected) this._heartbeat.ping(callback);
    return connected;
  }

  isConnected() {
    return this.conn?.readyState === OPEN && this.conn.protocol !== REFUSAL;
  }

  /** @returns {"connecting" | "open" | "closing" | "closed"} */
  connectionState() {
    return STATES[this.conn?.readyState ?? (this._connector.needsParams ? CONNECTING : CLOSED)] ?? "closed";
  }

  /** The URL of the latest connection. Before the first connection, it lacks params that come from a function. */
  endPointURL() {
    const params = { ...(this._connector.params ?? this.params), vsn: this.vsn };
    return endPointURL(this.endPoint, this.history ? { ...params, phx_history: 1 } : params);
  }

  /** The scheme of the connection's URL: "ws" or "wss". */
  protocol() {
    return /** @type {string} */ (this.endPointURL().split(":")[0]);
  }

  /** Creates a unique ref for a message. */
  makeRef() {
    return String(++this._ref);
  }

  /** The transport for long polling, to which the socket falls back. */
  getLongPollTransport() {
    return LongPoll;
  }

  /** Uses another transport from now on, and reconnects. @param {Transport} transport */
  replaceTransport(transport) {
    this._connector.replaceTransport(transport);
  }

  hasLogger() {
    return Boolean(this.logger);
  }

  /**
   * @param {string} kind
   * @param {string} message
   * @param {any} [data]
   */
  log(kind, message, data) {
    callSafely(() => this.logger?.(kind, message, data));
  }

  /** @param {Channel} channel is removed from the socket; `channel.leave` does this by itself */
  remove(channel) {
    const { member } = channel;
    this.channels = this.channels.filter((other) => other.member.id !== member.id);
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
        for (const join of this.joins.all()) join.token.handleSocketRenewal(isRenewed, endsPauses);
      },
    };
  }

  // The methods below handle the events of the connection.

  /** @internal */
  _handleOpen() {
    this._established += 1;
    for (const message of this._buffer.splice(0)) callSafely(() => this.push(message));
    for (const join of this.joins.all()) join.handleOpen();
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
