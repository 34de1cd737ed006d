// One call of the HTTP API: its requests share a deadline, and each is repeated until that deadline.

import { Failure } from "./failure.js";
import { pause } from "./pause.js";

const FIRST_PAUSE_MS = 100;
const MAX_PAUSE_MS = 1000;

/** The routes that remove clients. After a 503, they may still have reached some. */
const REMOVALS = ["revoke", "disconnect", "kick"];

export class Call {
  /** Whether any request of this call has changed something, or may have. */
  maybeDone = false;
  #server;
  #deadline;
  #repeats;
  #attemptMs;

  /**
   * @param {import("./server.js").Server} server
   * @param {{ timeoutMs: number, repeats: (failure: Failure) => boolean, attemptMs?: () => number }} rules
   *   `attemptMs` limits each attempt, except those of a removal, whose failure leaves a user with access
   */
  constructor(server, { timeoutMs, repeats, attemptMs = () => timeoutMs }) {
    this.#server = server;
    this.#deadline = performance.now() + timeoutMs;
    this.#repeats = repeats;
    this.#attemptMs = attemptMs;
  }

  /**
   * Returns the response, or throws the last `Failure`. If that one is to be repeated, the call has run out of time.
   * @param {import("./server.js").ApiRequest} request
   */
  async send(request) {
    const isWrite = request.body !== undefined;
    const isRemoval = REMOVALS.includes(request.route);
    const attemptMs = isRemoval ? Number.POSITIVE_INFINITY : this.#attemptMs();
    for (let longestMs = FIRST_PAUSE_MS; ; longestMs = Math.min(2 * longestMs, MAX_PAUSE_MS)) {
      try {
        const response = await this.#server.send(request, Math.min(attemptMs, this.#deadline - performance.now()));
        this.maybeDone ||= isWrite;
        return response;
      } catch (failure) {
        if (!(failure instanceof Failure)) throw failure;
        const isPartial = failure.status === 503 && isRemoval;
        this.maybeDone ||= isWrite && (failure.isUncertain || isPartial);
        if (!this.#repeats(failure)) throw failure;
        const pauseMs = (failure.retryAfterMs ?? 0) + longestMs * (1 - Math.random() / 2);
        if (performance.now() + pauseMs >= this.#deadline) throw failure;
        await pause(pauseMs);
      }
    }
  }
}
