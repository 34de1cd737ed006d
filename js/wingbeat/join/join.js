// One join of a topic, as the server sees it: closed → joining → joined. After an error or a lost connection it is
// errored, and then joins again by itself. It ends when its last channel leaves.

import { Deadline } from "../deadline.js";
import { sendable } from "../json.js";
import { Push } from "../push.js";
import { Timer } from "../timer.js";
import { JoinToken } from "../token/join_token.js";
import { refusalKind } from "../token/refusal.js";
import { Attachment } from "./attachment.js";
import { KeptList } from "./kept_list.js";
import { Members } from "./members.js";
import { Outbox } from "./outbox.js";
import { OwnPresence } from "./own_presence.js";
import { Questions } from "./questions.js";
import { Repetition } from "./repetition.js";
import { isDenial, Revocation } from "./revocation.js";

/** @import { History, State } from "../channel.js" */
/** @import { Answer } from "../push.js" */
/** @import { Message } from "../serializer.js" */
/** @import { JoinContext, Joins } from "./joins.js" */
/** @import { Member } from "./member.js" */

/** A presence list normally follows its join within this time. */
const LIST_WITHIN_MS = 1000;

/** @internal */
export class Join {
  /** Identifies the join. Comparing objects would fail if one is wrapped in a Proxy, as Vue does. */
  id = Symbol();
  /** @type {State} */
  state = "closed";
  /** Whether this is the socket's one join of the topic. Until then, it may still merge with another; see `joins.js`. */
  hasTopic = false;
  /** Counts the attempts to join, so that params that resolve late for an earlier one can be ignored. */
  generation = 0;
  /** @type {any} the latest result of the params */
  payload;
  members = new Members();
  presenceList = new KeptList();
  /** @type {Push | undefined} the latest `phx_join` */
  _request;
  /** @type {History | undefined} its `phx_history` */
  _history;
  /** @type {{ref: string | null, isHandedOver: boolean} | undefined} the join that goes on until a repeated one is answered */
  _previous;
  /** Whether the latest attempt to join has failed. */
  _hasFailed = false;
  /** Whether the running attempt has waited in the socket's queue. */
  _hasQueued = false;
  /** @type {Revocation | undefined} set from a revocation until the next accepted join */
  _revocation;
  /** Identifies the tokens of the latest accepted join. Other tokens may have other permissions. */
  _acceptedTokens = "";
  _listDeadline = new Deadline();

  /** @param {string} topic @param {Joins} joins @param {JoinContext} context */
  constructor(topic, joins, context) {
    this.topic = topic;
    this._joins = joins;
    this._context = context;
    /** @type {Outbox} */
    this.outbox = new Outbox(this, context);
    /** @type {Questions} */
    this.questions = new Questions(this);
    /** @type {OwnPresence} */
    this.presence = new OwnPresence(this);
    /** @type {JoinToken} */
    this.token = new JoinToken(this, context);
    /** @type {Attachment} */
    this.attachment = new Attachment(this);
    /** @type {Repetition} */
    this._repetition = new Repetition(this, this.outbox, this.questions, context);
    const retry = () => {
      if (this._isConnected()) this.rejoin();
    };
    /** @type {Timer} */
    this._rejoinTimer = new Timer(retry, (tries) => this.token.retryDelay(tries));
  }

  /** The `join_ref` of the messages that this join sends and accepts. */
  get ref() {
    return this._previous?.ref ?? this._request?.ref ?? null;
  }

  get params() {
    return this.members.speaker.params;
  }

  canPush() {
    return this.state === "joined" && this._isConnected();
  }

  /** Whether the topic is joined, and no repeated join is on its way. */
  isSettled() {
    return this.canPush() && !this._repetition.isJoining();
  }

  /** Whether the application has called `disconnect`. */
  isSocketStopped() {
    return this._context.intent() === "stopped";
  }

  /** Whether the running attempt gets more time than its timeout, because it has waited in the socket's queue. */
  isDelayed() {
    return this._hasQueued && this._isConnected();
  }

  holdsPushes() {
    return this._repetition.holdsPushes();
  }

  /** The number of channels that share the join. */
  size() {
    return this.members.size;
  }

  hasLatecomers() {
    return this.members.hasLatecomers();
  }

  /**
   * Whether pushes of the application may still wait for a running join. A disconnect would lose these pushes, because
   * the server drops a running join when the connection ends.
   */
  isWaiting() {
    const isRunning = this.state === "joining" || this.state === "leaving" || this.holdsPushes();
    return isRunning && this.outbox.all().some((push) => !push.event.startsWith("phx_"));
  }

  // Joining.

