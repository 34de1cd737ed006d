// A topic's presence list, from which a `Presence` starts if it is created after the join. The server normally sends the
// whole list only once per join.

import { copyOf } from "../json.js";
import { applyDiff, MAX_EARLY, table } from "../presence.js";

/** @import { Diff, Presences } from "../presence.js" */

/** @internal */
export class KeptList {
  /** @type {string | null} the join to which the other fields belong */
  _joinRef = null;
  /** @type {Presences | undefined} */
  _state;
  /** @type {Diff[]} diffs that came before the state */
  _early = [];

  /** @param {"presence_state" | "presence_diff"} event @param {any} payload @param {string | null} joinRef */
  handleEvent(event, payload, joinRef) {
    if (joinRef !== this._joinRef) {
      this._joinRef = joinRef;
      this._state = undefined;
      this._early = [];
    }
    // The application gets the payload, and may change it.
    if (event === "presence_state") this._state = table(copyOf(payload));
    else this._early.push(copyOf(payload));
    if (this._early.length > MAX_EARLY) this._early.shift();
    if (!this._state) return;
    try {
      for (const diff of this._early.splice(0)) applyDiff(this._state, diff);
    } catch {
      // The application uses these event names for something else.
      this._state = undefined;
    }
  }

  /** Whether the channels still show the users of an earlier join than this one. @param {string | null} joinRef */
  isOutdated(joinRef) {
    return joinRef !== this._joinRef && Object.keys(this._state ?? {}).length > 0;
  }

  /** A copy of what this join has brought so far. @param {string | null} joinRef */
  copy(joinRef) {
    if (joinRef !== this._joinRef) return undefined;
    return { state: /** @type {Presences | undefined} */ (copyOf(this._state)), early: this._early.map(copyOf) };
  }
}
