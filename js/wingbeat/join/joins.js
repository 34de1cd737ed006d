// The joins of a socket, by topic.
//
// Each channel begins with a join of its own. A server allows one join per topic, so that join must claim the topic
// before it is sent. If another join has the topic, their params decide: with equal params the channel moves to that
// join, and otherwise that join's channels leave. A topic's list also has joins that are unused or leaving.

import { identityOf } from "../params.js";
import { Join } from "./join.js";
import { JoinQueue } from "./queue.js";
import { Pace } from "./repetition.js";

/** @import { Heartbeat } from "../connection/heartbeat.js" */
/** @import { Message } from "../serializer.js" */
/** @import { Socket } from "../socket.js" */
/** @import { SocketToken } from "../token/socket_token.js" */

/** The parts of the socket that its joins use. @internal */
export class JoinContext {
  pace = new Pace();
  queue = new JoinQueue();
  /** Whether the server of the present connection has said that its joins are plain; see `attachment.js`. */
  hasPlainJoins = false;

  /**
   * @param {Socket} socket
   * @param {SocketToken} token
   * @param {Heartbeat} heartbeat
   * @param {object} callbacks
   * @param {() => "unused" | "started" | "stopped"} callbacks.intent whether the application wants a connection
   * @param {(reason: string, cause: unknown) => void} callbacks.report calls the callbacks of `socket.onError`
   * @param {() => void} callbacks.handleProgress called when a disconnect may have no more reason to wait
   */
  constructor(socket, token, heartbeat, { intent, report, handleProgress }) {
    this.socket = socket;
    this.token = token;
    this.heartbeat = heartbeat;
    this.intent = intent;
    this.report = report;
    this.handleProgress = handleProgress;
  }
}

/** @internal */
export class Joins {
  /** @type {Map<symbol, Join>} the oldest first */
  _all = new Map();
  /** @type {Map<string, Join[]>} */
  _byTopic = new Map();
  /** @type {Set<symbol>} the joins that have replaced another, so that a series of replacements warns once */
  _replacers = new Set();

  /** @param {JoinContext} context */
  constructor(context) {
    this._context = context;
  }

  /** @param {string} topic */
  create(topic) {
    const join = new Join(topic, this, this._context);
    this._all.set(join.id, join);
    if (!this._byTopic.has(topic)) this._byTopic.set(topic, []);
    this._byTopic.get(topic)?.push(join);
    return join;
  }

  /** @param {Join} join */
  remove(join) {
    const others = this._of(join.topic).filter(({ id }) => id !== join.id);
    if (others.length) this._byTopic.set(join.topic, others);
    else this._byTopic.delete(join.topic);
    this._all.delete(join.id);
    this._replacers.delete(join.id);
  }

  all() {
    return [...this._all.values()];
  }

  // One join per topic.

  /** Gives the topic to a join and sends it, or merges it into the join that has the topic. @param {Join} join */
  claimTopic(join) {
    const holder = this._holderOf(join.topic);
    if (!holder) return this._giveTopic(join);
    for (const member of join.members.all) holder.members.announcer.handleOpened(member);

    const generation = ++join.generation;
    const isCurrent = () => generation === join.generation && (join.state === "joining" || join.state === "leaving");
    const fail = (/** @type {unknown} */ error) => (join.state === "leaving" ? join.finishLeave() : join.failParams(error));
    /** @param {Join} owner gets the latest result of its params @param {() => void} then */
    const fetchPayload = (owner, then) => {
      const handlePayload = (/** @type {unknown} */ payload) => {
        // Params may be asynchronous, so the topic may have another holder by now.
        if (this._holderOf(join.topic)?.id !== holder.id) return this.claimTopic(join);
        owner.payload = payload ?? {};
        then();
      };
      join.token.fetch(isCurrent, handlePayload, fail, owner.params);
    };
    const haveEqualParams = () => identityOf(join.payload) === identityOf(holder.payload);
    fetchPayload(join, () => {
      if (holder.payload && haveEqualParams()) return this._merge(join, holder);
      // The holder's payload is unknown before its first join, and a function may return another one by now.
      fetchPayload(holder, () => (haveEqualParams() ? this._merge(join, holder) : this._replace(join, holder)));
    });
  }

