// Gets a channel the rights that it needs, from the token in its params and from the socket's token.

import { isFunction, whenGiven } from "./params.js";
import { Push } from "./push.js";
import { refusalKind } from "./refusal.js";
import { TokenState } from "./token.js";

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

  /** @param {import("./channel.js").Channel} channel */
  constructor(channel) {
    this._channel = channel;
  }

  /** Sends fresh params. Unless the server has asked for them, they must have a token. */
  renew(isAsked = false) {
    const channel = this._channel;
    const joinRef = channel.joinRef();
    const isCurrent = () => channel.canPush() && joinRef === channel.joinRef();
    const fail = (/** @type {unknown} */ cause) => isCurrent() && channel.socket._report("reauth_error", cause);
    if (!isCurrent() || !isFunction(channel.params) || !(isAsked || channel.socket._renewal.renewsChannels)) return;
    whenGiven(channel.params, (payload) => {
      if (!isCurrent()) return;
      this.token.handleFetched();
      const token = payload?.token;
      // The same JWT cannot extend the expiry, and would replace a later one that the application has pushed itself.
      if (!(token || isAsked) || (token === this.sentToken && /^eyJ/.test(token))) return;
      new Push(channel, "reauth", payload ?? {}, channel.timeout)
        .receive("ok", () => this._handleAccepted(token))
        .receive("error", () => this.token.handleRefusal("invalid"))
        .receive("error", fail)
        .send();
    }, fail, this.token.takeSkipCache());
  }

  /** Passes on the reply to a join, unless a new token of the socket may change it. @param {any} reply */
  handleJoinReply({ status, response }) {
    const channel = this._channel;
    const isRenewed = channel.socket._renewal.acceptedRound > (this.round ?? 0);
    const kind = status === "error" ? refusalKind(response) : "other";
    if (status === "ok") this._handleAccepted(channel._joinPush.payload.token);
    else this._handleRefused(kind);
    if (this._mayRenewalHelp(kind, isRenewed) && this._demandRenewal()) {
      this.held = { joinRef: channel.joinRef(), response };
      return channel.socket._renewal.begin();
    }
    channel._joinPush.settle(status, response);
    if (isRenewed && this.token.phase === "stale") this.renew();
  }

  /** Called when a renewal of the socket has ended. @param {boolean} isRenewed @param {boolean} endsPause */
  handleRenewal(isRenewed, endsPause) {
    const { _channel: channel, held, token } = this;
    this.held = undefined;
    if (held && channel.isJoining() && held.joinRef === channel.joinRef()) {
      if (isRenewed) channel._rejoin();
      else channel._joinPush.settle("error", held.response);
    } else if (isRenewed && endsPause && (token.phase === "stale" || token.backoff)) {
      if (channel.isErrored()) channel._rejoin();
      else this.renew();
    }
  }

  /** @param {unknown} token */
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
   * @param {boolean} isRenewed whether the server has accepted a fresh token since the channel began to join
   */
  _mayRenewalHelp(kind, isRenewed) {
    const { socket } = this._channel;
    if (!socket._canRenew()) return false;
    const isUntried = socket._token.round === this.round;
    switch (kind) {
      case "no right":
        return isUntried || !isRenewed;
      case "revoked token":
        return isUntried || (!isRenewed && Boolean(socket._renewal.waiters));
      default:
        return kind === "revoked socket";
    }
  }

  /** Demands a fresh token of the socket. Returns whether a renewal is running, or may begin now. */
  _demandRenewal() {
    const { _renewal: renewal, _token: token } = this._channel.socket;
    if (token.round === this.round) token.expire();
    else if (!renewal.waiters) token.handleRefusal("no right");
    return Boolean(renewal.waiters) || token.isDue();
  }
}
