// One channel's part in a join. The member decides which of the join's replies and messages the channel gets, so that it
// sees what it would have seen alone.

import { Push } from "../push.js";
import { bytesOf } from "../serializer.js";
import { Cursor } from "./cursor.js";

/** @import { Channel, History } from "../channel.js" */
/** @import { Answer } from "../push.js" */
/** @import { Message } from "../serializer.js" */
/** @import { JoinKind } from "./cursor.js" */
/** @import { Join } from "./join.js" */
/** @import { JoinContext } from "./joins.js" */

/**
 * - `unused`: the application has called neither `join` nor `leave`.
 * - `joining`: the channel waits for the reply to the join, and gets the topic's messages meanwhile.
 * - `late`: the channel needs a later join than the present one, and gets nothing.
 * - `next`: that later join is sent. The channel gets nothing before its reply.
 * - `joined`: the channel has got its reply.
 * - `closed`: the channel has ended for good.
 * @typedef {"unused" | "joining" | "late" | "next" | "joined" | "closed"} Stage
 */

/** The result of `channel.join`. It is never sent: the join has its own push, whose replies this one passes on. */
class JoinPush extends Push {
  /** @param {Member} member */
  constructor(member) {
    super(member.channel, "phx_join", {}, member.channel.timeout);
    this._member = member;
  }

  /** @param {any} status @param {(response: any) => any} callback */
  receive(status, callback) {
    // Only the promise of an `async` function is certain to belong to this call alone.
    if (Object(callback)[Symbol.toStringTag] !== "AsyncFunction") return super.receive(status, callback);
    return super.receive(status, (response) => {
      const { announcer } = this._member.join.members;
      announcer.handleAsyncCallback(callback(response));
    });
  }

  /** @param {number} timeout */
  resend(timeout) {
    this.channel.timeout = timeout;
    this.send();
  }

  send() {
    this._member.join.rejoin();
  }

  /** The outbox tracks only the join's own push, which has the same ref. */
  cancel() {}

  /** @param {string} status @param {any} response */
  trigger(status, response) {
    this._member.join.settle(status, response);
  }
}

/** @internal */
export class Member {
  /** Identifies the member. Comparing objects would fail if one is wrapped in a Proxy, as Vue does. */
  id = Symbol();
  cursor = new Cursor();
  /** @type {Stage} */
  _stage = "unused";
  _hasJoined = false;
  _hasWarned = false;
  /** @type {"certainly" | "perhaps" | undefined} whether a callback has answered a join by opening another channel for the topic */
  opensChannels;
  /** How many joins in a row have led to this channel; see `announcer.js`. */
  depth = 0;
  /** Whether the channel has come with a token that the server hasn't seen in the join. */
  hasOwnToken = false;
  /** @type {Message | undefined} a replayed binary message, whose position comes in the next event */
  _binary;

  /** @param {Channel} channel @param {Join} join */
  constructor(channel, join) {
    this.channel = channel;
    /** The channel's own join at first, and then the one that it shares. */
    this.join = join;
    /** @type {Push} */
    this.joinPush = new JoinPush(this);
  }

  get stage() {
    return this._stage;
  }

  /** The value of `channel.state`. */
  get state() {
    const { state } = this.join;
    if (this._stage === "closed") return "closed";
    return state === "joined" && (this._stage === "late" || this._stage === "next") ? "joining" : state;
  }

  /** Whether the channel has ever got an accepted join. */
  hasJoined() {
    return this._hasJoined;
  }

  /** Whether the channel needs another join, although the topic is joined. */
  needsJoin() {
    return this._stage === "late" || this.cursor.isBehind();
  }

  /** Moves to the join of another channel. @param {Join} join */
  moveTo(join) {
    this.join = join;
    this._stage = "late";
  }

  /** Called when the channel begins to join or to leave, and when its join is interrupted. */
  handleRestart() {
    if (this._stage === "closed") return;
    this._stage = "joining";
    this._binary = undefined;
    this.cursor.handleInterruption();
  }

  /**
   * Called when a join is sent, or the channel has come while one waits for its reply.
   * @param {History | undefined} request the join's `phx_history`
   * @param {boolean} isRepeated whether other channels stay joined meanwhile
   */
  handleRequest(request, isRepeated) {
    if (!this._hasJoined && !this.cursor.isServedBy(request)) {
      this._stage = "late";
      return;
    }
    if (this._stage !== "joined") this._stage = isRepeated ? "next" : "joining";
    this.cursor.handleRequest(request);
  }

  /** Called when the channel takes part in a join that is already accepted. @param {History | undefined} request of that join */
  handleAttachment(request) {
    this._stage = "next";
    this.cursor.handleRequest(request);
  }

