// Reads the states of many answers together, so that their workers learn when to quit. A state that cannot be read
// changes nothing: a late Stop costs less than an answer that fails for no reason.

import { backgroundDelayMs } from "./failure.js";
import { parseStates } from "./lifecycle.js";
import { pause } from "./pause.js";
import * as requests from "./requests.js";

const POLL_MS = 250;
const PAUSE_AFTER_FAILURE_MS = 1000;

/** Reads gather after a request, for longer the more answers run. A busy process then needs no request for each. */
const GAP_MS_PER_ANSWER = 0.2;
const MAX_GAP_MS = 20;

/** JSON takes up to six bytes for a character, and a request may have 512 KiB. */
const MAX_REQUEST_CHARACTERS = 80_000;

/** @typedef {import("./lifecycle.js").State} State */
/** @typedef {{ topic: string, handleState(state: State | null): void }} Watcher */
/** @typedef {{ topic: string, resolve(state: State | null | undefined): void }} Read */

/**
 * @typedef {object} Poller
 * @property {(topic: string) => Promise<State | null | undefined>} read reads a state before the next poll, and
 *   returns `undefined` if that fails
 * @property {(watcher: Watcher) => void} watch
 * @property {(watcher: Watcher) => void} unwatch
 */

/** Has a timer only while there are watchers. @implements {Poller} */
export class HttpPoller {
  #sender;
  /** @type {Set<Watcher>} */
  #watchers = new Set();
  /** @type {Read[]} */
  #reads = [];
  #isReading = false;
  #readAt = Number.NEGATIVE_INFINITY;
  #isPolling = false;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;

  /** @param {import("./sender.js").Sender} sender */
  constructor(sender) {
    this.#sender = sender;
  }

  /** @param {string} topic @returns {Promise<State | null | undefined>} */
  read(topic) {
    return new Promise((resolve) => {
      this.#reads.push({ topic, resolve });
      if (!this.#isReading) this.#serveReads();
    });
  }

  /** @param {Watcher} watcher */
  watch(watcher) {
    this.#watchers.add(watcher);
    if (this.#watchers.size === 1 && !this.#isPolling) this.#timer = setTimeout(() => this.#poll(), POLL_MS);
  }

  /** @param {Watcher} watcher */
  unwatch(watcher) {
    this.#watchers.delete(watcher);
    if (this.#watchers.size === 0) clearTimeout(this.#timer);
  }

  async #serveReads() {
    this.#isReading = true;
    while (this.#reads.length > 0) {
      const gapMs = Math.min(this.#watchers.size * GAP_MS_PER_ANSWER, MAX_GAP_MS);
      // Even without a gap, answers that start together share a request.
      await pause(this.#readAt + gapMs - performance.now());
      const reads = this.#reads.splice(0);
      const { states } = await this.#fetch(reads);
      this.#readAt = performance.now();
      for (const { topic, resolve } of reads) resolve(states.get(topic));
    }
    this.#isReading = false;
  }

  async #poll() {
    this.#isPolling = true;
    const beganAt = performance.now();
    const watchers = [...this.#watchers];
    const { states, pauseMs } = await this.#fetch(watchers);
    for (const watcher of watchers) {
      const state = states.get(watcher.topic);
      if (state !== undefined && this.#watchers.has(watcher)) watcher.handleState(state);
    }
    this.#isPolling = false;
    if (this.#watchers.size === 0) return;
    this.#timer = setTimeout(() => this.#poll(), Math.max(pauseMs, beganAt + POLL_MS - performance.now()));
  }

  /**
   * Returns the states that could be read, and the least pause before the next poll.
   * @param {{ topic: string }[]} askers
   */
  async #fetch(askers) {
    /** @type {Map<string, State | null>} */
    const states = new Map();
    try {
      for (const topics of split(new Set(askers.map(({ topic }) => topic)))) {
        const parsed = parseStates(await this.#sender.poll(requests.answerStates(topics)), topics.length);
        for (const [index, topic] of topics.entries()) states.set(topic, parsed[index] ?? null);
      }
      return { states, pauseMs: 0 };
    } catch (error) {
      return { states, pauseMs: PAUSE_AFTER_FAILURE_MS + backgroundDelayMs(error) };
    }
  }
}

/** Yields the topics of each request. @param {Set<string>} topics */
function* split(topics) {
  let request = [];
  let characters = 0;
  for (const topic of topics) {
    if (request.length === requests.MAX_ITEMS || characters + topic.length > MAX_REQUEST_CHARACTERS) {
      yield request;
      request = [];
      characters = 0;
    }
    request.push(topic);
    characters += topic.length;
  }
  yield request;
}
