// Keeps a socket connected: makes the attempts, repeats them after a delay, and closes the connection. It sets the
// socket's `conn` and `transport`.

import { Deadline } from "../deadline.js";
import { Fallback } from "./fallback.js";
import { publicAddress } from "../log.js";
import { Login, REFUSAL, TOLD } from "./login.js";
import { LongPoll } from "./longpoll.js";
import { Outage } from "./outage.js";
import { isHidden, watchPage } from "../page.js";
import { whenGiven } from "../params.js";
import { Stickiness } from "./stickiness.js";
import { Timer } from "../timer.js";
import { CONNECTING, OPEN } from "./transport.js";

/** @import { Joins } from "../join/joins.js" */
/** @import { Params } from "../params.js" */
/** @import { Message } from "../serializer.js" */
/** @import { Socket, SocketOptions } from "../socket.js" */
/** @import { Credentials, SocketToken } from "../token/socket_token.js" */
/** @import { Heartbeat } from "./heartbeat.js" */
/** @import { Closed, Transport } from "./transport.js" */

/** During a closing handshake, the connection counts as closed if no data is sent for this long. */
const CLOSE_TIMEOUT_MS = 2000;

const ignore = () => {};

/** @internal */
export class Connector {
  /** Whether the application wants the socket to be connected. */
  _wanted = false;
  /** Changes with each attempt to connect and each disconnect, to detect results of an earlier attempt. */
  _attempt = 0;
  /** Counts the calls of `_detach`, to detect messages of an earlier connection. */
  _detachments = 0;
  /** Whether the current attempt waits for its params. */
  needsParams = false;
  /** Whether the channels have been notified that the current attempt or its connection has ended. */
  _isDown = false;
  /** @type {Params | undefined} the params of the latest connection */
  params;
  /** The timeout for the current wait: for the params, for the connection to open, or for it to close. */
  _deadline = new Deadline();
  /** @type {(() => void) | undefined} */
  _unwatch;
  /** Whether the current connection has opened. */
  _hasOpened = false;
  _login = new Login();
  _outage = new Outage();
  _stickiness = new Stickiness();

  /**
   * @param {Socket} socket
   * @param {SocketOptions} options
   * @param {object} context the parts of the socket that the connector uses, and the events that it reports
   * @param {SocketToken} context.token
   * @param {Heartbeat} context.heartbeat
   * @param {Joins} context.joins
   * @param {() => void} context.handleOpen
   * @param {(frame: import("./transport.js").Frame, handleDecoded: (message: Message) => void) => void} context.handleFrame
   * @param {(message: Message) => void} context.handleMessage
   * @param {(reason: string, cause: unknown) => void} context.report
   * @param {() => void} context.handleDown called when the joins know that the connection is lost
   * @param {(closed: Closed) => void} context.handleClose
   */
  constructor(socket, options, context) {
    this._socket = socket;
    this._context = context;
    /** The transport that the application has chosen. The socket's `transport` is the current one. */
    this._transport = socket.transport;
    /** The close code after which the socket does not reconnect. */
    this._stopCode = options.reconnectAfterNormalClose === false ? 1000 : undefined;
    this._fallback = new Fallback(socket, options.sessionStorage, () => this.abandon());
    const delayOf = (/** @type {number} */ tries) => context.token.limit(socket.reconnectAfterMs(tries));
    /** The timer for the next attempt to connect. */
    this._timer = new Timer(() => {
      if (this._isVisible()) this._open();
    }, delayOf);
  }

  /** Connects, and stays connected until `stop`. */
  start() {
    const { endPoint } = this._socket;
    // In server-side rendering, the endpoint may be a path although there is no page to give it a host. Do not try to
    // connect: no attempt could succeed, and the timers for retries would keep the process running.
    if (endPoint.startsWith("/") && !globalThis.location) {
      this._context.report("connection_error", new Error(`expected a complete URL outside of a page, found ${endPoint}`));
      return;
    }
    this._wanted = true;
    // Disconnect when the user leaves the page, and reconnect when it is visible again. If the server has asked the
    // client to wait before it reconnects, neither event ends that wait.
    this._unwatch?.();
    this._unwatch = watchPage({
      leave: () => {
        if (!this._timer.isWaiting()) this._hangUp();
      },
      see: () => this._handleVisible(),
      hide: () => this._context.heartbeat.reportHidden(),
      goOnline: () => this._handleOnline(),
    });
    this._connect();
  }

