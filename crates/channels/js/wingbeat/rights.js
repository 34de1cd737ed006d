// Gets a channel the rights that it needs: renews the token in its params before that expires, and the socket's token
// when a join lacks a right. A join that stays refused calls the application's backend less and less often.

import { isFunction, whenGiven } from "./params.js";
import { Push } from "./push.js";

/** @import { Channel } from "./channel.js" */

/** How often a refused channel tries to renew its socket. It stops at the first success. */
const MAX_RENEWALS = 3;

/** @internal */
export class Rights {
  _channel;
  _renewalsLeft = MAX_RENEWALS;
  /** How many joins in a row have lacked the right. */
  _refusals = 0;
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
    let hasReturned = false;
    const handleParams = (/** @type {unknown} */ payload) => {
      this._isFetched = hasReturned;
      then(payload);
    };
    whenGiven(this._channel.params, handleParams, fail, this._isStale);
    hasReturned = true;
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
      if (!isCurrent()) return;
      new Push(channel, "reauth", payload ?? {}, channel.timeout)
        .whenAnswered(({ status }) => (this._isStale = status === "error"))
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
    if (status === "ok") this._renewalsLeft = MAX_RENEWALS;
    const settle = () => {
      this._refusals = lacksRight ? this._refusals + 1 : 0;
      channel._joinPush.settle(status, response);
    };
    if (!lacksRight || !this._renewalsLeft || ![socket.authToken, socket.params].some(isFunction)) return settle();
    this._renewalsLeft -= 1;
    socket._renewal.request((isRenewed) => {
      if (isRenewed) this._renewalsLeft = 0;
      if (!channel.isJoining() || joinRef !== channel.joinRef()) return;
      if (isRenewed) channel._rejoin();
      else settle();
    }, Number(joinRef));
  }

  /** Called when the socket has a new token, which may give the missing right. */
  handleRenewed() {
    if (!this._refusals || !this._channel.isErrored()) return;
    this._channel._rejoinTimer.cancel();
    this._channel._rejoin();
  }

  /** The extra milliseconds before the next join: 1 s, 4 s, 16 s and so on, if each join calls the backend in vain. */
  pauseMs() {
    return this._isFetched && this._refusals ? 250 * 4 ** this._refusals : 0;
  }
}
