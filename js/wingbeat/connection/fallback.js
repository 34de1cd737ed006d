// Switches to long polling if WebSockets are blocked. The first transport, which the application has chosen, has a time
// limit to open, and the same again for the first message from the server. The result is kept in the session storage
// for the next page.
//
// A WebSocket also fails while the server is down, and the server may be back for the poll that follows. So if WebSockets
// have worked before, a poll that opens only shows that the server is up, and they get one more try.

import { Deadline } from "../deadline.js";
import { LongPoll } from "./longpoll.js";

/** @typedef {import("../socket.js").Socket} Socket */
/** @typedef {import("./transport.js").Transport} Transport */

/** The key in the session storage, the same as in phoenix.js. */
const KEY = "phx:fallback:LongPoll";

/** @typedef {Pick<Storage, "getItem" | "setItem"> & Partial<Pick<Storage, "removeItem">>} Store */

/** @internal */
export class Fallback {
  /** @type {boolean | undefined} whether connections use long polling; undefined before the first one */
  _active;
  /** Whether the current connection uses the application's chosen transport and has got no message yet. */
  _onTrial = false;
  /**
   * Whether the application's chosen transport has worked once. Then the network does not block that transport, even if
   * a later connection fails.
   */
  _proven = false;
  /** Whether a poll has shown that the server is up, since the latest connection that has worked or failed. */
  _isServerUp = false;
  /** Whether long polling has worked. */
  _opened = false;
  _deadline = new Deadline();

  /**
   * @param {Socket} socket its `longPollFallbackMs` is the time limit to open, and for the first message; without
   *   this option, the socket never falls back
   * @param {Store | undefined} store default: the session storage of the page
   * @param {() => void} handleOverdue called when the time limit has passed
   */
  constructor(socket, store, handleOverdue) {
    this._socket = socket;
    this._store = store;
    this._handleOverdue = handleOverdue;
  }

  /**
   * Chooses the transport for the next connection.
   * @param {Transport} first the transport that the application has chosen
   * @returns {Transport} the transport to use
   */
  choose(first) {
    if (!this._socket.longPollFallbackMs || first === LongPoll) return first;
    this._active ??= Boolean(this._memory("getItem"));
    if (this._active) return LongPoll;
    this._onTrial = true;
    this._startDeadline();
    return first;
  }

  /** Whether the next connection uses long polling. */
  isActive() {
    return this._active;
  }

  /** Called when a connection opens. Returns whether to drop it, and to try the chosen transport once more. */
  takeRetry() {
    if (!this._active || !this._proven || this._isServerUp) return false;
    this._isServerUp = true;
    this._active = false;
    return true;
  }

  /** Called when the connection opens. Tests a new WebSocket with a heartbeat, or records that long polling works. */
  handleOpen() {
    if (this._onTrial) {
      this._startDeadline();
      this._socket.ping(() => {});
    } else if (this._active) {
      this._opened = true;
      if (!this._proven) this._memory("setItem", "true");
    }
  }

  /** Called for each received message, which shows that the transport works. */
  handleFrame() {
    if (!this._onTrial) return;
    this._proven = true;
    this._isServerUp = false;
    this._memory("removeItem");
    this.cancel();
  }

  /**
   * Called when the connection has closed. Decides which transport the next connection uses.
   * @returns {boolean} whether to connect with long polling at once
   */
  handleClose() {
    const hasFailedTrial = this._onTrial;
    this.cancel();
    // Go back to the application's chosen transport if long polling has never opened, because then blocked WebSockets
    // are not the problem. Also go back if the chosen transport has worked once, because it may work again.
    if (this._active && !this._opened) this._memory("removeItem");
    const keepsPolling = this._active && this._opened && !this._proven;
    this._active = hasFailedTrial || keepsPolling;
    if (!hasFailedTrial) this._isServerUp = false;
    return hasFailedTrial;
  }

  /** Stops testing the current connection, so that its time limit no longer causes a switch to long polling. */
  cancel() {
    this._deadline.cancel();
    this._onTrial = false;
  }

  /** Called when the application sets a new transport, which the next connection tries before long polling. */
  reset() {
    this._active &&= false;
  }

  /**
   * Reads or changes the entry in the session storage that says that long polling is needed. Ignores errors, because
   * the storage may be full, or not available to this page.
   * @param {"getItem" | "setItem" | "removeItem"} act
   * @param {...string} value
   */
  _memory(act, ...value) {
    try {
      return /** @type {any} */ (this._store ?? globalThis.sessionStorage)[act](KEY, ...value);
    } catch {}
  }

  _startDeadline() {
    this._deadline.start(Number(this._socket.longPollFallbackMs), this._handleOverdue);
  }
}
