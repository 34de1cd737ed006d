// What one component knows of its topic, and the rules for what it may get.

import { setTimeout as pause } from "node:timers/promises";

/** @typedef {import("./page.js").Page} Page */

export class View {
  /** The latest message from the topic. */
  heard = 0;
  /** The latest message from the topic or from a load. */
  known = 0;
  /** @type {"none" | "running" | "done"} the latest load; it also counts as running while it waits for a retry */
  load = "none";
  /** @type {{reason?: string, right?: string} | null} */
  error = null;
  /** @type {{id: string, metas: {phx_state?: unknown}[]}[] | undefined} the presence list, if the component shows it */
  users;
  /** A node writes a message again if the broker has died before confirming it. So one message may come before and after a gap. */
  #mayRepeat = false;
  #page;
  #feed;

  /** @param {Page} page @param {string} name @param {string} topic */
  constructor(page, name, topic) {
    this.#page = page;
    this.#feed = page.backend.feed(topic);
    this.name = name;
    this.topic = topic;
  }

  /** Loads from the backend, which may be slow or fail. @param {string} reason @param {AbortSignal} signal */
  async fetch(reason, signal) {
    this.#startLoad(reason);
    const { delayMs, isFailure } = this.#page.request();
    await pause(delayMs, undefined, { signal });
    if (isFailure) throw Object.assign(new Error("the backend is down"), { status: 503 });
    this.load = "done";
  }

  /** Empties the list, as the manual's inbox does. The server sends the last messages next. @param {string} reason */
  clear(reason) {
    this.#startLoad(reason);
    this.heard = 0;
    this.load = "done";
  }

  /** @param {{n: number}} note */
  handleNote({ n }) {
    this.#page.counts.messages += 1;
    this.#page.trace(this.topic, `${this.name} gets ${n}`);
    if (this.load === "none") this.#fail(`gets ${n} before its first load`);
    if (n < this.heard || (n === this.heard && !this.#mayRepeat)) this.#fail(`gets ${n} after ${this.heard}`);
    for (let missed = this.known + 1; missed < n; missed++) {
      if (!this.#feed.doubtful.has(missed)) this.#fail(`gets ${n}, but has missed ${missed} and wasn't told to load`);
    }
    this.#mayRepeat = false;
    this.heard = n;
    this.known = Math.max(this.known, n);
  }

  /** Says what the component still lacks, if anything. */
  lack() {
    if (this.error) return `has the error ${this.error.reason}`;
    if (this.users) return undefined;
    if (this.load !== "done") return `has the load "${this.load}"`;
    return this.known < this.#feed.promised ? `has ${this.known} of ${this.#feed.promised} messages` : undefined;
  }

  /** @param {string} reason */
  #startLoad(reason) {
    this.#page.counts.loads += 1;
    this.#page.trace(this.topic, `${this.name} loads (${reason})`);
    if (reason === "gap") this.#mayRepeat = true;
    this.load = "running";
    this.known = this.#feed.stored;
  }

  /** @param {string} fault */
  #fail(fault) {
    this.#page.fail(this.topic, `${this.name} ${fault}`);
  }
}
