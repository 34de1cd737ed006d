// One `onLoad` callback of a channel, with its running call and its retries.

import { throwLater } from "./callbacks.js";
import { Loader } from "./loader.js";

/** @import { Channel, LoadReason } from "./channel.js" */

/** @internal */
export class Load {
  /** @type {LoadReason} that of the latest call, which a retry repeats */
  _reason = "join";
  /** @type {"ready" | "postponed" | "stopped"} */
  _stage = "ready";

  /** @param {Channel} channel @param {(reason: LoadReason, signal: AbortSignal) => unknown} callback */
  constructor(channel, callback) {
    this._callback = callback;
    this._loader = new Loader(`the onLoad callback of "${channel.topic}"`, () => {
      // A disconnect may be a logout, after which the page must send no requests.
      if (channel.member.join.isSocketStopped()) this._stage = "postponed";
      else this.start(this._reason);
    });
  }

  /** @param {LoadReason} reason */
  start(reason) {
    if (this._stage === "stopped") return;
    this._stage = "ready";
    this._reason = reason;
    this._loader.run((signal) => {
      try {
        return this._callback(reason, signal);
      } catch (error) {
        // As in any other callback, this is a bug in the page, and no failed request.
        return throwLater(error);
      }
    });
  }

  /** Called after each accepted join. */
  resume() {
    if (this._stage === "postponed") this.start(this._reason);
  }

  stop() {
    this._stage = "stopped";
    this._loader.cancel();
  }
}
