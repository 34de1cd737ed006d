// Sends fresh credentials over the open connection: when the server asks, when a join lacks a right, and when the
// application wants it. Requests that come together share one renewal, because a server checks only one at a time.
// A connection cannot change its user, so the credentials of another user lead to a new connection.
//
// `_fetch` asks the application for the credentials and sends them in a `reauth`. `finish` ends the renewal after the
// reply, an error or a timeout. A renewal that the application has demanded is repeated until it succeeds, or the server's
// refusal is final. `token.js` explains the rounds and phases of a token.

import { Deadline } from "../deadline.js";
import { Demands } from "./demands.js";
import { queryOf } from "../params.js";
import { isTemporary, refusalKind } from "./refusal.js";
import { Timer } from "../timer.js";

/** @import { TokenCall } from "./token_state.js" */

/** If a token expires within this time, the application must skip its cache, which might return the same token. */
const URGENT_MS = 20_000;

/** @internal */
export class Renewal {
  /** @type {((isRenewed: boolean) => void)[] | undefined} the callers of `reauth`, while a renewal is running */
  waiters;
  /** The latest round of the socket's token that the server has accepted in a renewal. */
  acceptedRound = 0;
  /**
   * Whether the server has said that its channels accept a `reauth` that they have not asked for. Another server might
   * treat it as an ordinary push, and broadcast the token.
   */
  renewsChannels = false;
  /** Counts the changes of the user. A push is sent only for the user for whom it was made. */
  user = 0;
  /** @type {{ref: string, call: TokenCall, lacksToken: boolean} | undefined} the latest `reauth`, until its reply */
  _sent;
  _deadline = new Deadline();
  demands = new Demands();

  /** @param {import("../socket.js").Socket} socket */
  constructor(socket) {
    this._socket = socket;
    const retry = () => {
      socket._token.outdate();
      // With a waiter, the renewal counts as the application's, and not as one for refused joins.
      this.begin(() => {});
    };
    this._retryTimer = new Timer(retry, (tries) => socket._token.pauseLeft() + socket.reconnectAfterMs(tries));
  }

  /** @param {number} demand the number of the connection's token */
  handleOpen(demand) {
    // If the server may have opened the connection only to refuse it, only a reply shows that it accepts a new token.
    const needsProof = this._socket._connector.login.mayOpenToRefuse && demand > this.demands.accepted;
    if (needsProof) this._socket.ping(() => this._handleAccepted(demand));
    else this._handleAccepted(demand);
  }

  /**
   * Renews a new connection if it still needs a fresh token: `reauth` was called too late for its attempt, or the
   * application's function has failed to return a fresh token.
   * @param {number} demand the number of the connection's token
   */
  _handleAccepted(demand) {
    const { _token: token } = this._socket;
    this.demands.handleAccepted(demand);
    if (token.phase === "failed" && !token.backoff) token.expire();
    if (token.phase === "stale") this.begin();
    else this._retryLater();
  }

  /** @param {import("../serializer.js").Message} message of the topic `phoenix` */
  handleMessage({ event, ref, payload }) {
    const socket = this._socket;
    const isUrgent = payload?.expires_in_ms < URGENT_MS;
    if (event === "phx_expiring") {
      if (isUrgent) socket._token.expire();
      // Call the application again even during a renewal, because its earlier call may hang.
      this._fetch();
    } else if (event === "phx_channel_expiring") {
      const channel = socket.channels.find((channel) => channel.topic === payload?.topic && channel.isJoined());
      // If a channel has no token of its own and no time left, the socket's token was revoked for the channel's topic.
      const isForSocket = channel && payload.expires_in_ms === 0 && !channel._rights.sentToken;
      const token = isForSocket ? socket._token : channel?._rights.token;
      if (isUrgent) token?.expire();
      if (isForSocket) this.begin();
      else channel?._rights.renew(true);
    } else if (this._sent && ref === this._sent.ref) {
      const sent = this._sent;
      this._sent = undefined;
      this._handleReply(sent, payload);
    }
  }

  /** Starts a renewal, unless one is running. @param {...(isRenewed: boolean) => void} waiters */
  begin(...waiters) {
    if (this.waiters) this.waiters.push(...waiters);
    else this._fetch(waiters);
  }

