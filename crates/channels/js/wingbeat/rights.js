// Gets a channel the rights that it needs, from the token in its params and from the socket's token.

import { isFunction, whenGiven } from "./params.js";
import { Push } from "./push.js";
import { TokenState } from "./token.js";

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
      this.token.handleFetched();
      const token = payload?.token;
      // The same JWT cannot extend the expiry, and would replace a later one that the application has pushed itself.
      if (!isCurrent() || !(token || isAsked) || (token === this.sentToken && /^eyJ/.test(token))) return;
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
    const { _renewal: renewal, _token: socketToken } = channel.socket;
    const isRenewed = renewal.acceptedRound > (this.round ?? 0);
    const lacksRight = status === "error" && response?.right === "join";
    const stale = status === "error" && staleTokenOf(response);
    if (status === "ok") this._handleAccepted(channel._joinPush.payload.token);
    else if (lacksRight && !stale && this.token.phase === "fresh") this.token.backOff("no right");
    else if (lacksRight || stale) this.token.handleRefusal(lacksRight ? "no right" : "invalid");
    else if (response?.reason === "too many channels joined") this.token.handleFailure();
    const isUntried = socketToken.round === this.round;
    const mayHelp = isUntried || stale === "socket" || (!isRenewed && (!stale || renewal.waiters));
    if (lacksRight && mayHelp && channel.socket._canRenew()) {
      if (isUntried) socketToken.expire();
      else if (!renewal.waiters) socketToken.handleRefusal("no right");
      if (renewal.waiters || socketToken.isDue()) {
        this.held = { joinRef: channel.joinRef(), response };
        return renewal.begin();
      }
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
}

/** Which token a refusal calls stale. Earlier releases say it only in the reason. @param {any} response */
function staleTokenOf(response) {
  if (response?.stale) return response.stale;
  return /revoked for this topic$/.test(response?.reason) ? "socket" : /^token (is|has) /.test(response?.reason);
}
