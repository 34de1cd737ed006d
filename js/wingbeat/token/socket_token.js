// Owns the socket's token: decides when to ask the application for one, and renews it over the open connection. No other
// object changes that state. The `handle*` methods report events, and `TokenActions` has all that follows from them.
//
// A renewal begins when the server asks, when a join lacks a right, and when the application demands it. Requests that
// come together share one renewal, because a server checks only one at a time. A demanded renewal is repeated until it
// succeeds, or the server's rejection is final. A connection cannot change its user, so the token of another user leads
// to a new connection.
//
// `token_state.js` explains the rounds and phases of a token, and `demands.js` the numbers of demands.

import { Deadline } from "../deadline.js";
import { sendable } from "../json.js";
import { isFunction, queryOf, whenGiven } from "../params.js";
import { Timer } from "../timer.js";
import { Demands } from "./demands.js";
import { isTemporary, refusalKind } from "./refusal.js";
import { TokenState, URGENT_MS } from "./token_state.js";

/** @import { Params } from "../params.js" */
/** @import { Message } from "../serializer.js" */
/** @import { Socket } from "../socket.js" */
/** @import { TokenCall } from "./token_state.js" */

/** @typedef {{params: Params, authToken: string | undefined, call: TokenCall}} Credentials */

/**
 * The parts of the socket that the token reads.
 * @typedef {Readonly<Pick<Socket, "params" | "authToken" | "vsn" | "timeout" | "connectTimeoutMs" | "reconnectAfterMs"
 *   | "isConnected">>} TokenSettings
 */

/**
 * @typedef {object} TokenActions
 * @property {() => () => boolean} watchConnection returns a test of whether the connection is still the present one
 * @property {() => string} makeRef
 * @property {(ref: string, payload: object) => void} sendReauth
 * @property {(callback: () => void) => void} ping
 * @property {() => void} reconnect
 * @property {() => void} reconnectAsOtherUser
 * @property {(cause: unknown) => void} reportFailure
 * @property {() => boolean} hasWaitingJoins whether rejected joins wait for the renewal
 * @property {(isRenewed: boolean, endsPauses: boolean) => void} resumeJoins tells the joins that a renewal has ended
 */

/** After a renewal has failed, the topics that were revoked before it start no other one for this time. */
const SHARED_FAILURE_MS = 5000;

/** @internal */
export class SocketToken {
  /** @type {unknown} the token that the application has returned last */
  _latest;
  _state = new TokenState();
  _demands = new Demands();
  /** The latest connection's token: its number in `demands.js`, and whether there is none, as for a guest. */
  _connection = { demand: 0, isGuest: true };
  /** @type {((isRenewed: boolean) => void)[] | undefined} the callers of `reauth`, while a renewal is running */
  _waiters;
  /** @type {{ref: string, call: TokenCall, lacksToken: boolean} | undefined} the latest `reauth`, until its reply */
  _sent;
  _deadline = new Deadline();
  _acceptedRound = 0;
  /** When the latest round began, by `Date.now`. */
  _roundAt = 0;
  _renewsChannels = false;
  _user = 0;

  /** @param {TokenSettings} settings @param {TokenActions} actions */
  constructor(settings, actions) {
    this._settings = settings;
    this._actions = actions;
    const retry = () => {
      this._state.outdate();
      // With a waiter, the renewal counts as the application's, and not as one for rejected joins.
      this.renew(() => {});
    };
    this._retryTimer = new Timer(retry, (tries) => this._state.pauseLeft() + settings.reconnectAfterMs(tries));
  }

  /** Counts the changes of the user. A push is sent only for the user for whom it was made. */
  get user() {
    return this._user;
  }

  /** Counts the calls that have skipped the application's cache. */
  get round() {
    return this._state.round;
  }

  /** Whether the server has accepted a fresh token in a renewal since this round. @param {number} round */
  wasRenewedSince(round) {
    return this._acceptedRound > round;
  }

