// Checks that the server is still there. The client sends a heartbeat at an interval, and expects a sign of life before
// a timeout. Any message counts as such a sign, and so does progress in sending output that was buffered.
//
// A probe is an extra heartbeat that notices a dead connection sooner. A browser shows a WebSocket message only when it
// is complete, so a large message on a slow link looks like silence. A probe therefore has a short timeout only if there
// is another reason to doubt the connection, such as a change of the network. Otherwise it waits as long as a regular
// heartbeat.
//
// A browser may run the timers of a hidden page only once a minute, which is the idle timeout of most servers. Chromium
// does that only to a timer that ends a chain of timers, so each interval starts at a message, the previous reply. A
// heartbeat also says that the page is hidden. A Wingbeat server then sends Pings, which the browser itself answers.

import { Deadline } from "../deadline.js";
import { isHidden } from "../page.js";

/** @typedef {import("../socket.js").Socket} Socket */

/** The shortest wait for a message after a probe, the extra heartbeat that tests the connection, in milliseconds. */
const MIN_PROBE_MS = 3000;
/**
 * The upload speed of the slowest supported link. The timeout of an extra heartbeat grows by the time that
 * unconfirmed output needs at this speed, because a page cannot see how much of it has reached the server.
 */
const BYTES_PER_MS = 2;

