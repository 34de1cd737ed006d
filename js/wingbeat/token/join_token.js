// Owns the token in the params of a join, and gets the join the rights that it needs.
//
// If the server rejects a join for lack of a right, a newer token of the socket may have that right. The rejection is
// then held back from the application while the socket renews its token. If the renewal succeeds, the join is repeated;
// otherwise the application gets the rejection. `token_state.js` explains rounds, phases and pauses.

import { isFunction, whenGiven } from "../params.js";
import { Timer } from "../timer.js";
import { refusalKind } from "./refusal.js";
import { TokenState, URGENT_MS } from "./token_state.js";

/** @import { Join } from "../join/join.js" */
/** @import { JoinContext } from "../join/joins.js" */
/** @import { RefusalKind } from "./refusal.js" */

/** @internal */
export class JoinToken {
  _state = new TokenState();
  /** @type {unknown} the latest token from the params that the server has accepted */
  _accepted;
  /** @type {{ref: string | null, response: any} | undefined} a rejection that waits for the socket's renewal */
  _held;
  /** Whether the latest params came from a promise, and so probably from a request to the backend. */
  _isFetched = false;
  /** @type {number | undefined} the round of the socket's token when the attempts to join began */
  _socketRound;

  /**
   * @param {Pick<Join, "params" | "ref" | "generation" | "state" | "canPush" | "rejoin" | "settle" | "sendReauth">} join
   * @param {JoinContext} context
   */
  constructor(join, context) {
    this._join = join;
    this._context = context;
    const retry = () => {
      this._state.outdate();
      this._renew(false);
    };
    /** Repeats a renewal whose call has failed or hangs. */
    this._retryTimer = new Timer(retry, (tries) => this.retryDelay(tries));
  }

  /** Whether a rejection waits for the socket's renewal. */
  isWaiting() {
    return this._held !== undefined;
  }

  /** The milliseconds before the params are fetched again after a failure. @param {number} tries */
  retryDelay(tries) {
    const { socket, token } = this._context;
    // Add the token's pause only if the params come from a backend, which the pause protects.
    const pause = this._isFetched ? this._state.pauseLeft() * (1 + Math.random() / 4) : 0;
    return token.limit(this._state.limit(socket.rejoinAfterMs(tries) + pause));
  }

  /**
   * Asks the application for the payload of a join.
   * @param {() => boolean} isCurrent whether the result is still wanted
   * @param {(payload: any) => void} then
   * @param {(error: unknown) => void} fail
   * @param {any} [params] of another join, to compare them; their failure pauses this join too
   */
  fetch(isCurrent, then, fail, params = this._join.params) {
    this._socketRound ??= this._context.token.round;
    const handlePayload = (/** @type {any} */ payload) => {
      if (!isCurrent()) return;
      this._state.handleFetched();
      then(payload);
    };
    const handleError = (/** @type {unknown} */ error) => {
      if (!isCurrent()) return;
      this._state.handleFailure();
      fail(error);
    };
    this._isFetched = whenGiven(params, handlePayload, handleError, this._state.takeSkipCache());
  }

  /** Called at `socket.reauth`, and at a change of the user. */
  handleDemand() {
    this._state.expire();
  }

  /** Called before each attempt to join after a revocation. */
  handleRevocation() {
    this._state.outdate();
  }

  /**
   * Called when another channel comes while the topic isn't joined. The user may have been granted the topic just now, so
   * the next rejection leads to a fresh token, as it would for that channel alone.
   */
  handleLatecomer() {
    this._socketRound = this._context.token.round;
  }

  handleConnectionLoss() {
    this._state.handleInterruption();
  }

  /** Called when the join has failed or ended. */
  handleEnd() {
    this._retryTimer.reset();
  }

  /** Called when the server asks for a new token for the topic. @param {number} expiresInMs */
  handleExpiring(expiresInMs) {
    // If the join has no token of its own and no time left, the socket's token was revoked for the topic.
    if (expiresInMs === 0 && !this._accepted) return this._context.token.handleRevocation();
    if (expiresInMs < URGENT_MS) this._state.expire();
    this._renew(true);
  }

