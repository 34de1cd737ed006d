// Sends fresh credentials over the open connection: when the server asks, when a join lacks a right, and when the
// application wants it. Requests that come together share one renewal, because a server checks only one at a time.

import { Deadline } from "./deadline.js";
import { queryOf } from "./params.js";

/** @import { Message } from "./serializer.js" */
/** @import { Socket } from "./socket.js" */
/** @typedef {(isRenewed: boolean) => void} Waiter */

/** This close to an expiry, the application must skip its cache, which may otherwise keep the token to its end. */
const URGENT_MS = 20_000;

/** @internal */
export class Renewal {
  _socket;
  /** @type {Waiter[] | undefined} the waiters of the running renewal, if there is one */
  _running;
  /** @type {Waiter[]} the waiters that need a newer token than the running renewal may have */
  _next = [];
  /** The latest round that has skipped the cache and succeeded. */
  _freshRound = 0;
  /** When the application last asked for a renewal without a connection, by `Date.now`. */
  _missedAt = -Infinity;
  /** Counts the renewals, so that the late result of one does not end the next. */
  _round = 0;
  /** @type {{ref: string, round: number} | undefined} the latest `reauth` */
  _sent;
  _deadline = new Deadline();

  /** @param {Socket} socket */
  constructor(socket) {
    this._socket = socket;
  }

  /** Renews for the application. @param {Waiter} waiter */
  reauth(waiter) {
    if (!this._socket.isConnected()) this._missedAt = Date.now();
    this.request((isRenewed) => {
      if (isRenewed) this._endPauses();
      waiter(isRenewed);
    });
  }

  /**
   * Renews with a token that does not come from the application's cache.
   * @param {Waiter} waiter
   * @param {number} [round] any renewal after this round will do, even one that has ended
   */
  request(waiter, round = Infinity) {
    if (round < this._freshRound) return waiter(true);
    // A renewal without waiters is the server's, and may send a cached token.
    if (this._running?.length && round < this._round) this._running.push(waiter);
    else this._next.push(waiter);
    if (!this._running) this._begin();
  }

  /** @param {Message} message of the topic `phoenix` */
  handleMessage({ event, ref, payload }) {
    const isUrgent = payload?.expires_in_ms < URGENT_MS;
    if (event === "phx_expiring") {
      this._socket._connector.login.isStale ||= isUrgent;
      // Call the application again even during a renewal, because its earlier call may hang.
      if (this._running) this._send();
      else this._begin();
    } else if (event === "phx_channel_expiring") {
      for (const channel of this._socket.channels) if (channel.topic === payload?.topic) channel._rights.renew(isUrgent);
    } else if (this._sent && ref === this._sent.ref) {
      const { round } = this._sent;
      if (payload?.status === "error") {
        this._socket._connector.login.isStale = true;
        this._socket._report("reauth_error", payload.response);
      }
      this._finish(round, payload?.status === "ok");
    }
  }

  /** Renews a new connection if the application has asked for a fresh token, and the attempt has not fetched one since. */
  handleOpen() {
    const { login } = this._socket._connector;
    login.isStale ||= login.skippedAt < this._missedAt;
    this._missedAt = -Infinity;
    if (login.isStale && !this._running) this._begin();
  }

  handleClose() {
    this._finish(this._round, false);
  }

  _begin() {
    const socket = this._socket;
    this._running = this._next.splice(0);
    const round = ++this._round;
    socket._connector.login.isStale ||= this._running.length > 0;
    if (!socket.isConnected()) return this._finish(round, false);
    this._deadline.start(socket.timeout, () => this._finish(round, false));
    this._send();
  }

  _send() {
    const round = this._round;
    const socket = this._socket;
    socket._connector.withCredentials(
      (params, auth_token) => {
        const payload = { auth_query: queryOf({ ...params, vsn: socket.vsn }), auth_token };
        const ref = socket.makeRef();
        this._sent = { ref, round };
        if (socket.isConnected()) socket.push({ join_ref: null, ref, topic: "phoenix", event: "reauth", payload });
      },
      (cause) => {
        socket._report("reauth_error", cause);
        this._finish(round, false);
      },
    );
  }

  /**
   * @param {number} round
   * @param {boolean} isRenewed
   * @returns {void}
   */
  _finish(round, isRenewed) {
    if (round !== this._round || !this._running) return;
    const waiters = this._running;
    this._running = undefined;
    this._deadline.cancel();
    if (isRenewed && waiters.length) this._freshRound = round;
    else if (isRenewed) this._endPauses();
    for (const waiter of waiters) waiter(isRenewed);
    if (this._next.length && !this._running) this._begin();
  }

  /** A renewal for a join must not call this: each refused channel would make all others call the backend again. */
  _endPauses() {
    for (const channel of this._socket.channels) channel._rights.endPause();
  }
}