/** @internal */
export class Heartbeat {
  /** The timer for the next heartbeat, or for the timeout of its reply. */
  _deadline = new Deadline();
  /** @type {string | undefined} the ref of the heartbeat that waits for its reply */
  _ref;
  /** Whether any message has arrived since the latest heartbeat was sent. */
  _hasHeard = false;
  /** How many bytes were ever added to `bufferedAmount`, to compute how many of them have been sent. */
  _queued = 0;
  /** When the latest heartbeat got its reply, or a message came while one waited for it, by `Date.now`. */
  _heardAt = 0;
  /** How many bytes or characters were ever sent. */
  _output = 0;
  /** @type {Map<string | null, number>} `_output` after each message that no reply has confirmed, by ref */
  _unconfirmed = new Map();
  /** Continues at the oldest of them. In V8, a new iterator would first have to skip all deleted entries. */
  _oldest = this._unconfirmed.keys();
  /** Until this time, a slow link may still carry unconfirmed output, so probes wait that much longer. */
  _busyAt = 0;
  /** The timeout of the running probe. */
  _probe = new Deadline();
  /** When that timeout ends, by `Date.now`. */
  _probeEndsAt = Infinity;
  /** When the latest probe began, by `Date.now`. */
  _probedAt = -Infinity;
  /**
   * Whether a probe has ended a WebSocket, and no regular heartbeat has had a reply since. There are no probes then: the
   * connection may only have been slow, and the next one may have to carry the same large message.
   */
  _hasFailed = false;
  /** @type {Map<string | null, (response: any) => void>} callbacks for the replies to pings, by ref */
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
    this._heardAt = Date.now();
    this._deadline.start(this._socket.heartbeatIntervalMs, () => this._beat(), () => false);
  }

  /** Stops the heartbeats and the probe, and drops the callbacks of pings without a reply. */
  stop() {
    this._ref = undefined;
    this._deadline.cancel();
    this._pings.clear();
    this._unconfirmed.clear();
    this._busyAt = 0;
    this.handleFrame();
  }

  /**
   * Tests the connection with an extra heartbeat, unless a running probe ends sooner.
   * @param {number} [patienceMs] how long the server may be silent; default: a few seconds
   */
  probe(patienceMs = 0) {
    if (!this._socket.isConnected() || (this._hasFailed && !this._polls())) return;
    const now = Date.now();
    // The heartbeat waits behind earlier output, so add the time that a slow link needs for that output.
    const uploadMs = Math.max(this._busyAt - now, this._waiting() / BYTES_PER_MS);
    const ms = Math.max(patienceMs, this._probeMs()) + uploadMs;
    if (now + ms >= this._probeEndsAt) return;
    this._probedAt = now;
    this._probeEndsAt = now + ms;
    this._probe.start(ms, () => {
      this._hasFailed = !this._polls();
      this._handleTimeout();
    });
    this._send(this._socket.makeRef());
  }

  /** Tells the server if the page is hidden, while its timers still run on time. */
  reportHidden() {
    if (isHidden() && this._socket.isConnected() && !this._polls()) this._send(this._socket.makeRef());
  }

  /** Called when the page is visible again. */
  handleVisible() {
    const { heartbeatIntervalMs, heartbeatTimeoutMs } = this._socket;
    // Timers stand still while a device sleeps. Wait only as long as the regular heartbeats would without that pause.
    const leftMs = this._heardAt + heartbeatIntervalMs + heartbeatTimeoutMs - Date.now();
    this.probe(this._polls() ? 0 : Math.min(leftMs, heartbeatTimeoutMs));
  }

  /**
   * Called when a push has waited for a while. That says nothing about the connection, because many pushes get no reply
   * by design. So this sends a heartbeat, whose reply confirms the push, unless another reply has done so.
   * @param {string} ref of the push
   */
  confirm(ref) {
    const isDue = Date.now() - this._probedAt >= this._probeMs();
    if (isDue && this._unconfirmed.has(ref)) this.probe(this._socket.heartbeatTimeoutMs);
  }

  /** @param {(rttMs: number) => void} callback gets the round-trip time in milliseconds */
  ping(callback) {
    const since = Date.now();
    this.ask({}, () => callback(Date.now() - since));
  }

  /** Sends a heartbeat with these fields. @param {object} fields @param {(response: any) => void} callback */
  ask(fields, callback) {
    const ref = this._socket.makeRef();
    this._pings.set(ref, callback);
    this._send(ref, fields);
  }

  /**
   * Sends a frame, and counts its bytes.
   * @param {import("./transport.js").Connection} conn
   * @param {import("./transport.js").Frame} frame
   * @param {string | null} ref of its message
   */
  send(conn, frame, ref) {
    // Long polling needs no estimate: its `bufferedAmount` includes a message until the server has confirmed it.
    if (!this._polls()) {
      const size = /** @type {any} */ (frame).length ?? /** @type {any} */ (frame).byteLength ?? 0;
      this._output += size;
      this._busyAt = Math.max(this._busyAt, Date.now()) + size / BYTES_PER_MS;
      if (ref) this._unconfirmed.set(ref, this._output);
    }
    const before = this._waiting();
    conn.send(frame);
    this._queued += this._waiting() - before;
  }

  /** Called for each received message. Records it as a sign of life, and ends a running probe. */
  handleFrame() {
    this._hasHeard = true;
    // Reading the clock is slow, and the previous heartbeat's reply is recent enough until the next one is sent.
    if (this._ref) this._heardAt = Date.now();
    if (this._probeEndsAt === Infinity) return;
    this._probe.cancel();
    this._probeEndsAt = Infinity;
  }

  /**
   * @param {string | null} ref of any reply
   * @returns the callback of the ping that it answers, if any
   */
  handleReply(ref) {
    if (ref && ref === this._ref) {
      this._hasFailed = false;
      this.start();
    }
    this._handleArrival(ref);
    const callback = this._pings.get(ref);
    this._pings.delete(ref);
    return callback;
  }

  /**
   * Sends a heartbeat and starts its timeout. On a slow link, the heartbeat or its reply waits behind other messages.
   * If there was another sign of life by the timeout, the next heartbeat is sent without waiting for the reply, because
   * the server closes a connection on which it receives nothing.
   */
  _beat() {
    this._hasHeard = false;
    this._ref = this._socket.makeRef();
    const sent = () => this._queued - this._waiting();
    // Only progress of output that is already buffered is a sign of life. The operating system accepts other output
    // even if the server is dead.
    const before = this._waiting() ? sent() : Infinity;
    this._deadline.start(this._socket.heartbeatTimeoutMs, () => {
      const isAlive = this._hasHeard || sent() > before;
      if (isAlive) this._beat();
      else this._handleTimeout();
    });
    this._send(this._ref);
  }

  /**
   * The base timeout of a probe, in milliseconds. It grows with `heartbeatTimeoutMs`, because an application that has
   * raised that option expects a slow network.
   */
  _probeMs() {
    return Math.max(MIN_PROBE_MS, this._socket.heartbeatTimeoutMs / 10);
  }

  /**
   * Confirms a message that the server has answered, and all output before it.
   * @param {string | null} ref
   */
  _handleArrival(ref) {
    const confirmed = this._unconfirmed.get(ref);
    if (confirmed === undefined) return;
    this._busyAt = Math.min(this._busyAt, Date.now() + (this._output - confirmed) / BYTES_PER_MS);
    for (const earlier of this._oldest) {
      this._unconfirmed.delete(earlier);
      if (earlier === ref) break;
    }
  }

  /** Whether the connection is a long poll, which shows each part of a message and has its own timeouts. */
  _polls() {
    return this._socket.conn?.skipHeartbeat;
  }

  /** How many bytes the connection has buffered and not sent yet. */
  _waiting() {
    return this._socket.conn?.bufferedAmount ?? 0;
  }

  /** @param {string} ref */
  _send(ref, fields = {}) {
    const payload = isHidden() ? { ...fields, hidden: true } : fields;
    this._socket.push({ join_ref: null, ref, topic: "phoenix", event: "heartbeat", payload });
  }
}