  /** A text that changes with the socket's token, and with this token of a join. @param {unknown} joinToken */
  identify(joinToken) {
    return `${this._latest} ${joinToken}`;
  }

  isRenewing() {
    return this._waiters !== undefined;
  }

  /** Whether a function provides the credentials, so that a renewal can bring new rights. */
  canRenew() {
    return isFunction(this._settings.authToken) || isFunction(this._settings.params);
  }

  /**
   * Whether the server has said that its channels accept a `reauth` that they have not asked for. Another server might
   * treat it as an ordinary push, and broadcast the token.
   */
  renewsChannels() {
    return this._renewsChannels;
  }

  /** Whether the server has probably accepted the connection only to reject it again. */
  expectsRefusal() {
    return Boolean(this._state.backoff) && this._connection.isGuest;
  }

  /** Shortens the delay of a retry, so that one follows soon after the token's first pause. @param {number} delay */
  limit(delay) {
    return this._state.limit(delay);
  }

  // Calls of the application.

  /**
   * Called at `socket.reauth`.
   * @param {boolean} isLogin whether the socket must not connect with an older token, even if it gets no new one
   */
  handleDemand(isLogin) {
    this._demands.add(isLogin);
    this._state.expire();
  }

  handleDisconnect() {
    this._demands.handleDisconnect();
  }

  /** Starts a renewal, unless one is running. @param {...(isRenewed: boolean) => void} waiters */
  renew(...waiters) {
    if (this._waiters) this._waiters.push(...waiters);
    else this._sendReauth(waiters);
  }

  /** Resolves when the server has accepted the token of the latest demand. @param {number} timeout milliseconds */
  whenAccepted(timeout) {
    return this._demands.wait(timeout);
  }

  // Events of the connection.

  /**
   * Asks the application for the params and the token. Drops the result if the connection has changed meanwhile.
   * @param {(credentials: Credentials) => void} then
   * @param {(cause: unknown, round: number) => void} handleFailure
   */
  fetch(then, handleFailure) {
    const isCurrent = this._actions.watchConnection();
    if (this._demands.isCacheOutdated()) this._state.outdate();
    const skipCache = this._state.takeSkipCache();
    if (skipCache) this._roundAt = Date.now();
    const { round } = this._state;
    const demand = skipCache ? this._demands.latest : this._demands.cached;
    const fail = (/** @type {unknown} */ cause) => {
      if (isCurrent()) handleFailure(cause, round);
    };
    const withParams = (/** @type {Params} */ params) => {
      const withToken = (/** @type {string | null | undefined} */ token) => {
        this._demands.cached = demand;
        if (!isCurrent()) return;
        this._latest = token ?? params?.token;
        if (round === this._state.round) this._state.handleFetched();
        then({ params: sendable(params), authToken: token ?? undefined, call: { round, skipCache, demand } });
      };
      whenGiven(this._settings.authToken, withToken, fail, skipCache);
    };
    whenGiven(this._settings.params, withParams, fail, skipCache);
  }

  /** Called before each handshake. @param {Credentials} credentials */
  handleDial(credentials) {
    this._connection = { demand: credentials.call.demand, isGuest: !hasToken(credentials) };
  }

  /** @param {boolean} mayBeRefused whether the server opens this connection even if it rejects the token */
  handleOpen(mayBeRefused) {
    const { demand } = this._connection;
    const needsProof = mayBeRefused && demand > this._demands.accepted;
    if (needsProof) this._actions.ping(() => this._handleAccepted(demand));
    else this._handleAccepted(demand);
  }

  /**
   * Called when the server has rejected the connection's token. Returns whether that is final.
   * @param {"temporary" | "invalid"} kind
   * @param {string} reason
   */
  handleRefusal(kind, reason) {
    const isFinal = this._state.handleRefusal(kind);
    if (isFinal) this._demands.handleRefusal(this._connection.demand, reason);
    return isFinal;
  }

