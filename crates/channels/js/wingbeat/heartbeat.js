// Checks that the server is still there. The client sends a heartbeat at an interval, and expects a sign of life before
// a timeout. Any message counts as such a sign, and so does progress in sending output that was buffered.
//
// When a push times out, or the page is visible or online again, the client sends a probe: an extra heartbeat with a
// short timeout. A probe must not end a connection that is only slow, so it waits longer after much output, and after
// an earlier probe has failed.

import { Deadline } from "./deadline.js";

/** @typedef {import("./socket.js").Socket} Socket */

/** The shortest wait for a message after a probe, the extra heartbeat that tests the connection, in milliseconds. */
const MIN_PROBE_MS = 3000;
/**
 * The upload speed of the slowest supported link. The timeout of an extra heartbeat grows by the time that earlier
 * output needs at this speed, because a page cannot see how much of its output has reached the server.
 */
const BYTES_PER_MS = 2;

export class Heartbeat {
  /** @internal */ _socket;
  /** @internal */ _handleTimeout;
  /** The timer for the next heartbeat, or for the timeout of its reply. @internal */
  _deadline = new Deadline();
  /** @type {string | undefined} the ref of the heartbeat that waits for its reply @internal */
  _ref;
  /** Whether any message has arrived since the latest heartbeat was sent. @internal */
  _hasHeard = false;
  /** How many bytes were ever added to `bufferedAmount`, to compute how many of them have been sent. @internal */
  _queued = 0;
  /** When the latest message came, by `Date.now`. @internal */
  _heardAt = 0;
  /** Until this time, a slow link may still carry earlier output, so probes wait that much longer. @internal */
  _busyAt = 0;
  /** @type {Deadline | undefined} the timeout of the running probe @internal */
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

  /** Stops the heartbeats and the probe, and drops the callbacks of pings without a reply. */
  stop() {
    this._ref = undefined;
    this._deadline.cancel();
    this._pings.clear();
    this.handleFrame();
  }

  /** Sends an extra heartbeat with a short timeout to test the connection, unless such a probe is running. */
  probe() {
    if (this._probe || !this._socket.isConnected()) return;
    const ms = this._probeMs() + Math.max(this._busyAt - Date.now(), this._waiting() / BYTES_PER_MS);
    this._probe = new Deadline();
    this._probe.start(ms, () => {
      // The connection may only have been slow. So let probes of the next connection wait as long as heartbeats do.
      this._wait(Infinity);
      this._handleTimeout();
    });
    this._send(this._socket.makeRef());
  }

  /**
   * Called when a push has timed out. Probes the connection, unless a message has arrived recently: many pushes get no
   * reply by design.
   */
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

  /** Called for each received message. Records it as a sign of life, and ends a running probe. */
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
   * Sends a heartbeat and starts its timeout. On a slow link, the heartbeat or its reply waits behind other messages.
   * If there was another sign of life by the timeout, the next heartbeat is sent without waiting for the reply, because
   * the server closes a connection on which it receives nothing.
   * @internal
   */
  _beat() {
    this._hasHeard = false;
    this._ref = this._socket.makeRef();
    const sent = () => this._queued - this._waiting();
    // Only progress of output that is already buffered is a sign of life. The operating system accepts other output
    // even if the server is dead.
    const before = this._waiting() ? sent() : Infinity;
    this._deadline.start(this._socket.heartbeatTimeoutMs, () => (this._hasHeard || sent() > before ? this._beat() : this._handleTimeout()));
    this._send(this._ref);
  }

  /**
   * The base timeout of a probe, in milliseconds. It grows with `heartbeatTimeoutMs`, because an application that has
   * raised that option expects a slow network.
   * @internal
   */
  _probeMs() {
    return Math.max(MIN_PROBE_MS, this._socket.heartbeatTimeoutMs / 10);
  }

  /**
   * Adds `ms` to the extra time that later probes wait for a message. The extra time is at most the interval plus the
   * timeout of the regular heartbeats.
   * @internal
   * @param {number} ms
   */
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
