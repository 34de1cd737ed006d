// Checks that the server is still there: sends a heartbeat at an interval, and expects a sign of life before a
// timeout: any message, or that the server reads output that had to wait.
//
// After a hint that the connection may be dead, it sends a probe: an extra heartbeat with a short timeout. A probe must
// not end a connection that is only slow, so it waits longer after much output, and after an earlier probe has failed.

import { Deadline } from "./deadline.js";

/** @typedef {import("./socket.js").Socket} Socket */

/** The shortest time that a probe waits for a message, in milliseconds. */
const MIN_PROBE_MS = 3000;
/** The system hides how much output has arrived, so a probe allows for a link of 2,000 bytes per second. */
const BYTES_PER_MS = 2;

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
  /** When the latest message came, by `Date.now`. @internal */
  _heardAt = 0;
  /** Until this time, the server may be silent because the link is slow. @internal */
  _busyAt = 0;
  /** @type {Deadline | undefined} of the running probe @internal */
  _probe;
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
    this.handleFrame();
  }

  /** Tests the connection, unless a test is running. */
  probe() {
    if (this._probe || !this._socket.isConnected()) return;
    const ms = this._probeMs() + Math.max(this._busyAt - Date.now(), this._waiting() / BYTES_PER_MS);
    this._probe = new Deadline();
    this._probe.start(ms, () => {
      // The connection may have been slow and not dead. Then the next one needs the time that heartbeats allow.
      this._wait(Infinity);
      this._handleTimeout();
    });
    this._send(this._socket.makeRef());
  }

  /** A push has timed out. Many pushes get no reply by design, so a server that was just heard is not tested. */
  handleTimeout() {
    if (Date.now() - this._heardAt >= this._probeMs()) this.probe();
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
    this._wait((/** @type {any} */ (frame).length ?? /** @type {any} */ (frame).byteLength ?? 0) / BYTES_PER_MS);
  }

  /** A message has come. */
  handleFrame() {
    this._hasHeard = true;
    this._heardAt = Date.now();
    this._probe = void this._probe?.cancel();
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

  /** An application that has raised the timeout of heartbeats expects a slow network. @internal */
  _probeMs() {
    return Math.max(MIN_PROBE_MS, this._socket.heartbeatTimeoutMs / 10);
  }

  /** Lets probes wait longer, at most as long as the regular heartbeats do. @param {number} ms @internal */
  _wait(ms) {
    const { heartbeatIntervalMs, heartbeatTimeoutMs } = this._socket;
    this._busyAt = Math.min(Math.max(this._busyAt, Date.now()) + ms, Date.now() + heartbeatIntervalMs + heartbeatTimeoutMs);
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