  /** Called when a connection or an attempt ends without a rejection. @param {boolean} isAttempt */
  handleEnd(isAttempt) {
    if (isAttempt || this.isRenewing()) this._state.handleInterruption();
    this._state.handleEnd();
  }

  /** Called after each connection, once the channels know of its end. */
  handleClosed() {
    this._finish();
  }

  /** @param {Message} message of the topic `phoenix` */
  handleMessage({ event, ref, payload }) {
    const sent = this._sent;
    if (event === "phx_expiring") {
      if (payload?.expires_in_ms < URGENT_MS) this._state.expire();
      // Call the application again even during a renewal, because its earlier call may hang.
      this._sendReauth();
    } else if (sent && ref === sent.ref) {
      this._sent = undefined;
      this._handleReply(sent, payload);
    }
  }

  // Events of joins.

  /** Called when the server has revoked the token for a joined topic. */
  handleRevocation() {
    this._state.expire();
    this.renew();
  }

  /**
   * Makes sure that the connection has a token from `time` or later. Topics that are revoked together share a renewal.
   * @param {number} time by `Date.now`
   * @param {(isFresh: boolean) => void} then gets false if the renewal has failed
   */
  renewSince(time, then) {
    const isRecent = this._roundAt >= time;
    if (!this.canRenew() || (isRecent && this._acceptedRound === this.round)) return then(true);
    if (isRecent && this.isRenewing()) return this.renew(then);
    if (isRecent && Math.abs(Date.now() - this._roundAt) < SHARED_FAILURE_MS) return then(false);
    this._state.outdate();
    this.renew(then);
  }

  /**
   * Called when a join lacks a right. The token is outdated at once the first time, and later only after a pause.
   * @param {boolean} isFirstTime whether no fresh token has been fetched for this join
   * @returns whether a renewal is running, or may begin now
   */
  handleMissingRight(isFirstTime) {
    if (isFirstTime) this._state.expire();
    else if (!this.isRenewing()) this._state.handleRefusal("no right");
    return this.isRenewing() || this._state.isDue();
  }

  // The steps of a renewal.

  /**
   * Renews a new connection if it still needs a fresh token: `reauth` was called too late for its attempt, or the
   * application's function has failed to return a fresh token.
   * @param {number} demand the number of the connection's token
   */
  _handleAccepted(demand) {
    this._demands.handleAccepted(demand);
    if (this._state.phase === "failed" && !this._state.backoff) this._state.expire();
    if (this._state.phase === "stale") this.renew();
    else this._retryLater();
  }

  /** Asks the application for credentials, and sends them. Restarts the renewal's timeout. */
  _sendReauth(waiters = this._waiters ?? []) {
    this._waiters = waiters;
    this._retryTimer.cancel();
    if (!this._settings.isConnected()) return this._finish();
    this._deadline.start(this._settings.timeout, () => this._finish());
    this.fetch(
      (credentials) => this._handleCredentials(credentials),
      (cause, round) => {
        this._finish(round);
        this._actions.reportFailure(cause);
      },
    );
  }

  /** @param {Credentials} credentials for a renewal */
  _handleCredentials(credentials) {
    const { params, authToken, call } = credentials;
    const { isGuest } = this._connection;
    if (!this._settings.isConnected()) return;
    if (isGuest && hasToken(credentials)) {
      // A connection cannot change its user, so a guest who has logged in needs a new one.
      this._state.expire();
      this._actions.reconnect();
      return;
    }
    // The reply to the newest token says who the user is. A cached or late token must not take its place.
    if (this._sent && this._state.isNewest(this._sent.call)) return;
    const payload = { auth_query: queryOf({ ...params, vsn: this._settings.vsn }), auth_token: authToken };
    this._sent = { ref: this._actions.makeRef(), call, lacksToken: !isGuest && !hasToken(credentials) };
    this._actions.sendReauth(this._sent.ref, payload);
  }