  /**
   * Ends the running renewal, unless a newer token is on its way or needed.
   * @param {number} [round] of the token that this result is for
   * @param {any} [reply] of the server, if there is one
   * @returns {void}
   */
  finish(round, reply) {
    const { _socket: socket, waiters = [] } = this;
    const { _connector: connector, _token: token } = socket;
    if (!socket.isConnected()) this._sent = undefined;
    const isRenewed = reply?.status === "ok";
    const isRefused = reply?.status === "error";
    // Whether the renewal runs for refused joins that wait for it, and not for a call of `socket.reauth`.
    const isForJoins = !waiters.length && socket.channels.some((channel) => channel._rights.held);
    this.renewsChannels = reply?.response?.renews_channels === true;
    // A guest has no token to renew, so the refusal of a renewal for its joins is expected.
    const isExpected = isForJoins && !connector.login.hasToken;
    if (isRefused && !isExpected) socket._report("reauth_error", reply.response);

    // If a later call of the application's function has begun, its result ends the renewal.
    if (round !== undefined && round !== token.round) return;
    // If an even newer token was demanded meanwhile, the renewal goes on with that.
    if (token.phase === "stale" && socket.isConnected()) return this._fetch();
    if (isRefused) {
      const kind = isTemporary(reply.response) ? "temporary" : "invalid";
      token.handleRefusal(isForJoins ? "no right" : kind);
    }
    if (isRenewed && token.phase === "fresh") this.acceptedRound = token.round;
    this.waiters = undefined;
    this._deadline.cancel();
    // After a timeout, the application's function gets as much time as in an attempt to connect.
    const graceMs = round === undefined ? socket.connectTimeoutMs - socket.timeout : 0;
    this._retryLater(isRefused ? reply.response?.retry_after_ms : graceMs);
    for (const waiter of waiters) waiter(isRenewed);
    // A renewal for joins does not end the pauses of other channels. Otherwise each refused channel would make all
    // others call the application's backend again.
    for (const channel of socket.channels) channel._rights.handleRenewal(isRenewed, !isForJoins);
  }

  /** Plans the next renewal if the open connection lacks a demanded token. @param {number} [extraMs] */
  _retryLater(extraMs) {
    const { demands } = this;
    if (demands.isMet() || demands.refusal || !this._socket.isConnected()) this._retryTimer.reset();
    else this._retryTimer.scheduleTimeout(extraMs);
  }

  /** @param {{call: TokenCall, lacksToken: boolean}} sent the `reauth` @param {any} reply */
  _handleReply({ call, lacksToken }, reply) {
    const socket = this._socket;
    if (reply?.status === "ok") this.demands.handleAccepted(call.demand);
    const kind = reply?.status === "error" && refusalKind(reply.response);
    const isOtherUser = kind === "other user";
    if (kind && !isOtherUser && !isTemporary(reply.response)) {
      // The application may replace an invalid token. If it gives none, it has no user.
      const isFinal = kind !== "invalid token" || lacksToken;
      if (isFinal) this.demands.handleRefusal(call.demand, reply.response?.reason ?? JSON.stringify(reply.response));
    }
    if (!isOtherUser || !socket.isConnected()) this.finish(call.round, reply);
    else if (socket._token.isNewest(call)) this._changeUser();
    else if (call.round === socket._token.round) {
      // The token may be an earlier user's, from the application's cache. Ask for a fresh one before changing the user.
      // The reply for an earlier round is ignored, because a later call has already begun.
      socket._token.expire();
      this._fetch();
    }
  }

  /** Reconnects with fresh tokens. The usual delays apply, in case the application keeps changing between users. */
  _changeUser() {
    const socket = this._socket;
    const buffered = socket.channels.flatMap((channel) => channel._buffer);
    this.user += 1;
    socket._expireTokens();
    socket._connector.abandon("user changed");
    // Fail the pushes last, because their callbacks may push again, and that must not reach the former user's connection.
    for (const push of buffered) push.fail("user_changed");
  }

  /** Asks the application for credentials, and sends them in a `reauth`. Starts the renewal's timeout again. */
  _fetch(waiters = this.waiters ?? []) {
    const socket = this._socket;
    const { _connector: connector, _token: token } = socket;
    this.waiters = waiters;
    this._retryTimer.cancel();
    if (!socket.isConnected()) return this.finish();
    this._deadline.start(socket.timeout, () => this.finish());
    connector.withCredentials(
      (params, auth_token, call) => {
        if (!socket.isConnected()) return;
        const hasToken = auth_token || params?.token;
        if (!connector.login.hasToken && hasToken) {
          // A connection cannot change its user, so a guest who now has a token needs a new one.
          token.expire();
          return connector.abandon();
        }
        // The reply to the newest token says who the user is. A cached or late token must not take its place.
        if (this._sent && token.isNewest(this._sent.call)) return;
        const payload = { auth_query: queryOf({ ...params, vsn: socket.vsn }), auth_token };
        const lacksToken = connector.login.hasToken && !hasToken;
        this._sent = { ref: socket.makeRef(), call, lacksToken };
        socket.push({ join_ref: null, ref: this._sent.ref, topic: "phoenix", event: "reauth", payload });
      },
      (cause, round) => {
        this.finish(round);
        socket._report("reauth_error", cause);
      },
    );
  }
}