  /**
   * Disconnects, and does not reconnect until `start`.
   * @param {number} [code] of the close frame
   * @param {string} [reason] of the close frame
   */
  stop(code, reason) {
    this._wanted = false;
    this._context.token.handleEnd(!this._socket.isConnected());
    this._unwatch?.();
    this._hangUp(code, reason);
  }

  /** @param {Transport} transport */
  replaceTransport(transport) {
    this._transport = transport;
    this._socket.transport = transport;
    this._fallback.reset();
    // Report no error to channels whose join has not been sent: they wait for the new connection.
    this._isDown = true;
    this._hangUp();
    this._connect();
  }

  /** Whether the socket has never connected, is to stay connected, or has disconnected and will not reconnect. */
  intent() {
    if (this._wanted) return "started";
    return this._attempt > 0 ? "stopped" : "unused";
  }

  /** Returns a test of whether the present attempt or its connection is still the latest. */
  watchAttempt() {
    const attempt = this._attempt;
    return () => attempt === this._attempt;
  }

  /** Whether a connection is open, or an attempt to connect is running. */
  isLive() {
    return this.needsParams || /** @type {number} */ (this._socket.conn?.readyState) <= OPEN;
  }

  // The methods below open a connection, and handle its events.

  /** Whether the socket may reconnect now: the page is visible, or `reconnectWhenHidden` is set. */
  _isVisible() {
    return this._socket.reconnectWhenHidden || !isHidden();
  }

  /** Called when the network is back. A connection rarely survives a change of the network. */
  _handleOnline() {
    this._context.heartbeat.probe();
    this._handleVisible();
  }

  /** Called when the page is visible again. The connection may have died meanwhile. */
  _handleVisible() {
    this._context.heartbeat.handleVisible();
    if (this._isVisible() && !this._timer.isWaiting()) this._connect();
  }

  /** Connects without waiting for the next attempt, if the application wants a connection and has none. */
  _connect() {
    if (!this._wanted || this.isLive()) return;
    this._timer.reset();
    this._open();
  }

  /** Starts an attempt to connect: ends the old connection, gets the credentials, and opens a new one. */
  _open() {
    const attempt = ++this._attempt;
    this.needsParams = true;
    this._isDown = true;
    this.abandon();
    // `abandon` has run the application's callbacks for the old connection. Stop if one of them called `disconnect`.
    if (attempt !== this._attempt) return;
    this._isDown = false;
    this._timer.cancel();
    this._await("the params");
    const fail = (/** @type {unknown} */ cause) => this._fail(cause);
    this._context.token.fetch((credentials) => {
      this.params = credentials.params;
      const url = this._socket.endPointURL();
      const proceed = (/** @type {boolean} */ isDown) => {
        if (attempt !== this._attempt) return;
        if (isDown) this._skipHandshake();
        else this._dial(url, credentials);
      };
      // In Firefox, first find out with a plain request whether the server is still down; see `outage.js`.
      whenGiven(() => !this._fallback.isActive() && this._outage.lasts(url), proceed, fail);
    }, fail);
  }

  /** Replaces a connection that has just opened, without telling the application. */
  _redial() {
    this._detach()?.close();
    this._open();
  }

  /** Reports an error and a close, as a failed handshake does. Applications count them to change servers. */
  _skipHandshake() {
    this._fail(new Error("the server is still unavailable"));
    this._context.handleClose({ code: 1006, reason: "", wasClean: false });
  }

