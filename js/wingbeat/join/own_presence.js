// Keeps the server informed of this client's presence state in one topic. Only the newest state matters, so changes are
// combined: one push is on its way at a time, and the pushes stay below the server's rate limit.

import { stringify } from "../json.js";

/** @import { Answer } from "../push.js" */
/** @import { Join } from "./join.js" */

/** The server allows 10 changes per second, and bursts of 20. */
const INTERVAL_MS = 125;
const BURST = 10;

const NO_STATE = "null";

/** @internal */
export class OwnPresence {
  /** @type {Map<symbol, string>} the state of each channel as JSON, the most recently set one last */
  _states = new Map();
  /** @type {string | undefined} the last of `_states`, if it is known */
  _latest;
  /** @type {string | undefined} the state that the server has answered in this join; undefined if it is unknown */
  _answered = NO_STATE;
  /** @type {"idle" | "scheduled" | "sent"} */
  _stage = "idle";
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  _timer;
  /** When the pushes so far would have been sent at one per interval, by `Date.now`. */
  _paidUntil = 0;
  /** Whether the server has accepted a state, and so knows this extension of the protocol. */
  _isSupported = false;
  /** Counts the events that may have changed the server's state, after which the answer to an earlier push proves nothing. */
  _doubts = 0;

  /** @param {Pick<Join, "topic" | "canPush" | "holdsPushes" | "sendOwn">} join */
  constructor(join) {
    this._join = join;
  }

  /** @param {symbol} id of the channel @param {unknown} state undefined withdraws the channel's state */
  set(id, state) {
    const json = stringify(state);
    if (!this._states.delete(id) && json === undefined) return;
    if (json !== undefined) this._states.set(id, json);
    this._latest = json;
    this.sync();
  }

  /** Moves the states to another join. @param {OwnPresence} other */
  moveTo(other) {
    for (const [id, json] of this._states) other.set(id, JSON.parse(json));
  }

  /** The fields for the payload of a join, with which other users see no moment without the state. */
  takeJoinFields() {
    const json = this._wanted();
    if (!this._isSupported || json === NO_STATE) return undefined;
    // The server may get this state even if the page clears it before the reply.
    this._handleDoubt();
    return { phx_presence: { state: JSON.parse(json) } };
  }

  /** Called after a join or a token renewal. Either may have dropped the state, or have brought the permission to set it. */
  handleAccepted() {
    if (this._answered !== NO_STATE) this._handleDoubt();
    this.sync();
  }

  /** Called when the server's channel has crashed. A server that does not know the event would crash at each retry. */
  handleCrash() {
    if (this._stage !== "sent" || this._isSupported) return;
    this.clear();
    this._warn({ reason: "the server's channel has crashed" });
  }

  clear() {
    this._states.clear();
    this._latest = undefined;
    this._answered = NO_STATE;
    clearTimeout(this._timer);
    if (this._stage === "scheduled") this._stage = "idle";
  }

  /** Sends the newest state soon, if the server lacks it. */
  sync() {
    if (this._stage !== "idle" || !this._isDue()) return;
    // A clock that was set back must not delay the state for longer than an interval.
    this._sendAfter(Math.min(this._paidUntil - Date.now() - BURST * INTERVAL_MS, INTERVAL_MS));
  }

  _handleDoubt() {
    this._answered = undefined;
    this._doubts += 1;
  }

  _wanted() {
    this._latest ??= [...this._states.values()].at(-1) ?? NO_STATE;
    return this._latest;
  }

  _isDue() {
    return this._join.canPush() && !this._join.holdsPushes() && this._wanted() !== this._answered;
  }

  /** @param {number} ms */
  _sendAfter(ms) {
    this._stage = "scheduled";
    if (ms > 0) this._timer = setTimeout(() => this._send(), ms);
    else Promise.resolve().then(() => this._send());
  }

  _send() {
    if (this._stage !== "scheduled") return;
    this._stage = "idle";
    if (!this._isDue()) return;
    const json = this._wanted();
    const doubts = this._doubts;
    this._stage = "sent";
    this._answered = undefined;
    this._paidUntil = Math.max(this._paidUntil, Date.now()) + INTERVAL_MS;
    this._join.sendOwn("phx_presence", { state: JSON.parse(json) }, (answer) => this._handleAnswer(json, doubts, answer));
  }

  /** @param {string} json the state that was sent @param {number} doubts their count at that time @param {Answer} answer */
  _handleAnswer(json, doubts, { status, response }) {
    this._stage = "idle";
    if (status === "error" && response?.retry_after_ms >= 0) return this._sendAfter(Math.max(response.retry_after_ms, INTERVAL_MS));
    // The push has crossed the end of the server's channel. The next join sends the state again.
    if (status === "error" && response?.reason === "unmatched topic" && !this._join.canPush()) return;
    if (status === "ok") this._isSupported = true;
    if (status === "error") this._warn(response);
    // A server that doesn't know the event would also ignore its repetition. After a lost join, the next one repeats it.
    const mayBeLost = status === "timeout" && (this._isSupported || response?.reason === "no_reply");
    if (!mayBeLost && doubts === this._doubts) this._answered = json;
    this.sync();
  }

  /** @param {unknown} response */
  _warn(response) {
    console.warn("wingbeat:", `the server has rejected the presence state in "${this._join.topic}"`, response);
  }
}