  /** Starts an attempt to join. @returns {void} */
  rejoin() {
    if (this.state === "leaving" || !this.members.size) return;
    if (this._revocation && this._revocation.waitLeft() > 0) return this._retryLater();
    this._rejoinTimer.cancel();
    this._interrupt("joining");
    for (const member of this.members.all) member.joinPush.reset();
    this.outbox.handleRejoin();
    this.questions.clear();
    // The replies that belong to the earlier join are dropped from here on.
    const unanswered = this.outbox.unanswered();
    this._startRequest();
    if (this.hasTopic) this.send();
    else this._joins.claimTopic(this);
    for (const push of unanswered) push.giveUp();
  }

  /**
   * Sends the join if there is a connection; otherwise `handleOpen` sends it later. A join is never buffered, because
   * its payload could be outdated when the connection opens.
   */
  send() {
    if (!this.hasTopic || !this._isDue() || this._joins.mustWait(this)) return;
    const { queue } = this._context;
    queue.add(this.id, this._hasFailed, () => this._takeTurn());
    if (!queue.isWaiting(this.id)) return;
    this._hasQueued = true;
    this.generation += 1;
    this._request?.cancel();
  }

  /** Fetches the params and sends the join. Called when the socket's queue allows it. */
  _takeTurn() {
    if (this._hasQueued && this.state === "joining") this._request?.restart(this._request.timeout);
    if (!this.hasTopic || !this._isDue() || this._joins.mustWait(this)) return this._context.queue.remove(this.id);
    const generation = ++this.generation;
    const isCurrent = () => generation === this.generation && this._isDue();
    const handlePayload = (/** @type {any} */ payload) => {
      // A join that has left must not replace the join of a newer channel.
      if (this.state === "leaving" && this._joins.hasSuccessor(this)) return this.finishLeave();
      this.payload = payload;
      this._sendRequest(false);
      if (this.state !== "leaving") return;
      this._request?.cancel();
      this.outbox.flush();
    };
    const fetchPayload = () => this.token.fetch(isCurrent, handlePayload, (error) => this.failParams(error));
    if (!this._revocation) return fetchPayload();
    this._revocation.renewSocket(() => {
      if (!isCurrent()) return;
      this.token.handleRevocation();
      fetchPayload();
    });
  }

  /**
   * Joins again for a latecomer, while the other channels stay joined.
   * @param {boolean} arePushesHandled whether the server is known to have handled all pushes
   */
  repeat(arePushesHandled) {
    // The server drops the queued pushes of a channel that is replaced, but handles those before a leave.
    if (!arePushesHandled) this._sendLeave();
    this._previous = { ref: this.ref, isHandedOver: false };
    this._startRequest();
    this._sendRequest(true);
  }

  /** Takes over the channel of another join with the same params, which then ends. @param {Join} other */
  adopt(other) {
    const { token } = Object(other.payload);
    const isFirstToken = Boolean(token) && !Object(this.payload).token;
    if (isFirstToken) this.members.clearSpeakers();
    if (token) this.payload = other.payload;
    // A join that is on its way without a token may get fewer permissions than the token grants.
    const isJoining = this.state === "joining" || this._repetition.isJoining() || this.members.announcer.canShareReply();
    const canShareRequest = isJoining && (!token || Boolean(this._request?.payload.token));
    other.outbox.moveTo(this.outbox);
    other.presence.moveTo(this.presence);
    const members = other.members.all;
    for (const member of members) other.remove(member);
    for (const member of members) {
      member.moveTo(this);
      member.hasOwnToken = Boolean(token) && token !== this._request?.payload.token;
      this.members.add(member, Boolean(token));
      if (canShareRequest) member.handleRequest(this._history, this.canPush());
    }
    if (this.state !== "joined") this.token.handleLatecomer();
    if (this.state === "errored" && !this._rejoinTimer.isWaiting()) this.rejoin();
    if (this._context.hasPlainJoins) this.attachment.schedule();
    this.handleProgress();
    if (this.canPush() && !this.holdsPushes()) this.outbox.flush();
  }

  /** Ends the attempt to join with this result. @param {string} status @param {any} response */
  settle(status, response) {
    this._request?.settle(status, response);
  }

  /** @param {unknown} error thrown by the params */
  failParams(error) {
    if (isDenial(error)) this._closeRevoked();
    if (this.state !== "closed") this._request?.fail("params_error", { error });
  }

  // Pushes of the client itself.

  /** @param {string} event @param {unknown} payload @param {(answer: Answer) => void} handleAnswer */
  sendOwn(event, payload, handleAnswer) {
    this._createPush(event, payload).whenAnswered(handleAnswer).send();
  }