  /**
   * Settles the join with its reply. Holds a rejection back if a new token of the socket may change it.
   * @param {any} reply
   * @param {unknown} sentToken the token in the join's payload
   */
  handleJoinReply({ status, response }, sentToken) {
    const socketToken = this._context.token;
    const isUntried = socketToken.round === this._socketRound;
    const wasSocketRenewed = socketToken.wasRenewedSince(this._socketRound ?? 0);
    const kind = status === "error" ? refusalKind(response) : "other";
    if (status === "ok") this._handleAccepted(sentToken);
    else this._handleRefused(kind);

    if (this._mayRenewalHelp(kind, isUntried, wasSocketRenewed) && socketToken.handleMissingRight(isUntried)) {
      this._held = { ref: this._join.ref, response };
      socketToken.renew();
      return;
    }
    this._join.settle(status, response);
    // No `reauth` can be sent during a join. If the socket was renewed meanwhile, the join's token is renewed here.
    if (wasSocketRenewed && this._state.phase === "stale") this._renew(false);
  }

  /**
   * Called when a renewal of the socket has ended.
   * @param {boolean} isRenewed whether the server has accepted the socket's credentials
   * @param {boolean} endsPause whether a join that needs a fresh token may fetch it at once
   */
  handleSocketRenewal(isRenewed, endsPause) {
    const join = this._join;
    const held = this._held;
    this._held = undefined;
    const needsFreshToken = this._state.phase === "stale" || this._state.backoff;
    if (held && join.state === "joining" && held.ref === join.ref) {
      if (isRenewed) join.rejoin();
      else join.settle("error", held.response);
    } else if (isRenewed && endsPause && needsFreshToken) {
      if (join.state === "errored") join.rejoin();
      else this._renew(false);
    }
  }

  /**
   * Gets fresh params from the application, and sends them in a `reauth` of the joined topic.
   * @param {boolean} isAsked whether the server has asked for them; if not, they are sent only if they have a token.
   *   A server repeats its request, so only an unasked renewal needs the retry timer.
   */
  _renew(isAsked) {
    const { socket, token: socketToken, report } = this._context;
    const join = this._join;
    const { generation } = join;
    const isCurrent = () => join.canPush() && generation === join.generation;
    if (!isCurrent() || !isFunction(join.params)) return;
    if (!isAsked && !socketToken.renewsChannels()) return;

    const handlePayload = (/** @type {any} */ payload) => {
      if (!isCurrent()) return;
      if (!isAsked) this._retryTimer.reset();
      this._state.handleFetched();
      const token = payload?.token;
      if (!token && !isAsked) return;
      // The same JWT cannot extend the expiry, and would replace a later one that the application has pushed itself.
      // Every JWT begins with "eyJ".
      if (token === this._accepted && /^eyJ/.test(token)) return;
      join.sendReauth(payload ?? {}, ({ status, response }) => {
        if (status === "ok") this._handleAccepted(token);
        if (status === "error") this._state.handleRefusal("invalid");
        if (status === "error" && isCurrent()) report("reauth_error", response);
      });
    };
    const handleError = (/** @type {unknown} */ error) => {
      if (!isCurrent()) return;
      if (!isAsked) {
        this._state.handleFailure();
        this._retryTimer.scheduleTimeout();
      }
      report("reauth_error", error);
    };
    if (!isAsked) this._retryTimer.scheduleTimeout(socket.connectTimeoutMs);
    whenGiven(join.params, handlePayload, handleError, this._state.takeSkipCache());
  }

  /** Records that the server has accepted a join or a `reauth` with this token. @param {unknown} token */
  _handleAccepted(token) {
    this._state.reset();
    this._accepted = token;
    this._socketRound = undefined;
  }

  /** @param {RefusalKind} kind */
  _handleRefused(kind) {
    if (kind === "no right" && this._state.phase === "fresh") this._state.backOff("no right");
    else if (kind === "no right" || kind === "revoked token" || kind === "revoked socket") this._state.handleRefusal("no right");
    else if (kind === "invalid token") this._state.handleRefusal("invalid");
  }

  /**
   * Whether a new token of the socket may change a rejection.
   * @param {RefusalKind} kind
   * @param {boolean} isUntried whether the socket has not asked for a fresh token since the attempts to join began
   * @param {boolean} wasSocketRenewed whether the server has accepted a fresh token since then
   */
  _mayRenewalHelp(kind, isUntried, wasSocketRenewed) {
    const socketToken = this._context.token;
    if (!socketToken.canRenew()) return false;
    switch (kind) {
      case "no right":
        return isUntried || !wasSocketRenewed;
      case "revoked token":
        // The fault is in the join's own token. So try one renewal and wait for it, but start no second one.
        return isUntried || (!wasSocketRenewed && socketToken.isRenewing());
      default:
        return kind === "revoked socket";
    }
  }
}
