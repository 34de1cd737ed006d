// Tells the channels of a topic of an accepted join, and keeps their callbacks from causing a loop.
//
// A callback that opens a channel at each join may cause another join, which runs the callback again. A channel's "depth"
// counts the joins in a row that have led to it in this way, and a join has the lowest depth of its new channels.

import { Deadline } from "../deadline.js";
import { copyOf } from "../json.js";

/** @import { JoinKind } from "./cursor.js" */
/** @import { Member } from "./member.js" */

/** From this depth, the channels that have opened others aren't told. */
const MAX_DEPTH = 2;
/**
 * A channel that opens while an `async` callback waits may have another cause, such as scrolling. So from `MAX_DEPTH`,
 * such a callback runs only after a pause, in which a channel with another cause resets the depth. From this depth, it
 * doesn't run.
 */
const MAX_ASYNC_DEPTH = 5;
const PAUSE_MS = 1000;
/** An `async` callback that waits for longer than this no longer counts as a cause. */
const MAX_WAITING_MS = 10_000;

/** @internal */
export class Announcer {
  /** @type {{member: Member, depth: number, canShare: boolean} | undefined} the running callbacks of one channel */
  _running;
  /** @type {Map<{member: Member, depth: number, canShare: boolean}, number>} the `async` callbacks that wait, and since when */
  _waiting = new Map();
  /** @type {Map<symbol, {member: Member, kind: JoinKind}>} the channels that are told after the pause */
  _postponed = new Map();
  _pause = new Deadline();

  /** Whether a channel that comes now can have the latest reply, because nothing else of that join has arrived yet. */
  canShareReply() {
    return this._running?.canShare ?? false;
  }

  /**
   * @param {{member: Member, kind: JoinKind | undefined}[]} admitted
   * @param {any} response @param {number} depth @param {boolean} canShare
   */
  announce(admitted, response, depth, canShare) {
    for (const { member, kind } of admitted) {
      if (!kind) continue;
      // A handover doesn't make up for the load that an earlier join has called for.
      const owed = (kind === "handover" && this._postponed.get(member.id)?.kind) || kind;
      this._postponed.delete(member.id);
      if (depth < MAX_DEPTH || !member.opensChannels) {
        this._tell({ member, depth, canShare }, owed, response);
      } else if (member.opensChannels === "perhaps" && depth < MAX_ASYNC_DEPTH) {
        this._postponed.set(member.id, { member, kind: owed });
        this._pause.start(PAUSE_MS, () => this._tellPostponed(response, depth));
      }
    }
  }

  /** Called when the application joins the topic with another channel. @param {Member} member */
  handleOpened(member) {
    if (this._running) {
      this._running.member.opensChannels = "certainly";
      member.depth = this._running.depth + 1;
      return;
    }
    for (const [call, since] of this._waiting) {
      if (Date.now() - since > MAX_WAITING_MS) {
        this._waiting.delete(call);
        continue;
      }
      call.member.opensChannels ??= "perhaps";
      member.depth = Math.max(member.depth, call.depth + 1);
    }
  }

  /** Called when an `async` callback for a join has returned. @param {Promise<unknown>} result */
  handleAsyncCallback(result) {
    if (!this._running) return;
    const call = { ...this._running };
    this._waiting.set(call, Date.now());
    // Unlike `then`, this leaves a rejection unhandled, so that the application still sees its error.
    result.finally(() => this._waiting.delete(call));
  }

  /** @param {any} response @param {number} depth */
  _tellPostponed(response, depth) {
    for (const [id, { member, kind }] of this._postponed) {
      this._postponed.delete(id);
      this._tell({ member, depth, canShare: false }, kind, response);
    }
  }

  /** @param {{member: Member, depth: number, canShare: boolean}} call @param {JoinKind} kind @param {any} response */
  _tell(call, kind, response) {
    this._running = call;
    // A callback may change the response, and a channel that it opens needs the original.
    call.member.announce(kind, copyOf(response));
    this._running = undefined;
  }
}
