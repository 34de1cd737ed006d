// Detects whether the user is away.

/** After this time without input, the user counts as away. A hidden page gets no input. */
const AWAY_AFTER_MS = 60_000;
const SIGNS = ["keydown", "pointerdown", "pointermove", "wheel", "input"];

export class Idle {
  away = false;
  #changed;
  #last = Date.now();
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;

  /** @param {(away: boolean) => void} changed */
  constructor(changed) {
    this.#changed = changed;
    for (const sign of SIGNS) addEventListener(sign, () => this.#handleSign(), { capture: true, passive: true });
    document.addEventListener("visibilitychange", () => {
      if (!document.hidden) this.#handleSign();
    });
    this.#wait();
  }

  /** Handles activity of the user. Pointers move often, so this stores the time and does not restart the timer. */
  #handleSign() {
    this.#last = Date.now();
    if (!this.away) return;
    this.#become(false);
    this.#wait();
  }

  #wait() {
    const left = this.#last + AWAY_AFTER_MS - Date.now();
    this.#timer = setTimeout(() => (Date.now() - this.#last < AWAY_AFTER_MS ? this.#wait() : this.#become(true)), left);
  }

  /** @param {boolean} away */
  #become(away) {
    clearTimeout(this.#timer);
    this.away = away;
    this.#changed(away);
  }
}