  /**
   * Called when the server has accepted the join, before any callback runs.
   * @param {boolean} isHandover whether the server has confirmed that no message was lost since the previous join
   * @returns {JoinKind | undefined} undefined if the channel needs a later join
   */
  admit(isHandover) {
    if (this._stage === "late") return undefined;
    /** @type {JoinKind} */
    let kind = this._hasJoined ? "rejoin" : "first";
    if (this._stage === "joined") kind = isHandover ? "handover" : "repeated";
    this._stage = "joined";
    this._hasJoined = true;
    this.cursor.handleJoined(kind);
    return kind;
  }

  /** Tells the application of an accepted join. @param {JoinKind} kind @param {any} response */
  announce(kind, response) {
    if (this._stage !== "joined") return;
    // With a position, the `phx_history` event that follows says whether the channel has missed anything.
    const mustLoad = kind !== "handover" && (!this.cursor.position() || this.cursor.isOptedOut());
    this._settle({ status: "ok", response });
    if (this.state !== "joined") return;
    if (mustLoad) this.channel.requestLoad(kind === "first" ? "join" : "rejoin");
    else this.channel.resumeLoads();
  }

  /** Tells the application of a join that has failed. @param {Answer} answer @param {Pick<JoinContext, "intent">} socket */
  handleFailure(answer, socket) {
    if (this._stage === "closed") return;
    this._settle(answer);
    // A join can fail before `join` returns, and so before the application can add its callbacks.
    Promise.resolve().then(() => this._warnOfFailure(answer, socket.intent()));
  }

  close() {
    this._stage = "closed";
    this.joinPush.endPromises();
    this.channel.socket.remove(this.channel);
    if (this.join.state === "closed") this.join.outbox.close();
  }

  /** @param {Message} message */
  handleMessage(message) {
    const { join_ref, ref, topic, event, payload } = message;
    const stage = this._stage;
    if (stage === "closed" || !this.channel.isMember(topic, event, payload, join_ref)) return;
    if (event.startsWith("phx_")) return this._handleControl(message);
    if (stage === "late" || stage === "next" || this.join.state === "leaving") return;

    if (ref) {
      // The ref of a broadcast is its position in the history of the topic.
      if (!this.cursor.advance(ref, this.state === "joined")) return;
    } else if (!join_ref && this.cursor.isFiltering() && bytesOf(payload)) {
      this._binary = message;
      return;
    }
    this.channel.trigger(event, payload, ref, join_ref);
  }

  /** A channel that is leaving or late still needs control messages, such as `phx_close`. @param {Message} message */
  _handleControl(message) {
    if (this.state === "closed") return;
    if (message.event !== "phx_history") this._deliver(message);
    else if (this.state !== "joined") return;
    else if (message.payload?.state) this._handleHistoryState(message);
    else this._handlePosition(message);
  }

  /** @param {Message} message a `phx_history` event with a `state` */
  _handleHistoryState(message) {
    const hadPosition = Boolean(this.cursor.position());
    const payload = this.cursor.handleState(message.payload);
    if (this.cursor.isBehind()) {
      this.join.members.handleLag(this);
      this.join.handleProgress();
    }
    if (!payload || this.cursor.isOptedOut()) return;
    this._deliver({ ...message, payload });
    // A channel that waits for its last messages loads when they come.
    if (payload.state !== "gap" || this.state !== "joined" || this.cursor.isBehind()) return;
    // Without a position, the channel was told to load at the reply to the join.
    if (hadPosition) this.channel.requestLoad("gap");
    if (hadPosition || payload.kept !== false) this.join.members.warnOfGap(this);
  }

  /** @param {Message} message a `phx_history` event with only a position */
  _handlePosition(message) {
    const binary = this._binary;
    this._binary = undefined;
    if (!message.payload?.at || !this.cursor.advance(message.payload.at, true)) return;
    if (binary) this._deliver(binary);
    if (!this.cursor.isOptedOut()) this._deliver(message);
  }

  /** @param {Message} message */
  _deliver({ join_ref, ref, event, payload }) {
    this.channel.trigger(event, payload, ref, join_ref);
  }

  /** @param {Answer} answer */
  _settle({ status, response }) {
    this.joinPush.reset();
    this.joinPush.settle(status, response);
  }

  /** @param {Answer} answer @param {ReturnType<JoinContext["intent"]>} intent */
  _warnOfFailure({ status, response }, intent) {
    const isSocketStarted = intent === "started";
    // Without `connect()`, a join can only time out, so a callback for errors would never show that mistake.
    const isHandled = this.joinPush.handles("timeout") || (this.joinPush.handles("error") && isSocketStarted);
    if (this._hasWarned || isHandled || this.state !== "errored" || intent === "stopped") return;
    this._hasWarned = true;
    const hint = isSocketStarted ? `use join().receive("${status}", ..)` : "call socket.connect()";
    console.warn("wingbeat:", `the join of "${this.channel.topic}" has ended with "${status}": ${hint}`, response);
  }
}