  /** @param {{call: TokenCall, lacksToken: boolean}} sent the `reauth` @param {any} reply */
  _handleReply({ call, lacksToken }, reply) {
    if (reply?.status === "ok") this._demands.handleAccepted(call.demand);
    const kind = reply?.status === "error" && refusalKind(reply.response);
    if (kind === "other user" && this._settings.isConnected()) return this._handleOtherUser(call);
    if (kind && kind !== "other user" && !isTemporary(reply.response)) {
      // The application may replace an invalid token. If it gives none, it has no user.
      const isFinal = kind !== "invalid token" || lacksToken;
      if (isFinal) this._demands.handleRefusal(call.demand, reply.response?.reason ?? JSON.stringify(reply.response));
    }
    this._finish(call.round, reply);
  }

  /** @param {TokenCall} call has returned the token of another user than the connection's */
  _handleOtherUser(call) {
    if (this._state.isNewest(call)) {
      this._user += 1;
      this._state.expire();
      this._actions.reconnectAsOtherUser();
    } else if (call.round === this._state.round) {
      // The token may be an earlier user's, from the application's cache. Ask for a fresh one before changing the user.
      // The reply for an earlier round is ignored, because a later call has already begun.
      this._state.expire();
      this._sendReauth();
    }
  }

  /**
   * Ends the running renewal, unless a newer token is on its way or needed.
   * @param {number} [round] of the token that this result is for; none after a timeout or without a connection
   * @param {any} [reply] of the server, if there is one
   * @returns {void}
   */
  _finish(round, reply) {
    const waiters = this._waiters ?? [];
    if (!this._settings.isConnected()) this._sent = undefined;
    const isRenewed = reply?.status === "ok";
    const isRefused = reply?.status === "error";
    const isForJoins = !waiters.length && this._actions.hasWaitingJoins();
    this._renewsChannels = reply?.response?.renews_channels === true;
    // A guest has no token to renew, so the rejection of a renewal for its joins is expected.
    const isExpected = isForJoins && this._connection.isGuest;
    if (isRefused && !isExpected) this._actions.reportFailure(reply.response);

    // If a later call of the application's function has begun, its result ends the renewal.
    if (round !== undefined && round !== this._state.round) return;
    // If an even newer token was demanded meanwhile, the renewal goes on with that.
    if (this._state.phase === "stale" && this._settings.isConnected()) return this._sendReauth();

    if (isRefused) {
      const kind = isTemporary(reply.response) ? "temporary" : "invalid";
      this._state.handleRefusal(isForJoins ? "no right" : kind);
    }
    if (isRenewed && this._state.phase === "fresh") this._acceptedRound = this._state.round;
    this._waiters = undefined;
    this._deadline.cancel();
    // After a timeout, the application's function gets as much time as in an attempt to connect.
    const graceMs = round === undefined ? this._settings.connectTimeoutMs - this._settings.timeout : 0;
    this._retryLater(isRefused ? reply.response?.retry_after_ms : graceMs);
    for (const waiter of waiters) waiter(isRenewed);
    // A renewal for joins does not end the pauses of other joins. Otherwise each rejected join would make all others
    // call the application's backend again.
    this._actions.resumeJoins(isRenewed, !isForJoins);
  }

  /** Plans the next renewal if the open connection lacks a demanded token. @param {number} [extraMs] */
  _retryLater(extraMs) {
    const isSettled = this._demands.isMet() || this._demands.refusal;
    if (isSettled || !this._settings.isConnected()) this._retryTimer.reset();
    else this._retryTimer.scheduleTimeout(extraMs);
  }
}

/** Whether the credentials belong to a user, and not to a guest. @param {Credentials} credentials @internal */
export function hasToken({ params, authToken }) {
  return Boolean(authToken || params?.token);
}