  /** @param {string} url @param {Credentials} credentials */
  _dial(url, credentials) {
    const { token } = this._context;
    const transport = this._fallback.choose(this._transport);
    const source = { canRenew: token.canRenew(), hasAuthToken: Boolean(this._socket.authToken) };
    this._socket.transport = transport;
    token.handleDial(credentials);
    const conn = this._login.dial(transport, url, credentials, source);
    if (this._socket.transport === globalThis.WebSocket) this._outage.handleDial(url);
    this._hasOpened = false;
    conn.binaryType = this._socket.binaryType;
    conn.timeout = this._socket.longpollerTimeout;
    conn.onopen = () => {
      // With this subprotocol, the server has accepted the connection only to send its refusal; see `login.js`.
      if (conn.protocol === REFUSAL) return;
      if (this._fallback.takeRetry()) this._redial();
      else this._handleOpen();
    };
    conn.onerror = (event) => {
      // An error before `open` ends the attempt. Most transports report a close next, which has more details, but the
      // WebSocket of Node does not.
      const hasOpened = this._hasOpened || conn.readyState === OPEN;
      if (!hasOpened) this._deadline.start(0, () => this.abandon());
      this._handleError(event);
    };
    const detachments = this._detachments;
    const handleDecoded = (/** @type {Message} */ message) => {
      // Check that the connection is still the current one, because `decode` may be asynchronous.
      if (detachments === this._detachments) this._context.handleMessage(message);
    };
    conn.onmessage = (event) => {
      this._fallback.handleFrame();
      this._context.handleFrame(event.data, handleDecoded);
    };
    conn.onprogress = () => this._context.heartbeat.handleFrame();
    conn.onclose = (event) => this._handleClose(event);
    if (conn instanceof LongPoll) {
      conn.withCredentials = this._socket.withCredentials;
      conn.onsession = (isFound) => this._stickiness.handleSession(isFound);
    }
    this._socket.conn = conn;
    this.needsParams = false;
    this._await("the connection to open");
  }

  /**
   * Fails the attempt to connect if it still waits after `connectTimeoutMs`.
   * @param {string} awaited what the attempt waits for, for the error's message
   */
  _await(awaited) {
    const ms = this._socket.connectTimeoutMs;
    this._deadline.start(ms, () => {
      // Check the state again, because a mock transport is often open from the start and sends no `open` event.
      if (!this._socket.isConnected()) this._fail(new Error(`waited ${ms} ms (connectTimeoutMs) for ${awaited}`));
    });
  }

  /** Ends an attempt that has not opened, and starts the timer for the next. @param {unknown} cause */
  _fail(cause) {
    const attempt = ++this._attempt;
    this.needsParams = false;
    this._deadline.cancel();
    this._timer.scheduleTimeout();
    this._handleError(cause);
    if (attempt === this._attempt) this.abandon();
  }

  _handleOpen() {
    this._hasOpened = true;
    this._deadline.cancel();
    this._socket.log("transport", `connected to ${publicAddress(this._socket.endPoint)}`);
    this._timer.handleSuccess();
    if (!this._socket.conn?.skipHeartbeat) this._context.heartbeat.start();
    this._outage.handleOpen();
    this._fallback.handleOpen();
    this._context.token.handleOpen(this._login.mayOpenToRefuse);
    this._context.handleOpen();
    this._context.heartbeat.reportHidden();
  }

  /** @param {unknown} cause */
  _handleError(cause) {
    const attempt = this._attempt;
    this._context.report("connection_error", cause);
    // Notify the channels only if no `onError` callback of the application has replaced the connection.
    if (attempt === this._attempt) this._down("connection_error");
  }

  /**
   * @param {Closed} closed the close event; some transports pass none
   * @param {string} [reason] the reason in the error that the channels get
   */
  _handleClose(closed, reason = "connection_closed") {
    const attempt = this._attempt;
    this._socket.log("transport", "closed", { code: closed?.code, reason: closed?.reason, wasClean: closed?.wasClean });
    this._deadline.cancel();
    this._context.heartbeat.stop();
    this._detach();
    if (this._stopCode && closed?.code === this._stopCode) this._wanted = false;

    // Update the fallback and the reconnect timer before the application's callbacks run, because a callback may
    // connect or disconnect.
    const retryAfterMs = /^retry_after_ms=(\d+)/.exec(closed?.reason)?.[1];
    const isRefusal = this._login.handleClose(closed?.code, this._hasOpened);
    const isFinal = isRefusal && this._context.token.handleRefusal(retryAfterMs ? "temporary" : "invalid", closed.reason);
    if (this._hasOpened && !isRefusal) this._context.token.handleEnd(false);
    // Do not fall back to long polling if the server has asked for a later retry, or has refused the token in a Close:
    // its answer shows that WebSockets are not blocked.
    const hasAnswered = retryAfterMs || (isRefusal && !this._fallback.isActive());
    let fallsBack = false;
    if (this._wanted && !hasAnswered) fallsBack = this._fallback.handleClose();
    else this._fallback.cancel();
    if (this._wanted) this._timer.scheduleTimeout(retryAfterMs);

    // Notify the channels, and then the application.
    const unanswered = this._context.joins.unanswered();
    this._down(reason);
    for (const push of unanswered) push.giveUp(closed?.code);
    this._context.token.handleClosed();
    this._reportClose(closed, isFinal);
    if (fallsBack && attempt === this._attempt) this._open();
  }

