// Checks that the server still replies: sends a message at an interval, and expects the reply before a timeout.

import { callSafely } from "./callbacks.js";

/** @typedef {import("./socket.js").Socket} Socket */

export class Heartbeat {
  /** @internal */ _socket;
  /** @internal */ _handleTimeout;
  /**
   * @type {ReturnType<typeof setTimeout> | undefined} until the next heartbeat, or until its reply is overdue
   * @internal
   */
  _deadline;
  /** @type {Map<string | null, () => void>} callbacks for the replies to pings, by ref @internal */
  _pings = new Map();

  /**
   * @param {Socket} socket
   * @param {() => void} handleTimeout called when a reply is overdue
   */
  constructor(socket, handleTimeout) {
    this._socket = socket;
    this._handleTimeout = handleTimeout;
  }

  /** Sends a heartbeat after one interval, and again one interval after each reply. */
  start() {
    clearTimeout(this._deadline);
    this._deadline = setTimeout(() => {
      this._deadline = setTimeout(this._handleTimeout, this._socket.heartbeatTimeoutMs);
      this.ping(() => this.start());
    }, this._socket.heartbeatIntervalMs);
  }

  /** Also drops the callbacks of pings without a reply. */
  stop() {
    clearTimeout(this._deadline);
    this._pings.clear();
  }

  /** @param {(rttMs: number) => void} callback gets the round-trip time in milliseconds */
  ping(callback) {
    const since = Date.now();
    const ref = this._socket.makeRef();
    this._pings.set(ref, () => callback(Date.now() - since));
    this._socket.push({ join_ref: null, ref, topic: "phoenix", event: "heartbeat", payload: {} });
  }

  /** @param {string | null} ref of any received message */
  handleReply(ref) {
    callSafely(() => this._pings.get(ref)?.());
    this._pings.delete(ref);
  }
}
