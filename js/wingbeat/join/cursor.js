// One channel's position in the history of its topic. This file does no IO.
//
// A join carries one request to the history, but the channels that share it may need different messages. So the server
// answers the most urgent request, and each cursor picks the messages of the replay that its channel lacks. A cursor
// for which the replay starts too late is "behind", and the next join is for it.

/** @import { History } from "../channel.js" */

/**
 * The meaning of an accepted join for a channel.
 * - `first`: its first one.
 * - `rejoin`: one after an interruption.
 * - `repeated`: one for another channel. Messages may have been lost between the two joins.
 * - `handover`: the same, but the server has confirmed that none was lost.
 * @typedef {"first" | "rejoin" | "repeated" | "handover"} JoinKind
 */

/** @typedef {{state?: string, missed?: number, at: string, self?: string, kept?: false}} HistoryEvent */

/** The server's `at` for a topic without a history. */
const NONE = "none";

/** @internal */
export class Cursor {
  /**
   * Whether the position may belong to a log that is lost. A server accepts a position that is ahead of its own, and sends
   * the gap only if it hasn't caught up a moment later. If the join ends before that, only the client can remember the doubt.
   */
  isUnconfirmed = false;
  /** @type {History | boolean | undefined} the channel's `history` option */
  _option;
  /** @type {string | undefined} */
  _at;
  /** @type {string | undefined} */
  _self;
  /** @type {{isOwnPosition: boolean, isOwn: boolean, endsGap: boolean, kind?: JoinKind} | undefined} the join whose answer is due */
  _request;
  /**
   * @type {{left: number, keeps: number, after?: string | undefined} | undefined} the running replay. Of the `left`
   *   messages, the channel gets the last `keeps`, and only those `after` this position.
   */
  _replay;
  /**
   * @type {"replay" | "gap" | undefined} why the channel gets nothing before a further join: a replay has started too late
   *   for it, or it has had a gap, after which only a join brings its `last` messages
   */
  _behind;

  /** The value of `channel.history`: the option, with the position once there is one. */
  get history() {
    if (this._option === false || !this._at) return this._option;
    return this._ownRequest();
  }

  set history(option) {
    this._option = option;
    this._at = Object(option).at;
    this._self = Object(option).self;
  }

  isOptedOut() {
    return this._option === false;
  }

  /** The position in the history, if the topic has one. */
  position() {
    return this._at === NONE ? undefined : this._at;
  }

  isBehind() {
    return this._behind !== undefined;
  }

  /** Whether the channel wants earlier messages at its first join. */
  wantsBacklog() {
    return Boolean(this.position()) || this._last() > 0;
  }

  isReplaying() {
    return this._replay !== undefined;
  }

  /** Whether the channel lacks only a part of the running replay. */
  isFiltering() {
    const replay = this._replay;
    return this.isBehind() || (replay !== undefined && (replay.keeps < replay.left || replay.after !== undefined));
  }

  /** The `phx_history` of a join for this channel alone. @returns {History | undefined} */
  request() {
    // After a gap, the position may belong to a log that is lost. A server takes a later one for a sign that it lags.
    if (this._behind === "gap") return { last: this._last() };
    return this._option || this._at ? this._ownRequest() : undefined;
  }

  /** Whether a first join with this request brings all that the channel wants. @param {History | undefined} request */
  isServedBy(request) {
    if (this.position()) return request?.at === this._at;
    if (this._last() > 0) return !isPosition(request?.at) && (request?.last ?? 0) >= this._last();
    return !this._option || request !== undefined;
  }

  /** Called when a join is sent. @param {History | undefined} request its `phx_history` */
  handleRequest(request) {
    const isOwnPosition = request?.at === this._at;
    const endsGap = this._behind === "gap" && !isPosition(request?.at) && (request?.last ?? 0) >= this._last();
    this._request = { isOwnPosition, isOwn: isOwnPosition && (request?.last ?? 0) === this._last(), endsGap };
  }

  /** Called when the server has accepted the join. @param {JoinKind} kind */
  handleJoined(kind) {
    if (this._request) this._request.kind = kind;
  }

  handleInterruption() {
    this._replay = undefined;
    // The next join starts from the position, so it replays what the channel lacks. But a gap is still owed.
    if (this._behind === "replay") this._behind = undefined;
    if (this.isOptedOut()) this._at = undefined;
  }

  /**
   * Called for a `phx_history` event with a `state`: the answer to the join's request, or a later gap.
   * @param {HistoryEvent} answer
   * @returns {HistoryEvent | undefined} the event that the channel would have got alone
   */
  handleState(answer) {
    const request = this._request;
    if (!request?.kind) {
      // This is a later gap. If a repeated join is on its way, that join has an outdated position.
      if (request) request.isOwnPosition = false;
      return answer.state === "gap" ? this._handleGap(answer) : this._startAt(answer, answer.state, Infinity);
    }
    this._request = undefined;
    if (this._behind === "gap") return request.endsGap ? this._startAt(answer, "gap", this._last()) : undefined;
    if (request.kind === "repeated" || request.kind === "handover") {
      return this._continue(answer, request.kind === "handover", request.isOwnPosition);
    }
    // The server calls a client without a position new, but after an interruption it may have missed messages.
    const hasMissed = this._at !== undefined || (request.kind === "rejoin" && answer.kept !== false);
    if (answer.state === "recovered" && request.isOwnPosition) return this._startAt(answer, "recovered", Infinity);
    if (answer.state === "recovered" && this.position()) return this._resume(answer, false) ?? answer;
    return this._startAt(answer, hasMissed ? "gap" : "new", request.isOwn ? Infinity : this._last());
  }

