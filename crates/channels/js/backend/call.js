// One call of the HTTP API: its requests share a deadline, and each is repeated until that deadline.

import { Failure } from "./failure.js";
import { pause } from "./pause.js";

const FIRST_PAUSE_MS = 100;
const MAX_PAUSE_MS = 1000;

/** After a 503, these routes may have removed some of the clients. */
const REMOVALS = ["revoke", "disconnect", "kick"];

export class Call {
  /** Whether any request of this call has changed something, or may have. */
  maybeDone = false;
  #server;
  #deadline;
  #repeats;

  /**
   * @param {import("./server.js").Server} server
   * @param {{ timeoutMs: number, repeats: (failure: Failure) => boolean }} rules
   */
  constructor(server, { timeoutMs, repeats }) {
    this.#server = server;
    this.#deadline = performance.now() + timeoutMs;
    this.#repeats = repeats;
  }

  /**
   * Returns the response, or throws the last `Failure`. If that one is to be repeated, the call has run out of time.
   * @param {import("./server.js").ApiRequest} request
   */
  async send(request) {
    const isWrite = request.body !== undefined;
    for (let longestMs = FIRST_PAUSE_MS; ; longestMs = Math.min(2 * longestMs, MAX_PAUSE_MS)) {
      try {
        const response = await this.#server.send(request, this.#deadline - performance.now());
        this.maybeDone ||= isWrite;
        return response;
      } catch (failure) {
        if (!(failure instanceof Failure)) throw failure;
        const isPartial = failure.status === 503 && REMOVALS.includes(request.route);
        this.maybeDone ||= isWrite && (failure.isUncertain || isPartial);
        if (!this.#repeats(failure)) throw failure;
        const pauseMs = (failure.retryAfterMs ?? 0) + longestMs * (1 - Math.random() / 2);
        if (performance.now() + pauseMs >= this.#deadline) throw failure;
        await pause(pauseMs);
      }
    }
  }
}
