// Brings a topic back after the server has revoked its tokens, as it does when the user's role changes. The client waits
// until the second of the revocation has passed, and joins once more with fresh tokens. If these don't allow the topic,
// the channels close.

import { isTemporaryStatus, statusOf } from "../status.js";
import { refusalKind } from "../token/refusal.js";

/** @import { SocketToken } from "../token/socket_token.js" */
/** @import { Member } from "./member.js" */

/** A token has its time of issue in whole seconds, so one from the second of the revocation would count as revoked. */
const WAIT_MS = 1000;
/** How many new tokens in a row may be revoked too: by a further revocation, or because the backend's clock is behind. */
const MAX_STALE_TOKENS = 4;

/** @internal */
export class Revocation {
  /** From when on new tokens are valid, by `Date.now`. */
  _endsAt = Date.now() + WAIT_MS;
  _staleTokens = 0;
  /** Whether the socket had a fresh token for the latest attempt to join, if it can get one. */
  _isSocketFresh = false;

  /**
   * @param {Member[]} members the channels that the revocation has ended. A later one is rejected as usual.
   * @param {unknown} token that of the revoked join
   * @param {SocketToken} socketToken
   */
  constructor(members, token, socketToken) {
    this.members = members;
    this._socketToken = socketToken;
    this._revokedTokens = socketToken.identify(token);
  }

  /** How many milliseconds the next attempt must wait. */
  waitLeft() {
    // The bound is for a clock that was set back.
    this._endsAt = Math.min(this._endsAt, Date.now() + WAIT_MS);
    return this._endsAt - Date.now();
  }

  /** @param {() => void} then called even if the renewal fails, because the join's own token may be enough */
  renewSocket(then) {
    this._socketToken.renewSince(this._endsAt, (isFresh) => {
      this._isSocketFresh = isFresh;
      then();
    });
  }

  /**
   * Judges the rejection of an attempt to join.
   * @param {any} response
   * @param {unknown} token that of the rejected join
   * @returns {"final" | "needs newer token" | undefined} undefined if the rejection isn't about permissions
   */
  handleRejection(response, token) {
    const kind = refusalKind(response);
    if (kind === "other" || kind === "too many channels") return undefined;
    if (!this._isSocketFresh) return "needs newer token";
    const tokens = this._socketToken.identify(token);
    if (kind === "no right" || tokens === this._revokedTokens || this._staleTokens >= MAX_STALE_TOKENS) return "final";
    this._staleTokens += 1;
    this._revokedTokens = tokens;
    this._endsAt = Date.now() + WAIT_MS;
    return "needs newer token";
  }
}

/** Whether this error of the params means that the backend denies the user a token. @param {any} error @internal */
export function isDenial(error) {
  const status = statusOf(error) ?? statusOf(error?.cause) ?? 0;
  return status >= 400 && !isTemporaryStatus(status);
}
