// Warns if the requests of long polling seem to reach other nodes than the one with their session.

/**
 * How many sessions must vanish without a successful poll between them. A deploy ends sessions, too, but each of them
 * has answered polls before.
 */
const LOSSES = 4;

/** @internal */
export class Stickiness {
  _losses = 0;
  _hasWarned = false;

  /** @param {boolean} isFound whether a request has found its session */
  handleSession(isFound) {
    this._losses = isFound ? 0 : this._losses + 1;
    if (this._losses < LOSSES || this._hasWarned) return;
    this._hasWarned = true;
    console.warn(
      "wingbeat: long-poll sessions keep vanishing, so the load balancer is probably not sticky; " +
        "a sticky cookie needs a browser, and withCredentials from another origin",
    );
  }
}