  /**
   * Applications show their login page when they see the code 4403. So only a final rejection gets that code, and any
   * other is reported like a failed handshake.
   * @param {Closed} closed
   * @param {boolean} isFinal whether the server has rejected even a fresh token
   */
  _reportClose(closed, isFinal) {
    const { report, handleClose } = this._context;
    if (isFinal) report("token_refused", { reason: closed.reason });
    if (closed?.code !== TOLD) {
      handleClose(closed);
    } else if (isFinal) {
      handleClose({ code: 4403, reason: closed.reason, wasClean: true });
    } else {
      report("connection_error", new Error(closed.reason));
      handleClose({ code: 1006, reason: "", wasClean: false });
    }
  }

  /**
   * Notifies the channels that the connection is lost. Several events can report the same loss. A channel whose join
   * has not been sent is notified only at the first event, because callbacks may have joined new channels since then.
   * @param {string} reason
   */
  _down(reason) {
    const attempt = this._attempt;
    const affected = this._context.joins.all().filter((join) => join.ref || (!this._isDown && join.state !== "closed"));
    this._isDown = !this._socket.isConnected();
    for (const join of affected) {
      // A callback of an earlier channel may have started a new connection. Then skip the joins that have not been
      // sent: they wait for the new connection.
      if (join.ref || attempt === this._attempt) join.handleDown({ source: "transport", reason });
    }
    this._context.handleDown();
  }

  // The methods below close the connection.

  /**
   * @param {number} [code]
   * @param {string} [reason]
   */
  _hangUp(code, reason) {
    const { conn } = this._socket;
    const attempt = ++this._attempt;
    this.needsParams = false;
    this._timer.reset();
    this._fallback.cancel();
    this._context.heartbeat.stop();
    this._deadline.cancel();
    if (!conn) return;
    const hasOpened = conn.readyState !== CONNECTING;
    // Ignore errors from now on, because closing a WebSocket that is not open yet causes an error event.
    conn.onerror = ignore;
    // Start the timeout before calling `close`, because some transports report the close before `close` returns.
    this._awaitClose(conn.bufferedAmount ?? 0);
    // Without a code, pass no arguments: if a reason follows, browsers read an undefined code as 0, which is invalid.
    if (code) conn.close(code, reason ?? "");
    else conn.close();
    if (hasOpened && attempt === this._attempt) this._down("connection_closed");
  }

  /**
   * Ends the connection if the server does not answer the Close.
   * @param {number} waiting bytes still to be sent
   */
  _awaitClose(waiting) {
    this._deadline.start(CLOSE_TIMEOUT_MS, () => {
      const left = this._socket.conn?.bufferedAmount ?? 0;
      if (left < waiting) this._awaitClose(left);
      else this.abandon();
    });
  }

  /**
   * Ends the connection at once, if there is one, and treats it as lost.
   * @param {string} [closeReason] of the close frame
   * @param {string} [reason] the reason in the error that the channels get
   */
  abandon(closeReason = "", reason) {
    const conn = this._detach();
    if (!conn) return;
    if (conn.readyState <= OPEN) conn.close(1000, closeReason);
    this._handleClose({ code: 1006, reason: closeReason, wasClean: false }, reason);
  }

  /** Stops listening to the connection, and returns it. */
  _detach() {
    const { conn } = this._socket;
    // Do not set the handlers to null: outside of browsers, an error event without a handler is thrown.
    if (conn) Object.assign(conn, { onopen: ignore, onerror: ignore, onmessage: ignore, onclose: ignore });
    this._socket.conn = null;
    this._detachments += 1;
    return conn;
  }
}
