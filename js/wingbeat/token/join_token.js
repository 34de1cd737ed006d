// Gets a channel the rights that it needs, from the token in its params and from the socket's token.
//
// If the server refuses a join for lack of a right, a newer token of the socket may have that right. The channel then
// holds the refusal back from the application, and renews the socket (see `renewal.js`). If the renewal succeeds, the
// channel joins again; otherwise the application gets the refusal. `token.js` explains rounds, phases and pauses.

import { isFunction, whenGiven } from "../params.js";
import { Push } from "../push.js";
import { refusalKind } from "./refusal.js";
import { TokenState } from "./token_state.js";

/** @import { RefusalKind } from "./refusal.js" */

/** @internal */
export class Rights {
  token = new TokenState();
  /** @type {unknown} the latest token from the params that the server has accepted */
  sentToken;
  /** @type {{joinRef: string | null, response: any} | undefined} a refusal that waits for the socket's renewal */
  held;
  /** Whether the latest params came from a promise, and so probably from a request to the backend. */
  isFetched = false;
  /** @type {number | undefined} the round of the socket's token when the channel began its attempts to join */
  round;

  /** @param {import("../channel.js").Channel} channel */
  constructor(channel) {
    this._channel = channel;
  }

  /**
   * Gets fresh params from the application, and sends them in a `reauth` of the joined channel.
   * @param {boolean} [isAsked] whether the server has asked for them; if not, they are sent only if they have a token.
   *   A server repeats its request. Otherwise the channel's timer repeats a call that fails or hangs.
   */
  renew(isAsked = false) {
    const channel = this._channel;
    const joinRef = channel.joinRef();
    const isCurrent = () => channel.canPush() && joinRef === channel.joinRef();
    const fail = (/** @type {unknown} */ cause) => {
      if (isCurrent()) channel.socket._report("reauth_error", cause);
    };
    const serverTakesReauth = isAsked || channel.socket._renewal.renewsChannels;
    if (!isCurrent() || !isFunction(channel.params) || !serverTakesReauth) return;
    const failCall = (/** @type {unknown} */ cause) => {
      if (isCurrent() && !isAsked) {
        this.token.handleFailure();
        channel._rejoinTimer.scheduleTimeout();
      }
      fail(cause);
    };
    if (!isAsked) channel._rejoinTimer.scheduleTimeout(channel.socket.connectTimeoutMs);
    whenGiven(channel.params, (payload) => {
      if (!isCurrent()) return;
      if (!isAsked) channel._rejoinTimer.reset();
      this.token.handleFetched();
      const token = payload?.token;
      if (!token && !isAsked) return;
      // The same JWT cannot extend the expiry, and would replace a later one that the application has pushed itself.
      // Every JWT begins with "eyJ".
      const isSameJwt = token === this.sentToken && /^eyJ/.test(token);
      if (isSameJwt) return;
      new Push(channel, "reauth", payload ?? {}, channel.timeout)
        .receive("ok", () => this._handleAccepted(token))
        .receive("error", () => this.token.handleRefusal("invalid"))
        .receive("error", fail)
        .send();
    }, failCall, this.token.takeSkipCache());
  }

  /** Repeats a renewal whose call has failed or hangs. */
  renewAgain() {
    this.token.outdate();
    this.renew();
  }

  /**
   * Passes the reply to a join on to the application. Holds a refusal back if a new token of the socket may change it.
   * @param {any} reply
   */
  handleJoinReply({ status, response }) {
    const channel = this._channel;
    // Compute this first, because `_handleAccepted` clears `round`.
    const wasSocketRenewed = channel.socket._renewal.acceptedRound > (this.round ?? 0);
    const kind = status === "error" ? refusalKind(response) : "other";
    if (status === "ok") this._handleAccepted(channel._joinPush.payload.token);
    else this._handleRefused(kind);

    if (this._mayRenewalHelp(kind, wasSocketRenewed)) {
      const canRenewNow = this._demandRenewal();
      if (canRenewNow) {
        this.held = { joinRef: channel.joinRef(), response };
        return channel.socket._renewal.begin();
      }
    }

    channel._joinPush.settle(status, response);
    // A channel cannot send a `reauth` while it joins. If the socket was renewed meanwhile and the channel's own token
    // is still outdated, renew that token now.
    if (wasSocketRenewed && this.token.phase === "stale") this.renew();
  }

  /**
   * Called when a renewal of the socket has ended.
   * @param {boolean} isRenewed whether the server has accepted the socket's credentials
   * @param {boolean} endsPause whether a channel that needs a fresh token may fetch it at once
   */
  handleRenewal(isRenewed, endsPause) {
    const { _channel: channel, held, token } = this;
    this.held = undefined;
    const hasWaitingJoin = held && channel.isJoining() && held.joinRef === channel.joinRef();
    const needsFreshToken = token.phase === "stale" || token.backoff;
    if (hasWaitingJoin) {
      if (isRenewed) channel._rejoin();
      else channel._joinPush.settle("error", held.response);
    } else if (isRenewed && endsPause && needsFreshToken) {
      if (channel.isErrored()) channel._rejoin();
      else this.renew();
    }
  }

  /** Records that the server has accepted a join or a `reauth` with this token. @param {unknown} token */
  _handleAccepted(token) {
    this.token.reset();
    this.sentToken = token;
    this.round = undefined;
  }

  /** Tells the channel's token of a refused join. @param {RefusalKind} kind */
  _handleRefused(kind) {
    const { token } = this;
    switch (kind) {
      case "no right":
        return token.phase === "fresh" ? token.backOff("no right") : token.handleRefusal("no right");
      case "revoked token":
      case "revoked socket":
        return token.handleRefusal("no right");
      case "invalid token":
        return token.handleRefusal("invalid");
      case "too many channels":
        return token.handleFailure();
    }
  }

  /**
   * Whether a new token of the socket may change a refusal.
   * @param {RefusalKind} kind
   * @param {boolean} wasSocketRenewed whether the server has accepted a fresh token since the channel began to join
   */
  _mayRenewalHelp(kind, wasSocketRenewed) {
    const { socket } = this._channel;
    if (!socket._canRenew()) return false;
    // The socket has not asked for a fresh token since the channel began to join.
    const isUntried = socket._token.round === this.round;
    const isRenewing = Boolean(socket._renewal.waiters);
    switch (kind) {
      case "no right":
        return isUntried || !wasSocketRenewed;
      case "revoked token":
        // The fault is in the channel's own token. So try one renewal and wait for it, but start no second one.
        return isUntried || (!wasSocketRenewed && isRenewing);
      default:
        return kind === "revoked socket";
    }
  }

  /**
   * Marks the socket's token as outdated: at once the first time for this join, and later only after a pause.
   * @returns whether a renewal is running, or may begin now
   */
  _demandRenewal() {
    const { _renewal: renewal, _token: token } = this._channel.socket;
    const isUntried = token.round === this.round;
    const isRenewing = Boolean(renewal.waiters);
    if (isUntried) token.expire();
    else if (!isRenewing) token.handleRefusal("no right");
    return isRenewing || token.isDue();
  }
}
