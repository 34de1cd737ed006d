// The histories of the fake server. As on the real server, one counter gives the positions of all topics.

/** The default of the real server. */
const MAX_MESSAGES = 100;

/** Clients compare positions, so these have the real server's form. @param {number} number */
const positionOf = (number) => `@fa4e.${number}.0`;

/** Returns NaN for a position of another server. @param {string} position */
const numberOf = (position) => Number(/^@fa4e\.(\d+)\.0$/.exec(position)?.[1]);

export class History {
  /** @type {{number: number, frame: string}[]} */
  #messages = [];
  /** A client with an earlier position has a gap. */
  #lostUpTo = 0;
  #counter;

  /** @param {{latest: number}} counter */
  constructor(counter) {
    this.#counter = counter;
  }

  /** The position of a client that has got all messages. */
  latest() {
    return positionOf(this.#counter.latest);
  }

  /** Stores a message, and returns its frame. @param {(position: string) => string} frameAt */
  append(frameAt) {
    const number = ++this.#counter.latest;
    const frame = frameAt(positionOf(number));
    this.#messages.push({ number, frame });
    for (const dropped of this.#messages.splice(0, this.#messages.length - MAX_MESSAGES)) this.#lostUpTo = dropped.number;
    return frame;
  }

  /** Returns the position after the loss. */
  lose() {
    this.#messages = [];
    this.#lostUpTo = ++this.#counter.latest;
    return this.latest();
  }

  /**
   * Returns the frames that a joining client gets, and the position before them.
   * @param {string | undefined} at the client's position
   * @param {number} last how many messages the client wants if it can't continue from there
   */
  read(at, last) {
    if (at !== undefined && numberOf(at) >= this.#lostUpTo) {
      const missed = this.#messages.filter(({ number }) => number > numberOf(at));
      return { state: "recovered", at, frames: missed.map(({ frame }) => frame) };
    }
    const recent = this.#messages.slice(Math.max(0, this.#messages.length - last));
    const start = recent[0] ? positionOf(recent[0].number - 1) : this.latest();
    return { state: at === undefined ? "new" : "gap", at: start, frames: recent.map(({ frame }) => frame) };
  }
}
