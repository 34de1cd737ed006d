// Adds a latecomer to a joined topic without another join. That is possible on a server whose joins are "plain": they
// bring nothing but the presence list and the history. The page has both, so it tells the channel what a join would.

import { Cursor } from "./cursor.js";

/** @import { History } from "../channel.js" */
/** @import { Message } from "../serializer.js" */
/** @import { HistoryEvent } from "./cursor.js" */
/** @import { Join } from "./join.js" */
/** @import { Member } from "./member.js" */

/** After this many microtasks, a timer takes a turn. A page that opens a channel for each `ok` would otherwise freeze. */
const MAX_MICROTASKS = 100;

/** @internal */
export class Attachment {
  /** Follows all messages of the present join, because the channels that have a position may leave. */
  cursor = new Cursor();
  isScheduled = false;
  _microtasks = 0;
  /** @type {{request: History | undefined, response: unknown, answer?: HistoryEvent} | undefined} the present join */
  _accepted;

  /** @param {Pick<Join, "topic" | "ref" | "members" | "presenceList" | "isSettled" | "handleProgress">} join */
  constructor(join) {
    this._join = join;
  }

  /** Attaches the latecomers soon, because the application adds its callbacks after `join` has returned. */
  schedule() {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this._microtasks = (this._microtasks + 1) % MAX_MICROTASKS;
    if (this._microtasks === 0) setTimeout(() => this._attachAll());
    else Promise.resolve().then(() => this._attachAll());
  }

  /** @param {History | undefined} request the `phx_history` of the accepted join @param {unknown} response */
  handleJoined(request, response) {
    this._accepted = { request, response };
    this.cursor = new Cursor();
  }

  /** @param {Message} message of the present join */
  handleMessage({ ref, event, payload }) {
    if (event !== "phx_history") {
      if (ref && !event.startsWith("phx_")) this.cursor.advance(ref, true);
    } else if (payload?.state && this._accepted) {
      this._accepted.answer = { ...this._accepted.answer, ...payload };
      this.cursor.handleState(payload);
    } else if (payload?.at) {
      this.cursor.advance(payload.at, true);
    }
  }

  _attachAll() {
    this.isScheduled = false;
    const join = this._join;
    for (const member of join.members.latecomers()) {
      if (join.isSettled() && this._canAttach(member)) this._attach(member);
    }
    join.handleProgress();
  }

  /** @param {Member} member */
  _canAttach({ stage, cursor, hasOwnToken }) {
    if (stage !== "late" || hasOwnToken || cursor.wantsBacklog() || this.cursor.isReplaying()) return false;
    return Boolean(this._accepted?.answer) || cursor.isServedBy(this._accepted?.request);
  }

  /** @param {Member} member */
  _attach(member) {
    const { topic, ref, members, presenceList } = this._join;
    const { request, response, answer } = this._accepted ?? {};
    /** @param {string} event @param {unknown} payload */
    const tell = (event, payload) => members.deliver({ join_ref: ref, ref: null, topic, event, payload }, [member]);
    members.attach(member, request, response);
    // What the server has yet to send for the join reaches this channel like all others.
    if (answer) tell("phx_history", { ...answer, state: "new", missed: 0, at: this.cursor.position() ?? answer.at });
    member.cursor.isUnconfirmed = this.cursor.isUnconfirmed;
    if (!member.channel.reads("presence_state")) return;
    const { state, early = [] } = presenceList.copy(ref) ?? {};
    if (state) tell("presence_state", { ...state });
    for (const diff of early) tell("presence_diff", diff);
  }
}