  /** Whether a join would overtake the leave of the topic's previous one. @param {Join} join */
  mustWait(join) {
    return this._of(join.topic).some((other) => other.questions.isFinishing());
  }

  /** Sends the join that `mustWait` has held back. @param {string} topic */
  resumeTopic(topic) {
    for (const join of this._of(topic)) {
      if (!join.ref) join.send();
    }
  }

  /** Whether a newer join of the topic has been sent. @param {Join} join is leaving */
  hasSuccessor(join) {
    return Boolean(this._holderOf(join.topic)?.ref);
  }

  // Events of the socket.

  handleOpen() {
    this._context.hasPlainJoins = false;
    this._context.queue.handleOpen();
    for (const join of this.all()) join.handleOpen();
  }

  /** @param {Message} message */
  handleMessage(message) {
    const joins = this._byTopic.get(message.topic);
    if (!joins) return;
    for (let i = 0; i < joins.length; i++) joins[i]?.handleMessage(message);
  }

  /** Takes the position in the history from the reply to a heartbeat. @param {string} at */
  handlePosition(at) {
    for (const join of this._all.values()) {
      if (join.state !== "joined") continue;
      join.attachment.cursor.handleHeartbeat(at);
      for (const { cursor, stage } of join.members.all) {
        // A latecomer's saved position must stay, because it hasn't got the messages since then.
        if (stage === "joined") cursor.handleHeartbeat(at);
      }
    }
  }

  /** Called when the server asks for a new token for a topic. @param {any} payload */
  handleExpiring(payload) {
    const join = this._of(payload?.topic).find(({ state }) => state === "joined");
    join?.token.handleExpiring(payload.expires_in_ms);
  }

  /** Demands fresh tokens for all joins. */
  handleDemand() {
    for (const join of this.all()) join.token.handleDemand();
  }

  /** Drops all that the former user has left unsent. @param {() => void} endConnection */
  handleUserChange(endConnection) {
    const buffered = this.all().flatMap((join) => join.outbox.buffered());
    for (const join of this.all()) join.presence.clear();
    this.handleDemand();
    endConnection();
    // Fail the pushes last, because their callbacks may push again, and that must not reach the former user's connection.
    for (const push of buffered) push.fail("user_changed");
  }

  /** Fails the waiting pushes of channels that have left, because the next connection may be another user's. */
  finishLeaves() {
    for (const join of this.all()) {
      if (join.state === "leaving") join.finishLeave();
    }
  }

  /** Whether a disconnect would lose pushes or answers. */
  hasUnsent() {
    return this.all().some((join) => join.isWaiting() || join.questions.isFinishing());
  }

  /** The sent pushes of all joins that have no reply yet. */
  unanswered() {
    return this.all().flatMap((join) => join.outbox.unanswered());
  }

  /** @param {string} topic */
  _of(topic) {
    return this._byTopic.get(topic) ?? [];
  }

  /** @param {string} topic */
  _holderOf(topic) {
    return this._of(topic).find((join) => join.hasTopic && join.state !== "leaving");
  }

  /** @param {Join} join */
  _giveTopic(join) {
    join.hasTopic = true;
    join.send();
  }

  /** @param {Join} join @param {Join} holder has the same params */
  _merge(join, holder) {
    if (join.state !== "leaving") return holder.adopt(join);
    // The channel has left while its params were pending. Its pushes still go out.
    const members = join.members.all;
    const leaves = join.outbox.buffered().filter(({ event }) => event === "phx_leave");
    for (const leave of leaves) leave.cancel();
    holder.adopt(join);
    for (const { channel } of members) channel.leave();
    for (const leave of leaves) leave.settle("ok", {});
  }

  /** @param {Join} join @param {Join} holder has other params */
  _replace(join, holder) {
    if (join.state === "leaving") return join.finishLeave();
    if (!this._replacers.has(holder.id)) {
      console.warn(`wingbeat: a second channel for "${join.topic}" closes the first: give both the same params, or leave it first`);
    }
    this._replacers.add(join.id);
    // Take the topic first, because the callbacks of the leaving channels may join again.
    holder.hasTopic = false;
    join.hasTopic = true;
    for (const { channel } of holder.members.all) {
      channel.wasReplaced = true;
      channel.leave();
    }
    join.send();
  }
}
