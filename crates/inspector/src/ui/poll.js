// Repeats a request while the page is visible. The next one waits for the reply, so a slow server is not flooded.

export class Poll {
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #next;
  #isWanted = false;
  #isAsking = false;
  #task;
  #everyMs;

  /**
   * @param {() => Promise<void>} task
   * @param {number} [everyMs] the delay between a reply and the next request
   */
  constructor(task, everyMs = 1000) {
    this.#task = task;
    this.#everyMs = everyMs;
    document.addEventListener("visibilitychange", () => this.now());
  }

  /**
   * Starts polling with an immediate request, even if an earlier one is pending: after a reconnect, the earlier request
   * may never get a reply.
   */
  start() {
    this.#isWanted = true;
    this.#isAsking = false;
    this.now();
  }

  stop() {
    this.#isWanted = false;
    clearTimeout(this.#next);
  }

  /** Sends the next request now. */
  async now() {
    clearTimeout(this.#next);
    if (!this.#isWanted || this.#isAsking || document.hidden) return;
    this.#isAsking = true;
    // Ignores errors, because the request is repeated. The page shows a lost connection elsewhere.
    await this.#task().catch(() => {});
    this.#isAsking = false;
    clearTimeout(this.#next);
    if (this.#isWanted) this.#next = setTimeout(() => this.now(), this.#everyMs);
  }
}