  /** @param {unknown} payload fresh params @param {(answer: Answer) => void} handleAnswer */
  sendReauth(payload, handleAnswer) {
    const push = this._createPush("reauth", payload).whenAnswered((answer) => {
      if (answer.status === "ok") {
        this.payload = payload;
        this.presence.handleAccepted();
      }
      handleAnswer(answer);
    });
    // The server's channel that has asked for the token is about to end, and the next one may have the old token.
    if (this._repetition.isJoining()) this.outbox.buffer(push);
    else push.send();
  }

  // Leaving.

  /** Takes a channel out. The join ends with its last one. @param {Member} member @param {number} timeout */
  leave(member, timeout) {
    const leave = new Push(member.channel, "phx_leave", {}, timeout).start();
    if (member.stage === "closed" || this.members.size > 1) {
      if (member.stage !== "closed") member.channel.trigger("phx_close", "leave");
      leave.settle("ok", {});
      return leave;
    }
    const isKnownToServer = this._isConnected() && this.ref !== null && (this.state === "joined" || this.state === "joining");
    const hasWaitingPushes = this.state !== "errored" && this.outbox.buffered().length > 0;
    this.finishAnswers();
    this._rejoinTimer.reset();
    this._request?.cancel();
    this._interrupt("leaving");
    leave.whenAnswered(() => this.finishLeave());
    if (isKnownToServer || hasWaitingPushes) this.outbox.buffer(leave);
    else leave.settle("ok", {});
    // A server handles the messages of a topic in order, so buffered pushes need not wait for the reply to the join.
    if (isKnownToServer && !this.questions.isFinishing()) this.outbox.flush();
    return leave;
  }

  finishLeave() {
    this.members.trigger("phx_close", "leave");
  }

  /** Lets the answers that are ready go out before a leave or a disconnect. */
  finishAnswers() {
    this.questions.finish(() => {
      if (this.state === "leaving" && this._isConnected()) this.outbox.flush();
      this._joins.resumeTopic(this.topic);
      this._context.handleProgress();
    });
  }

  /** Forgets a channel, and ends the join if that was the last one. @param {Member} member */
  remove(member) {
    this.members.remove(member);
    this.presence.set(member.id, undefined);
    if (this.members.size) return;
    const { queue } = this._context;
    if (this.hasTopic && !queue.isSurplus(this.id)) queue.handleVacancy();
    queue.remove(this.id);
    this.state = "closed";
    this._repetition.reset();
    this._rejoinTimer.reset();
    this._listDeadline.cancel();
    this._request?.cancel();
    this.token.handleEnd();
    this.presence.clear();
    this._joins.remove(this);
  }

  // Events.

  handleOpen() {
    this._rejoinTimer.reset();
    if (this.state !== "errored") this.send();
    // Fetch no params for a connection that is about to end.
    else if (this._context.token.expectsRefusal()) this._retryLater();
    else this.rejoin();
  }

  /** @param {{source?: string, reason: string}} reason why the connection or the join was lost */
  handleDown(reason) {
    if (!this._isConnected()) {
      this._rejoinTimer.cancel();
      this.token.handleConnectionLoss();
    }
    if (this.state !== "closed" && this.state !== "errored") this.members.trigger("phx_error", reason);
  }

  /** @param {boolean} isRenewed whether the server has accepted the socket's new token @param {boolean} endsPause */
  handleSocketRenewal(isRenewed, endsPause) {
    if (isRenewed) this.presence.handleAccepted();
    this.token.handleSocketRenewal(isRenewed, endsPause);
  }

  /** Called when a channel gets `phx_error`. */
  handleError() {
    const request = this._request;
    request?.cancel();
    // Forget the ref of a join that has no reply yet, so that later messages for that join are ignored.
    if (request && (this.state === "joining" || this._repetition.isJoining())) request.ref = null;
    this._retryLater();
  }

  /** Called when the callbacks of a channel's `onClose` have run. */
  handleChannelClosed() {
    if (this.state !== "closed") return this.handleProgress();
    // Report a pending leave as successful, because a closed channel gets no reply.
    for (const leave of this.outbox.all()) leave.settle("ok", {});
  }

  /** Called when a push has ended, a question is answered, or a channel has come or gone. */
  handleProgress() {
    if (this.canPush() && this.outbox.isStuck()) {
      this._cancelRequest();
      this.handleDown({ source: "client", reason: "buffer_full" });
      this.handleOpen();
    }
    if (this.canPush() && !this.attachment.isScheduled) this._repetition.advance();
    this.presence.sync();
    this._context.handleProgress();
  }

