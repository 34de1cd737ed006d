// Tracks who is typing. There is no event for "stopped typing": a user has stopped when `typing` is not repeated.

/** How long a user counts as typing after a `typing` event. */
const LASTS_MS = 4000;
/**
 * The interval at which the `typing` event is repeated while the user types. It must be shorter than `LASTS_MS`.
 * Otherwise the other members would see the typing end and begin again.
 */
const AGAIN_MS = 2000;
/** The maximum number of shown names. If there are more, only their number is shown. */
const MAX_NAMES = 2;

const names = new Intl.ListFormat("en");

/** The users who are typing in one topic. */
export class Typing {
  /** @type {Map<number, {name: string, end: ReturnType<typeof setTimeout>}>} */
  #typing = new Map();
  #changed;

  /** @param {() => void} changed */
  constructor(changed) {
    this.#changed = changed;
  }

  /** Shows a user as typing for the next `LASTS_MS`. @param {{id: number, name: string}} character */
  begin({ id, name }) {
    clearTimeout(this.#typing.get(id)?.end);
    this.#typing.set(id, { name, end: setTimeout(() => this.end(id), LASTS_MS) });
    this.#changed();
  }

  /** Stops showing a user as typing: the user has sent a message, has left, or has paused. @param {number} id */
  end(id) {
    clearTimeout(this.#typing.get(id)?.end);
    if (this.#typing.delete(id)) this.#changed();
  }

  /** The strings and elements of a text such as "Ada and Bob are typing". Empty if nobody is typing. */
  get words() {
    const who = [...this.#typing.values()].map(({ name }) => name);
    if (who.length === 0) return [];
    if (who.length > MAX_NAMES) return [`${who.length} people are typing`];
    const isolated = (/** @type {string} */ textContent) => Object.assign(document.createElement("bdi"), { textContent });
    const parts = names.formatToParts(who).map(({ type, value }) => (type === "element" ? isolated(value) : value));
    return [...parts, ` ${who.length === 1 ? "is" : "are"} typing`];
  }
}

/** Decides when to send the `typing` event for this user. */
export class Typed {
  #sentAt = 0;

  /** Whether to send a `typing` event now. Returns `true` at most once in `AGAIN_MS`. */
  isNews() {
    const now = Date.now();
    if (now - this.#sentAt < AGAIN_MS) return false;
    this.#sentAt = now;
    return true;
  }

  /** Called when the user has sent a message, so that the next key press sends a `typing` event at once. */
  reset() {
    this.#sentAt = 0;
  }
}
