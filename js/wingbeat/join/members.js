// The channels that share one join. A callback may keep and change a payload, so each channel gets a copy of its own.

import { throwLater } from "../callbacks.js";
import { copyOf } from "../json.js";
import { Roster } from "../roster.js";
import { Announcer } from "./announcer.js";
import { widestRequest } from "./cursor.js";

/** @import { History } from "../channel.js" */
/** @import { Message } from "../serializer.js" */
/** @import { Member } from "./member.js" */

/** @internal */
export class Members {
  /** @type {Roster<Member>} */
  _members = new Roster();
  /** @type {Member | undefined} unset from the speaker's leave until the next one is needed, because all may leave in turn */
  _speaker;
  /** @type {Roster<Member>} the members that may have a token. If there is one, the others never speak. */
  _speakers = new Roster();
  /** @type {Map<symbol, Member>} the members that may need another join, so that a leave need not ask all of them */
  _candidates = new Map();
  announcer = new Announcer();

  get all() {
    return this._members.all;
  }

  get size() {
    return this._members.size;
  }

  /** The channel whose params and timeout the join uses. Only their tokens differ between the channels. */
  get speaker() {
    this._speaker ??= this._speakers.first() ?? this._members.first();
    return /** @type {Member} */ (this._speaker).channel;
  }

  /** @param {Member} member @param {boolean} speaks whether the join uses its params from now on */
  add(member, speaks) {
    this._members.add(member.id, member);
    this.handleLag(member);
    if (!speaks) return;
    this._speakers.add(member.id, member);
    this._speaker = member;
  }

  /** Called when the present members turn out to have no token. */
  clearSpeakers() {
    this._speakers = new Roster();
  }

  /** @param {Member} member */
  remove(member) {
    this._members.remove(member.id);
    this._speakers.remove(member.id);
    this._candidates.delete(member.id);
    if (this.size === 0) this._speaker = member;
    else if (this._speaker?.id === member.id) this._speaker = undefined;
  }

  /** Uses the params of the next channel, so that the invalid token of one does not lock the others out. */
  changeSpeaker() {
    const speakers = this._speakers.all;
    const present = this._speaker ?? speakers[0];
    const next = speakers.findIndex(({ id }) => id === present?.id) + 1;
    this._speaker = speakers[next] ?? speakers[0] ?? this._speaker;
  }

  /** Called when a member may have come to need another join. @param {Member} member */
  handleLag(member) {
    this._candidates.set(member.id, member);
  }

  /** The members that may need another join. */
  latecomers() {
    return [...this._candidates.values()];
  }

  hasLatecomers() {
    for (const [id, member] of this._candidates) {
      if (member.needsJoin()) return true;
      this._candidates.delete(id);
    }
    return false;
  }

  /**
   * Chooses the `phx_history` of the next join, and tells each member of it.
   * @param {boolean} isRepeated whether channels stay joined meanwhile
   * @returns {History | undefined}
   */
  takeRequest(isRepeated) {
    const request = widestRequest(this._mostUrgent(isRepeated).map(({ cursor }) => cursor));
    for (const member of this.all) {
      member.handleRequest(request, isRepeated);
      if (member.needsJoin()) this.handleLag(member);
    }
    return request;
  }

  /**
   * Marks the channels as joined. Returns a function that tells the application, once the join is ready for its calls.
   * @param {any} response of the join's reply
   * @param {boolean} isHandover whether the server has confirmed that no message was lost since the previous join
   */
  admit(response, isHandover) {
    let depth = Infinity;
    for (const member of this.all) {
      if (member.stage === "next") depth = Math.min(depth, member.depth);
      // A join after an interruption is not the result of a callback.
      if (member.stage === "joining") depth = 0;
    }
    if (depth === Infinity) depth = 0;
    const admitted = this._admitEach(this.all, isHandover);
    return () => {
      this.announcer.announce(admitted, response, depth, true);
      const opened = this.all.filter(({ stage }) => stage === "next");
      this.announcer.announce(this._admitEach(opened, false), response, depth, false);
    };
  }

  /**
   * Marks a latecomer as joined without another join, and tells the application.
   * @param {Member} member
   * @param {History | undefined} request the `phx_history` of the present join
   * @param {any} response of its reply
   */
  attach(member, request, response) {
    member.handleAttachment(request);
    this.announcer.announce(this._admitEach([member], false), response, member.depth, false);
  }

  /** @param {Member[]} members @param {boolean} isHandover */
  _admitEach(members, isHandover) {
    return members.map((member) => ({ member, kind: member.admit(isHandover) }));
  }

  /** Passes a message to each channel. An error in one does not affect the others. @param {Message} message */
  deliver(message, recipients = this.all) {
    const isShared = recipients.length > 1;
    for (let i = 0; i < recipients.length; i++) {
      const member = /** @type {Member} */ (recipients[i]);
      try {
        const needsCopy = isShared && member.channel.reads(message.event);
        member.handleMessage(needsCopy ? { ...message, payload: copyOf(message.payload) } : message);
      } catch (error) {
        throwLater(error);
      }
    }
  }

  /** Passes a question to one channel, because the server takes one answer. @param {Message} message */
  deliverQuestion(message) {
    const joined = this.all.filter(({ state }) => state === "joined");
    const recipient =
      joined.find(({ channel }) => channel.answers(message.payload?.event)) ??
      joined.find(({ channel }) => channel.listensTo("phx_ask")) ??
      joined[0];
    this.deliver(message, recipient ? [recipient] : this.all);
  }

  /** Acts as if the server had sent this event to each channel. @param {string} event @param {unknown} payload */
  trigger(event, payload) {
    for (const member of this.all) {
      if (member.stage !== "closed") member.channel.trigger(event, payload);
    }
  }

  /** Logs a gap that no channel handles, once for all of them. @param {Member} member has got the gap */
  warnOfGap(member) {
    const isFollowing = (/** @type {Member} */ { cursor, state }) => state === "joined" && !cursor.isOptedOut();
    if (this.all.find(isFollowing)?.id !== member.id) return;
    const following = this.all.filter(isFollowing);
    if (following.some(({ channel }) => channel.listensTo("phx_load") || channel.listensTo("phx_history"))) return;
    console.warn(`wingbeat: a gap in "${member.channel.topic}": messages were lost; reload the page's data in channel.onLoad`);
  }

  /** The members whose request comes first. Those that it does not serve get a later join. @param {boolean} isRepeated */
  _mostUrgent(isRepeated) {
    const catchingUp = this.all.filter((member) => {
      const { cursor } = member;
      return isRepeated ? cursor.isBehind() : member.hasJoined() && cursor.position();
    });
    if (catchingUp.length) return catchingUp;
    const backlogs = this.all.filter((member) => !member.hasJoined() && member.cursor.wantsBacklog());
    // A position from the application may belong to another log, so it cannot be compared with others.
    const resuming = backlogs.find(({ cursor }) => cursor.position());
    if (resuming) return [resuming];
    return backlogs.length ? backlogs : this.all;
  }
}
