// Picks the moment to repeat a join for a latecomer: a channel that joins a topic which the socket has already joined.
//
// A second join ends the server's first channel, with its open questions and the pushes that it has not handled. So the
// client first waits for these, and holds new pushes back. It then sends a heartbeat. The reply brings the positions in
// the history up to date, and says whether the server has handled the pushes that got no reply. All latecomers until then
// share one join. The reply may also say that the server's joins are plain, so that some latecomers need none.

import { Deadline } from "../deadline.js";

/** @import { Push } from "../push.js" */
/** @import { Join } from "./join.js" */
/** @import { JoinContext } from "./joins.js" */
/** @import { Outbox } from "./outbox.js" */
/** @import { Questions } from "./questions.js" */

/** How long a latecomer waits without holding pushes back. A user may never close a dialog. */
const MAX_WAITING_MS = 60_000;
/** How long new pushes are held back for earlier ones. Many pushes get no reply by design, or a late one. */
const MAX_DRAINING_MS = 1000;

/** By default, a server allows a client 50 joins per second, and bursts of 500. Other topics need their share. */
const INTERVAL_MS = 50;
const BURST = 100;
/** Each join runs the callbacks of all its channels. It counts once for this many, so that the work per second has a limit. */
const CHANNELS_PER_JOIN = 100;

/** Limits the rate of a socket's repeated joins, as when the user scrolls through rows that use one topic. @internal */
export class Pace {
  /** When the joins so far would have been sent at one per interval, by `Date.now`. */
  _paidUntil = 0;

  /** Counts a join, and returns how many milliseconds it must wait. @param {number} channels how many share it */
  take(channels) {
    const now = Date.now();
    // The upper bound is for a clock that was set back, and keeps a latecomer from waiting much longer than a second.
    const start = Math.min(Math.max(this._paidUntil, now), now + (BURST + 20) * INTERVAL_MS);
    this._paidUntil = start + INTERVAL_MS * Math.ceil(channels / CHANNELS_PER_JOIN);
    return start + INTERVAL_MS - now - BURST * INTERVAL_MS;
  }
}

/** @internal */
export class Repetition {
  /** @type {"idle" | "resting" | "queued" | "waiting" | "draining" | "pinging" | "joining"} */
  _stage = "idle";
  /** Identifies the repeated join in the socket's queue. */
  _id = Symbol();
  /** Limits all of the waiting. */
  _patience = new Limit(() => this._join.handleProgress());
  /** Limits the resting, and then each attempt to drain. */
  _limit = new Limit(() => this._join.handleProgress());
  /** @type {Push[]} the awaited pushes that have outlasted the latest attempt to drain */
  _slow = [];
  /** Whether a heartbeat in this attempt to drain has failed to confirm the pushes without a reply. */
  _isUnconfirmed = false;
  /** Identifies the latest heartbeat, so that the reply to an earlier one is ignored. */
  _pings = 0;

  /**
   * @param {Pick<Join, "topic" | "size" | "hasLatecomers" | "attachment" | "repeat" | "handleProgress">} join
   * @param {Outbox} outbox
   * @param {Questions} questions
   * @param {JoinContext} context
   */
  constructor(join, outbox, questions, context) {
    this._join = join;
    this._outbox = outbox;
    this._questions = questions;
    this._context = context;
  }

  /** Whether new pushes must wait for the repeated join. */
  holdsPushes() {
    return this._stage === "draining" || this._stage === "pinging" || this._stage === "joining";
  }

  /** Whether the repeated join is sent, and has no reply yet. */
  isJoining() {
    return this._stage === "joining";
  }

  /** Takes the next step, if it is due. Called at each change while the topic is joined. @returns {void} */
  advance() {
    if (this._stage === "joining" || this._stage === "pinging") return;
    if (!this._join.hasLatecomers()) return this._release();
    if (this._stage === "idle") {
      this._stage = "resting";
      this._patience.start(MAX_WAITING_MS);
      this._limit.start(this._context.pace.take(this._join.size()));
    }
    if (this._stage === "resting" && this._limit.isOver) return this._enterQueue();
    if (this._stage === "resting" || this._stage === "queued") return;
    if (this._stage !== "draining") {
      this._stage = "waiting";
      const mustWait = this._questions.hasOpen() || this._slow.some((push) => !push.received);
      if (mustWait && !this._patience.isOver) return;
      this._questions.clear();
      this._stage = "draining";
      this._isUnconfirmed = false;
      this._limit.start(MAX_DRAINING_MS);
    }
    this._drain();
  }

  reset() {
    this._stage = "idle";
    this._slow = [];
    this._patience.cancel();
    this._limit.cancel();
    this._context.queue.remove(this._id);
  }

  _enterQueue() {
    const { queue } = this._context;
    this._stage = "queued";
    queue.add(this._id, false, () => {
      // The waiting that follows must not keep a place from other topics.
      queue.remove(this._id);
      this._stage = "waiting";
      this._join.handleProgress();
    });
  }

  _drain() {
    if (this._questions.hasOpen()) {
      this._release();
      return this.advance();
    }
    const unanswered = this._outbox.unanswered();
    const awaited = unanswered.filter((push) => push.isAwaited());
    if (!awaited.length) {
      const mayGetReply = unanswered.length > 0 && this._isUnconfirmed && !this._limit.isOver;
      if (!mayGetReply) this._ping(unanswered.length > 0);
    } else if (this._limit.isOver && !this._patience.isOver) {
      // The held pushes could time out before a slow reply comes.
      this._slow = awaited;
      this._stage = "waiting";
      this._outbox.flush();
    }
  }

  /** @param {boolean} hasUnanswered whether to ask if the server has handled the topic's pushes */
  _ping(hasUnanswered) {
    const ping = ++this._pings;
    this._stage = "pinging";
    const handleReply = (/** @type {any} */ response) => {
      if (this._stage !== "pinging" || ping !== this._pings) return;
      const unanswered = this._outbox.unanswered();
      const areHandled = unanswered.length === 0 || response?.idle === true;
      const isDrained = (areHandled || this._limit.isOver) && !unanswered.some((push) => push.isAwaited());
      if (response?.joins === "plain") {
        this._context.hasPlainJoins = true;
        this._join.attachment.schedule();
      }
      if (isDrained && !this._join.attachment.isScheduled && this._join.hasLatecomers() && !this._questions.hasOpen()) {
        this.reset();
        this._stage = "joining";
        return this._join.repeat(areHandled);
      }
      this._stage = "draining";
      this._isUnconfirmed = true;
      this._join.handleProgress();
    };
    const { heartbeat, hasPlainJoins } = this._context;
    heartbeat.ask({ ...(hasUnanswered && { topic: this._join.topic }), ...(!hasPlainJoins && { joins: true }) }, handleReply);
  }

  /** Sends the pushes that were held back. */
  _release() {
    const hasHeldPushes = this.holdsPushes();
    this.reset();
    if (hasHeldPushes) this._outbox.flush();
  }
}

/** A time limit that remembers whether it has passed. */
class Limit {
  isOver = false;
  _deadline = new Deadline();

  /** @param {() => void} handleEnd */
  constructor(handleEnd) {
    this._handleEnd = handleEnd;
  }

  /** @param {number} ms */
  start(ms) {
    this.isOver = ms <= 0;
    if (this.isOver) return;
    this._deadline.start(ms, () => {
      this.isOver = true;
      this._handleEnd();
    });
  }

  cancel() {
    this._deadline.cancel();
  }
}
