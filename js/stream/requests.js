// The requests of a socket's `resumableFetch` that have no response yet. Watchers hold their reports during these,
// because only the response names the topic, and the page may be about to read from it.

/** @import { Socket } from "../wingbeat.js" */

/** @type {WeakMap<Socket, Requests>} */
const bySocket = new WeakMap();

export class Requests {
  /** @type {Set<{handleAsk: () => void, handleFailedResume: () => void, update: () => void}>} */
  watchers = new Set();
  #count = 0;

  /** @param {Socket} socket */
  static of(socket) {
    if (typeof socket?.channel !== "function") throw new TypeError(`expected a Socket, got ${typeof socket}`);
    const requests = bySocket.get(socket) ?? new Requests();
    bySocket.set(socket, requests);
    return requests;
  }

  get isPending() {
    return this.#count > 0;
  }

  /** @param {boolean} isResume */
  begin(isResume) {
    this.#count += 1;
    if (!isResume) for (const watcher of this.watchers) watcher.handleAsk();
  }

  /** @param {boolean} isFailedResume */
  end(isFailedResume) {
    if (isFailedResume) for (const watcher of this.watchers) watcher.handleFailedResume();
    this.#count -= 1;
    for (const watcher of this.watchers) watcher.update();
  }
}
