// Follows each call of `socket.reauth` until the server has accepted a token that is newer than that call. The call may
// stand for a change of the user, so an older token may be the former user's.
//
// The calls are "demands", and are numbered from 1. A token has the number of the latest demand before it was fetched.

import { Deadline } from "../deadline.js";

/** @internal */
export class Demands {
  latest = 0;
  /** The number of the newest token that the server has accepted. */
  accepted = 0;
  /** The number of the token in the application's cache. That is the one which its function has returned last. */
  cached = 0;
  /** No connection may have a token with a lower number. */
  required = 0;
  /** @type {Error | undefined} the server's final refusal of the latest demand */
  refusal;
  /** @type {Set<(error?: Error) => void>} the callers of `wait` */
  _waiters = new Set();

  /** @param {boolean} isLogin whether the socket must not connect with an older token, even if it gets no new one */
  add(isLogin) {
    this.latest += 1;
    this.refusal = undefined;
    if (isLogin) this.required = this.latest;
  }

  isMet() {
    return this.accepted === this.latest;
  }

  /** Also true if a slow call has returned late, and has replaced a newer token in the cache. */
  isCacheOutdated() {
    return this.cached < this.required;
  }

  /** Called when the server has accepted a connection or a renewal. @param {number} number of its token */
  handleAccepted(number) {
    this.accepted = Math.max(this.accepted, number);
    this.required = Math.max(this.required, number);
    if (this.isMet()) this._endWaits();
  }

  /** Called at a final refusal. @param {number} number of the refused token @param {unknown} reason */
  handleRefusal(number, reason) {
    if (number !== this.latest) return;
    this.refusal = new Error(`expected the server to accept a new token, but it refused: ${reason}`);
    this._endWaits(this.refusal);
  }

  /** A disconnect after a demand may be a logout, like one before it. So the next connection needs the new token. */
  handleDisconnect() {
    this.required = this.latest;
    this._endWaits(new Error("the socket was disconnected before it had a new token"));
  }

  /** @param {number} timeout milliseconds @returns {Promise<void>} resolves when the latest demand is met */
  wait(timeout) {
    return new Promise((resolve, reject) => {
      if (this.isMet()) return resolve();
      if (this.refusal) return reject(this.refusal);
      const deadline = new Deadline();
      const end = (/** @type {Error | undefined} */ error) => {
        deadline.cancel();
        this._waiters.delete(end);
        if (error) reject(error);
        else resolve();
      };
      this._waiters.add(end);
      deadline.start(timeout, () => end(new Error(`expected the server to accept a new token within ${timeout} ms`)));
    });
  }

  /** @param {Error} [error] rejects the promises of `wait`; without it, they resolve */
  _endWaits(error) {
    for (const end of this._waiters) end(error);
  }
}
