// Picks the moment to repeat a join for a latecomer: a channel that joins a topic which the socket has already joined.
//
// A second join ends the server's first channel, with its open questions and the pushes that it has not handled. So the
// client first waits for these, and holds new pushes back. It then sends a heartbeat. The reply brings the positions in
// the history up to date, and all latecomers until then share one join.

import { Deadline } from "../deadline.js";

/** @import { Socket } from "../socket.js" */
/** @import { Join } from "./join.js" */
/** @import { Outbox } from "./outbox.js" */
/** @import { Questions } from "./questions.js" */

/** How long a latecomer waits for the answers to questions. A user may never close a dialog. */
const MAX_ANSWERING_MS = 60_000;
/** How long a latecomer waits for pushes whose reply nobody awaits. Many such pushes get none by design. */
const MAX_DRAINING_MS = 1000;

/** @internal */
export class Repetition {
  /** @type {"idle" | "answering" | "draining" | "pinging" | "joining"} */
  _stage = "idle";
  /** Limits the present stage. */
  _deadline = new Deadline();
  _isOverdue = false;
  /** Identifies the latest heartbeat, so that the reply to an earlier one is ignored. */
  _pings = 0;

  /**
   * @param {Pick<Join, "hasLatecomers" | "repeat">} join
   * @param {Outbox} outbox
   * @param {Questions} questions
   * @param {Socket} socket
   */
  constructor(join, outbox, questions, socket) {
    this._join = join;
    this._outbox = outbox;
    this._questions = questions;
    this._socket = socket;
  }

  /** Whether new pushes must wait for the repeated join. */
  holdsPushes() {
    return this._stage !== "idle" && this._stage !== "answering";
  }

  /** Whether the repeated join is sent, and has no reply yet. */
  isJoining() {
    return this._stage === "joining";
  }

  /** Takes the next step, if it is due. Called at each change while the topic is joined. */
  advance() {
    if (this._stage === "joining" || this._stage === "pinging") return;
    if (!this._join.hasLatecomers()) return this._release();
    if (this._stage === "idle") this._enter("answering", MAX_ANSWERING_MS);
    if (this._stage === "answering") {
      if (this._questions.hasOpen() && !this._isOverdue) return;
      this._questions.clear();
      this._enter("draining", MAX_DRAINING_MS);
    }
    if (this._questions.hasOpen()) return this._startOver();
    if (this._outbox.unanswered().some((push) => push.isAwaited() || !this._isOverdue)) return;
    this._ping();
  }

  reset() {
    this._stage = "idle";
    this._deadline.cancel();
  }

  /** @param {"answering" | "draining"} stage @param {number} limitMs */
  _enter(stage, limitMs) {
    this._stage = stage;
    this._isOverdue = false;
    this._deadline.start(limitMs, () => {
      this._isOverdue = true;
      this.advance();
    });
  }

  _ping() {
    const ping = ++this._pings;
    this._stage = "pinging";
    this._deadline.cancel();
    this._socket.ping(() => {
      if (this._stage !== "pinging" || ping !== this._pings) return;
      if (!this._join.hasLatecomers() || this._questions.hasOpen()) return this._startOver();
      this._stage = "joining";
      this._join.repeat();
    });
  }

  /** Sends the pushes that were held back. */
  _release() {
    const hasHeldPushes = this.holdsPushes();
    this.reset();
    if (hasHeldPushes) this._outbox.flush();
  }

  /** @returns {void} */
  _startOver() {
    this._release();
    this.advance();
  }
}
