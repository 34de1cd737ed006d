// Checks that the server is still there: sends a heartbeat at an interval, and expects a sign of life before a
// timeout: any message, or that the server reads output that had to wait.

import { Deadline } from "./deadline.js";

/** @typedef {import("./socket.js").Socket} Socket */

export class Heartbeat {
  /** @internal */ _socket;
  /** @internal */ _handleTimeout;
  /** Until the next heartbeat, or until its reply is overdue. @internal */
  _deadline = new Deadline();
  /** @type {string | undefined} of the heartbeat that waits for its reply @internal */
  _ref;
  /** Whether a message has come since that heartbeat. @internal */
  _hasHeard = false;
  /** How many bytes were ever added to `bufferedAmount`, to tell how many have left it. @internal */
  _queued = 0;
  /** @type {Map<string | null, () => void>} callbacks for the replies to pings, by ref @internal */
  _pings = new Map();

  /**
   * @param {Socket} socket
   * @param {() => void} handleTimeout called when no sign of life has followed a heartbeat
   */
  constructor(socket, handleTimeout) {
    this._socket = socket;
    this._handleTimeout = handleTimeout;
  }

  /** Sends a heartbeat after one interval, and again one interval after each reply. */
  start() {
    this._ref = undefined;
    this._deadline.start(this._socket.heartbeatIntervalMs, () => this._beat(), () => false);
  }

  /** Also drops the callbacks of pings without a reply. */
  stop() {
    this._ref = undefined;
    this._deadline.cancel();
    this._pings.clear();
  }

  /** @param {(rttMs: number) => void} callback gets the round-trip time in milliseconds */
  ping(callback) {
    const since = Date.now();
    const ref = this._socket.makeRef();
    this._pings.set(ref, () => callback(Date.now() - since));
    this._send(ref);
  }

  /**
   * Sends a frame, and counts its bytes.
   * @param {import("./transport.js").Connection} conn
   * @param {import("./transport.js").Frame} frame
   */
  send(conn, frame) {
    const before = this._waiting();
    conn.send(frame);
    this._queued += this._waiting() - before;
  }

  /** A message has come. */
  handleFrame() {
    this._hasHeard = true;
  }

  /**
   * @param {string | null} ref of any received message
   * @returns the callback of the ping that the message answers, if any
   */
  handleReply(ref) {
    if (ref && ref === this._ref) this.start();
    const callback = this._pings.get(ref);
    this._pings.delete(ref);
    return callback;
  }

  /**
   * On a slow link, the heartbeat or its reply waits behind other messages. Then the next heartbeat is sent without the
   * reply, because the server closes a connection on which it receives nothing.
   * @internal
   */
  _beat() {
    this._hasHeard = false;
    this._ref = this._socket.makeRef();
    const sent = () => this._queued - this._waiting();
    // Output that did not have to wait proves nothing: the system accepts it also for a dead server.
    const before = this._waiting() ? sent() : Infinity;
    this._deadline.start(this._socket.heartbeatTimeoutMs, () => (this._hasHeard || sent() > before ? this._beat() : this._handleTimeout()));
    this._send(this._ref);
  }

  /** @internal */
  _waiting() {
    return this._socket.conn?.bufferedAmount ?? 0;
  }

  /** @param {string} ref @internal */
  _send(ref) {
    this._socket.push({ join_ref: null, ref, topic: "phoenix", event: "heartbeat", payload: {} });
  }
}
