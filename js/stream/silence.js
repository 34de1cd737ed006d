// Notices that a worker has stopped sending pieces.

/** @import { Socket } from "../wingbeat.js" */

/** Six times the interval of a worker's empty pieces. After this time, the server also counts an answer as lost. */
export const SILENCE_MS = 60_000;
/** The longest delay of `setTimeout`. A timer with a longer one fires at once. */
export const MAX_DELAY_MS = 2 ** 31 - 1;

export class SilenceTimer {
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  #socket;
  #limitMs;
  #onSilence;

  /** @param {Socket} socket @param {number} limitMs @param {() => void} onSilence */
  constructor(socket, limitMs, onSilence) {
    this.#socket = socket;
    this.#limitMs = limitMs;
    this.#onSilence = onSilence;
  }

  /** @param {number} [atMostMs] shortens the limit this time */
  restart(atMostMs = MAX_DELAY_MS) {
    this.stop();
    // The connection may have died unnoticed, or the page was frozen. Only a reply shows that the worker is silent.
    const confirm = () => {
      if (this.#timer === timer) this.#onSilence();
    };
    const timer = setTimeout(() => this.#socket.ping(confirm), Math.min(this.#limitMs, atMostMs));
    this.#timer = timer;
  }

  stop() {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }
}
