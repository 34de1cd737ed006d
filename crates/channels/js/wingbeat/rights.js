// Gets a channel the rights that it needs: renews the token in its params before that expires, and the socket's token
// when a join lacks a right. A join that stays refused calls the application's backend less and less often.

import { isThenable } from "./json.js";
import { isFunction, whenGiven } from "./params.js";
import { Push } from "./push.js";

/** @import { Channel } from "./channel.js" */

/** The longest pause between two joins. A refused channel then costs the backend about as much as a joined one. */
const MAX_PAUSE_MS = 256_000;
/** This many failures cause no pause, so that a channel is back soon after a short outage of the backend. */
const FREE_FAILURES = 6;

/** @internal */
export class Rights {
  _channel;
  /** Whether the socket was renewed for this channel since it last joined. */
  _hasRenewed = false;
  /** The socket's latest round of renewals when the channel asked for its params. */
  _round = 0;
  /** How many joins in a row have lacked the right. */
  _refusals = 0;
  /** How many joins have called the backend in vain for another cause, since the channel last joined. */
  _failures = 0;
  /** @type {unknown} the latest token from the params that the server has accepted */
  _token;
  /** Whether the latest token of the channel was refused, or is about to expire. */
  _isStale = false;
  /** Whether the latest params came from a promise, and so probably from a request to the backend. */
  _isFetched = false;

  /** @param {Channel} channel */
  constructor(channel) {
    this._channel = channel;
  }

  /**
   * Asks the application for the channel's params.
   * @param {(payload: any) => void} then
   * @param {(error: unknown) => void} fail
   */
  withParams(then, fail) {
    const { _channel: channel, _isStale: skipCache } = this;
    this._isStale = false;
    this._round = channel.socket._renewal._round;
    const call = (/** @type {boolean[]} */ ...args) => {
      const { params } = channel;
      const given = typeof params === "function" ? params(...args) : params;
      this._isFetched = isThenable(given);
      return given;
    };
    whenGiven(call, then, fail, skipCache);
  }

  /** Sends fresh params. The server asks again until it gets a token that expires later. @param {boolean} skipCache */
  renew(skipCache) {
    const channel = this._channel;
    const joinRef = channel.joinRef();
    const isCurrent = () => channel.canPush() && joinRef === channel.joinRef();
    const fail = (/** @type {unknown} */ cause) => isCurrent() && channel.socket._report("reauth_error", cause);
    if (!isCurrent() || !isFunction(channel.params)) return;
    this._isStale ||= skipCache;
    this.withParams((payload) => {
      const token = payload?.token;
      // The same JWT cannot extend the expiry, and would replace a later one that the application has pushed itself.
      if (!isCurrent() || (token === this._token && /^eyJ/.test(token))) return;
      new Push(channel, "reauth", payload ?? {}, channel.timeout)
        .whenAnswered(({ status }) => (this._isStale = status === "error"))
        .receive("ok", () => (this._token = token))
        .receive("error", fail)
        .send();
    }, fail);
  }

  /**
   * Gives the reply to a join to the application, unless a new token of the socket may change it.
   * @param {string} status
   * @param {any} response
   */
  handleJoinReply(status, response) {
    const channel = this._channel;
    const { socket } = channel;
    const joinRef = channel.joinRef();
    const lacksRight = status === "error" && response?.right === "join";
    this._isStale = lacksRight || (status === "error" && /^token (is|has) /.test(response?.reason));
    this._refusals = lacksRight ? this._refusals + 1 : 0;
    if (status === "ok") {
      this._hasRenewed = false;
      this._failures = 0;
      this._token = channel._joinPush.payload.token;
    }
    const settle = () => channel._joinPush.settle(status, response);
    // A renewal that fails is repeated after the refusals number 2, 4, 8 and so on.
    const isDue = !this._hasRenewed && Number.isInteger(Math.log2(this._refusals));
    if (!isDue || !socket._connector.login.hasToken || ![socket.authToken, socket.params].some(isFunction)) return settle();
    socket._renewal.request((isRenewed) => {
      if (isRenewed) {
        this._hasRenewed = true;
        this._refusals = 0;
      }
      if (!channel.isJoining() || joinRef !== channel.joinRef()) return;
      if (isRenewed) channel._rejoin();
      else settle();
    }, this._round);
  }

  /** Called when the socket has a new token, which may give the missing right, and shows that the backend is up. */
  endPause() {
    if (!(this._refusals || this._failures) || !this._channel.isErrored()) return;
    this._channel._rejoinTimer.cancel();
    this._channel._rejoin();
  }

  /**
   * Counts a failed join, and returns the extra milliseconds before the next one, if each join calls the backend. A missing
   * right gives 1 s, 4 s, 16 s and so on. Other pauses grow slowly, because a function that throws may mean a denial or an outage.
   * @param {any} response
   */
  pauseAfter(response) {
    if (!this._isFetched) return 0;
    if (response?.right === "join") return Math.min(250 * 4 ** this._refusals, MAX_PAUSE_MS);
    if (!this._isStale && !["params_error", "too many channels joined"].includes(response?.reason)) return 0;
    this._failures += 1;
    return Math.min(Math.max(this._failures - FREE_FAILURES, 0) * 4000, MAX_PAUSE_MS);
  }
}