  /** @param {Message} message of this topic */
  handleMessage(message) {
    const { join_ref, ref, event, payload } = message;
    // The first message of a repeated join is its reply.
    if (this._previous && join_ref && join_ref === this._request?.ref) this._previous.ref = join_ref;
    if (this.state === "joined" && (!join_ref || join_ref === this.ref)) this.attachment.handleMessage(message);
    switch (event) {
      case "phx_handover":
        if (this._previous && join_ref === this._previous.ref) this._previous.isHandedOver = true;
        return;
      case "presence_state":
      case "presence_diff":
        if (this.state === "joined" && (!join_ref || join_ref === this.ref)) this.presenceList.handleEvent(event, payload, this.ref);
        break;
      case "phx_ask":
        return this.members.deliverQuestion(message);
      case "phx_error":
        if (join_ref === this.ref) this.presence.handleCrash();
        break;
      case "phx_close":
        if (payload?.reason === "revoked" && this._isEndedBy(join_ref)) return this._handleRevocation();
        // The server may confirm a leave before a repeated join. A kick has a reason, and ends the channels.
        if (this._previous && join_ref !== this._request?.ref && !payload?.reason) return;
        break;
      case "phx_reply": {
        const push = this.outbox.find(ref);
        if (!push || push.event === "phx_join") break;
        // A channel that has left a shared join still gets the replies to its pushes.
        if (push.channel.isClosed()) return push.settle(payload?.status, payload?.response);
        return this.members.deliver(message, [push.channel.member]);
      }
    }
    this.members.deliver(message);
  }

  /** Called when a channel gets a reply. @param {string | null} ref @param {any} reply */
  handleReply(ref, reply) {
    const push = this.outbox.find(ref);
    if (!push || push.id !== this._request?.id) return push?.settle(reply?.status, reply?.response);
    if (this._previous && reply?.status !== "ok") {
      // The server ends the previous join even if it rejects the repeated one, unless its rate limit does so.
      if (reply?.response?.reason === "rate_limited") {
        const { socket } = this._context;
        socket.push({ join_ref: null, ref: socket.makeRef(), topic: this.topic, event: "phx_leave", payload: {} });
      }
      this._interrupt("joining");
    }
    const verdict = reply?.status === "error" && this._revocation?.handleRejection(reply.response, push.payload.token);
    if (verdict === "needs newer token") return this.handleError();
    if (verdict === "final") this._closeRevoked();
    if (this.state !== "closed") this.token.handleJoinReply(reply ?? {}, push.payload.token);
  }

  // Revocations.

  /** Whether a close with this `join_ref` ends a join that the page still wants. @param {string | null} joinRef */
  _isEndedBy(joinRef) {
    return this.ref !== null && (!joinRef || joinRef === this.ref) && this.state !== "leaving";
  }

  _handleRevocation() {
    this._revocation = new Revocation(this.members.all, this.payload?.token, this._context.token);
    this.handleDown({ reason: "revoked" });
    if (this.state === "errored") this._retryLater();
  }

  /** Closes the channels that a revocation has ended, because the user has lost the topic for good. */
  _closeRevoked() {
    const members = this._revocation?.members ?? [];
    this._revocation = undefined;
    for (const { stage, channel } of members) {
      if (stage !== "closed") channel.trigger("phx_close", { reason: "revoked" });
    }
  }

  // The steps of an attempt to join.

  _isDue() {
    const isWanted = this.state === "joining" || (this.state === "leaving" && this.isWaiting());
    return isWanted && this._isConnected();
  }

  /** Enters a state in which no channel is joined. @param {State} state */
  _interrupt(state) {
    // Each of the channels reports the same error, and there may be thousands of them.
    const isRepeatedError = state === "errored" && this.state === "errored";
    this.state = state;
    this._previous = undefined;
    // A join that is left may still have to be sent, for the pushes that wait for it.
    if (state !== "leaving") this._leaveQueue();
    this._repetition.reset();
    this.token.handleEnd();
    if (isRepeatedError) return;
    for (const member of this.members.all) member.handleRestart();
  }

  _leaveQueue() {
    this._hasQueued = false;
    this._context.queue.remove(this.id);
  }

  /** Starts the timeout of a new `phx_join`. */
  _startRequest() {
    this._request?.cancel();
    this._request = this._createPush("phx_join", {}).whenAnswered((answer) => {
      if (answer.status === "ok") this._handleJoined(answer.response);
      else this._handleFailure(answer);
    });
  }