  /**
   * Called for each message with a position. Returns whether the channel gets the message.
   * @param {string} position
   * @param {boolean} isJoined
   */
  advance(position, isJoined) {
    // A message before the reply to a join was meant for an earlier join. The server repeats it if this one needs it.
    if (!isJoined || this.isBehind()) return false;
    this.isUnconfirmed = false;
    if (!this._at && !this._option) return true;
    const replay = this._replay;
    if (!replay) {
      this._at = position;
      return true;
    }
    replay.left -= 1;
    if (replay.left === 0) this._replay = undefined;
    if (replay.after && !isAfter(position, replay.after)) return false;
    this._at = position;
    return replay.left < replay.keeps;
  }

  /** Takes the position from the reply to a heartbeat, which applies to all topics with a history. @param {string} at */
  handleHeartbeat(at) {
    if (!this.position() || this._request || this.isBehind()) return;
    this._at = at;
    this._replay = undefined;
    this.isUnconfirmed = false;
  }

  /**
   * Handles the answer to a join that was repeated for another channel.
   * @param {HistoryEvent} answer
   * @param {boolean} isHandover
   * @param {boolean} isOwnPosition whether the request had this cursor's position
   */
  _continue(answer, isHandover, isOwnPosition) {
    const position = this.position();
    if (!position) {
      this._startAt(answer, answer.state, 0);
      return undefined;
    }
    const hasAll = isHandover && !this.isBehind() && !this._replay;
    if (!hasAll && isOwnPosition && answer.state === "gap") return this._startAt(answer, "gap", this._last());
    if (hasAll || !isAfter(answer.at, position)) return this._resume(answer, hasAll);
    this._behind = "replay";
    return undefined;
  }

  /**
   * Keeps the position, and takes the replayed messages after it. Returns a gap instead if the position is unconfirmed,
   * and the server has checked only another one.
   * @param {HistoryEvent} answer
   * @param {boolean} hasAll whether the server has confirmed that the channel lacks nothing
   */
  _resume(answer, hasAll) {
    if (this.isUnconfirmed && !hasAll && answer.at !== this._at) return this._handleGap(answer);
    const { self, missed = 0 } = answer;
    this.isUnconfirmed = !hasAll && mayBeAhead(answer);
    this._self = self ?? this._self;
    this._behind = undefined;
    this._replay = missed > 0 ? { left: missed, keeps: missed, after: this._at } : undefined;
    return undefined;
  }

  /** Handles a gap that doesn't come with the channel's last messages. @param {HistoryEvent} answer @returns {HistoryEvent} */
  _handleGap(answer) {
    if (this._last() === 0 || !this.position()) return this._startAt(answer, "gap", 0);
    // The channel loads when a further join has brought its last messages.
    this._behind = "gap";
    return { ...answer, state: "gap" };
  }

  /**
   * Moves to the start of the replay, and returns the event for the channel.
   * @param {HistoryEvent} answer
   * @param {string | undefined} state
   * @param {number} keeps how many of the last replayed messages the channel gets
   */
  _startAt(answer, state, keeps) {
    const { at, self, missed = 0 } = answer;
    // Only a channel with an explicit option sends `none` back, and is then told of a gap at each rejoin.
    this._at = at === NONE && !this._option ? undefined : at;
    this.isUnconfirmed = mayBeAhead(answer);
    this._self = self ?? this._self;
    this._behind = undefined;
    this._replay = missed > 0 ? { left: missed, keeps } : undefined;
    return missed > keeps ? { ...answer, state, missed: keeps } : { ...answer, state };
  }

  /** @returns {History} */
  _ownRequest() {
    const option = typeof this._option === "object" ? this._option : undefined;
    return this._at ? { ...option, at: this._at, self: this._self } : { ...option };
  }

  /** @returns {number} */
  _last() {
    return Object(this._option).last ?? 0;
  }
}

/**
 * The request that covers the most of these cursors: the earliest position, and the most `last` messages.
 * @param {Cursor[]} cursors
 * @returns {History | undefined}
 * @internal
 */
export function widestRequest(cursors) {
  /** @type {History | undefined} */
  let widest;
  let last = 0;
  for (const cursor of cursors) {
    const request = cursor.request();
    if (!request) continue;
    last = Math.max(last, request.last ?? 0);
    const isEarlier = isPosition(request.at) && (!isPosition(widest?.at) || isAfter(widest.at, request.at));
    if (!widest || isEarlier) widest = request;
  }
  return last > 0 ? { ...widest, last } : widest;
}

/** Whether a server would also give this answer for a position that it hasn't reached. @param {HistoryEvent} answer */
function mayBeAhead({ state, missed }) {
  return state === "recovered" && !missed;
}

/** @param {string | undefined} at @returns {at is string} */
function isPosition(at) {
  return at !== undefined && at !== NONE;
}

/** Compares two positions of one log, which have the form `@MARK.OFFSET.INDEX`. @param {string} a @param {string} b */
function isAfter(a, b) {
  const [, offsetOfA, indexOfA] = a.split(".");
  const [, offsetOfB, indexOfB] = b.split(".");
  if (offsetOfA === offsetOfB) return Number(indexOfA) > Number(indexOfB);
  return Number(offsetOfA) > Number(offsetOfB);
}
