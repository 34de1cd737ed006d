// Loads the rows of the list of frames from the server. The page requests more rows only after it has added the last
// ones to the list, so a busy server cannot flood it.

/** @typedef {import("./protocol.js").Row} Row */

/** The maximum number of rows per request. The page can add that many within one animation frame. */
const MAX_ROWS = 2000;

export class Feed {
  /** Counts the applied filters. A loop that loads rows for an older filter stops when this number changes. */
  #watched = 0;
  /** @type {(() => void) | null} lets `#pull` load rows again after a pause */
  #resume = null;
  #isPaused = false;
  /** Settles when the server has answered all `watch` requests. @type {Promise<unknown>} */
  #settled = Promise.resolve();
  #ask;
  #handlers;

  /**
   * @param {(event: string, payload: object) => Promise<any>} ask
   * @param {object} handlers
   * @param {() => void} handlers.begun a new filter applies; the rows after this belong to it
   * @param {(rows: Row[], missed: number) => void} handlers.came `missed` is the total since `begun`
   */
  constructor(ask, handlers) {
    this.#ask = ask;
    this.#handlers = handlers;
  }

  get isPaused() {
    return this.#isPaused;
  }

  set isPaused(isPaused) {
    this.#isPaused = isPaused;
    if (isPaused) return;
    this.#resume?.();
    this.#resume = null;
  }

  /**
   * Applies a new filter and loads all stored rows that match it. Throws if the server rejects the filter. The old
   * filter then stays in use.
   * @param {string} query
   * @param {number | null} connection limits the rows to this connection
   */
  async watch(query, connection) {
    const answer = this.#ask("watch", connection === null ? { query } : { query, connection });
    this.#settled = Promise.all([this.#settled, answer.catch(() => {})]);
    await answer;
    this.#watched += 1;
    this.#handlers.begun();
    // Ignore the error with which `#pull` ends when the connection is lost. The page calls `watch` again after it has
    // reconnected.
    this.#pull(this.#watched).catch(() => {});
  }

  /** @param {number} watched */
  async #pull(watched) {
    while (watched === this.#watched) {
      if (this.#isPaused) await new Promise((resume) => (this.#resume = () => resume(undefined)));
      // Wait until the server has answered all `watch` requests. Otherwise it could answer `next` with the first rows
      // of a new filter, and the page would treat them as rows of the old filter.
      for (let settled; settled !== this.#settled;) await (settled = this.#settled);
      if (watched !== this.#watched) return;
      const { rows, missed } = await this.#ask("next", { max: MAX_ROWS });
      if (watched === this.#watched) this.#handlers.came(rows, missed);
    }
  }
}