  /** @param {boolean} isRepeated */
  _sendRequest(isRepeated) {
    const request = /** @type {Push} */ (this._request);
    this._history = this.members.takeRequest(isRepeated);
    const fields = { ...(this._history && { phx_history: this._history }), ...this.presence.takeJoinFields() };
    request.payload = Object.keys(fields).length ? { ...sendable(this.payload), ...fields } : (this.payload ?? {});
    request.send();
    for (const { joinPush } of this.members.all) joinPush.ref = request.ref;
  }

  /** @param {any} response */
  _handleJoined(response) {
    const unanswered = this._previous ? this.outbox.unanswered() : [];
    const announce = this.members.admit(response, this._previous?.isHandedOver ?? false);
    this.state = "joined";
    this._hasFailed = false;
    this._expectList();
    this._revocation = undefined;
    this.attachment.handleJoined(this._history, response);
    this._leaveQueue();
    this._context.queue.handleJoined(this.id);
    this._previous = undefined;
    this._repetition.reset();
    this._rejoinTimer.handleSuccess();
    this.questions.clear();
    this.outbox.flush();
    this.presence.handleAccepted();
    for (const push of unanswered) push.giveUp();
    announce();
  }

  /** Called after an accepted join. If the user's permissions may have changed, checks later that a list has come. */
  _expectList() {
    const tokens = this._context.token.identify(this.payload?.token);
    const mayHaveChanged = this._revocation || tokens !== this._acceptedTokens;
    this._acceptedTokens = tokens;
    if (mayHaveChanged && this.presenceList.isOutdated(this.ref)) this._listDeadline.start(LIST_WITHIN_MS, () => this._checkList());
  }

  /** Empties the presence list if the join has brought none, because the user has lost the permission to see it. */
  _checkList() {
    const { ref, topic } = this;
    const lacksList = () => this.canPush() && ref === this.ref && this.presenceList.isOutdated(ref);
    if (!lacksList()) return;
    // On a slow link, the list may still be on its way. Other servers may send it at any time.
    this._context.heartbeat.ask({ joins: true }, (response) => {
      if (response?.joins !== "plain" || !lacksList()) return;
      this.handleMessage({ join_ref: ref, ref: null, topic, event: "presence_state", payload: {} });
    });
  }

  /** @param {Answer} answer */
  _handleFailure(answer) {
    const { status, response } = answer;
    const members = this.members.all;
    this._previous = undefined;
    // Send a leave, because the server may still accept a join that has timed out.
    if (status === "timeout") this._cancelRequest();
    if (status === "error") this.members.changeSpeaker();
    if (status === "timeout" || status === "error") this._retryAfterFailure(response);
    else this._leaveQueue();
    for (const member of members) member.handleFailure(answer, this._context);
  }

  /** @param {any} response of the rejection or the timeout */
  _retryAfterFailure(response) {
    const { queue } = this._context;
    const retryAfterMs = response?.retry_after_ms;
    const isTooFast = response?.reason === "rate_limited" && retryAfterMs > 0;
    if (isTooFast) queue.handleRateLimit(this.id, retryAfterMs);
    this._hasFailed = true;
    if (refusalKind(response) === "too many channels" && this.state !== "leaving") {
      this._interrupt("errored");
      if (queue.hasVacancy()) return this._retryLater();
      // The usual delay gives the server time to end the channel that was left.
      queue.addSurplus(this.id, () => this._retryLater());
      return;
    }
    // This join may have held the place that another one was denied.
    if (!isTooFast) queue.handleVacancy();
    this._retryLater(retryAfterMs);
  }

  /** Sends a leave for the join that was sent, and forgets its ref, so that its `phx_close` is ignored. */
  _cancelRequest() {
    if (this._isConnected() && this.ref !== null) this._sendLeave();
    if (this._request) this._request.ref = null;
  }

  _sendLeave() {
    const leave = this._createPush("phx_leave", {});
    leave.send();
    leave.cancel();
  }

  /**
   * Joins again after a delay. Without a connection, joins as soon as there is one.
   * @param {unknown} [retryAfterMs] the delay that the server has asked for
   * @returns {void}
   */
  _retryLater(retryAfterMs) {
    if (this.state === "leaving") return this.finishLeave();
    this._interrupt("errored");
    const waitMs = Math.max(Number(retryAfterMs) || 0, this._revocation?.waitLeft() ?? 0);
    if (this._isConnected()) this._rejoinTimer.scheduleTimeout(waitMs);
  }

  /** @param {string} event @param {unknown} payload */
  _createPush(event, payload) {
    const { speaker } = this.members;
    return new Push(speaker, event, payload, speaker.timeout).start();
  }

  _isConnected() {
    return this._context.socket.isConnected();
  }
}
