// The lines of the list of frames: stores received rows up to a limit, and selects those that are shown.
//
// A fragmented message is one line in the list of messages. In the list of frames, it has a line of its own above its
// frames. That line is added with the first frame and completed with the last one.

/** @typedef {import("./protocol.js").Row} Row */

/**
 * The role of a line. `whole`: not fragmented. `part` or `last`: a frame of a fragmented message. `between`: a control
 * frame between those. `message`: the line above the frames of a message.
 * @typedef {"whole" | "part" | "last" | "between" | "message"} Place
 */

/**
 * A line of the list: a row from the server, with its `place` in a fragmented message. `order` increases with each
 * line. The last frame of a message also has, if known, its own size on the wire (`ownBytes`).
 * @typedef {Row & {place: Place, order: number, ownBytes?: number}} Line
 */

/** The maximum number of stored lines. Above it, the oldest ones are removed until 90 % are left. */
export const MAX_LINES = 100_000;

export class Lines {
  /** @type {Line[]} the lines that are shown, the oldest first */
  shown = [];
  /** The number of removed lines, shown or not. */
  forgotten = 0;
  /** @type {Line[]} */
  #all = [];
  /** @type {Map<string, {message: Line, frames: number}>} incomplete messages by connection and side */
  #unfinished = new Map();
  #order = 0;
  #max;
  #raw = false;
  #beats = true;

  /** @param {number} [max] */
  constructor(max = MAX_LINES) {
    this.#max = max;
  }

  get length() {
    return this.#all.length;
  }

  /**
   * Adds received rows. Returns how many shown lines were removed from the front to stay within the limit.
   * @param {Row[]} rows
   */
  add(rows) {
    for (const row of rows) this.#place(row);
    return this.#all.length > this.#max ? this.#forget(this.#all.length - Math.floor(this.#max * 0.9)) : 0;
  }

  /**
   * Chooses between frames and messages, and whether heartbeats, Pings and Pongs are shown.
   * @param {boolean} raw
   * @param {boolean} beats
   */
  choose(raw, beats) {
    this.#raw = raw;
    this.#beats = beats;
    this.shown = this.#all.filter((line) => this.#isShown(line));
  }

  clear() {
    this.#all = [];
    this.shown = [];
    this.#unfinished.clear();
    this.forgotten = 0;
  }

  /** The index of a line in `shown`, or -1. @param {Line | null} line */
  indexOf(line) {
    if (!line) return -1;
    const index = firstFrom(this.shown, line.order);
    return this.shown[index] === line ? index : -1;
  }

  /** Returns the latest row for which `isWanted` returns `true`. @param {(row: Row) => boolean} isWanted */
  findLast(isWanted) {
    for (let index = this.#all.length - 1; index >= 0; index -= 1) {
      const line = this.#all[index];
      if (line && line.place !== "message" && isWanted(line)) return line;
    }
    return undefined;
  }

  /** @param {Row} row */
  #place(row) {
    const key = `${row.connection} ${row.from}`;
    const unfinished = this.#unfinished.get(key);
    if (row.number === undefined || (row.first_byte & 8) !== 0) {
      if (row.kind === "end")
        for (const side of ["client", "server"]) this.#unfinished.delete(`${row.connection} ${side}`);
      return this.#push(row, unfinished && row.number !== undefined ? "between" : "whole");
    }
    const isLast = (row.first_byte & 0x80) !== 0;
    const isContinuation = (row.first_byte & 0x0f) === 0;
    // A filter can hide the end of a message, so the unfinished one may be an earlier message.
    const continues = isContinuation && (row.fragments === 0 || row.first <= (unfinished?.message.number ?? 0));
    if (!continues) this.#unfinished.delete(key);
    if (isLast && !isContinuation) return this.#push(row, "whole");
    const begun = this.#unfinished.get(key);
    const above = begun ?? { message: this.#push(row, "message"), frames: 0 };
    const { message } = above;
    if (!isLast) {
      this.#unfinished.set(key, above);
      if (begun) {
        message.wire_bytes += row.wire_bytes;
        message.message_bytes += row.message_bytes;
      }
      above.frames += 1;
      return this.#push(row, "part");
    }
    this.#unfinished.delete(key);
    const last = this.#push(row, "last");
    if (row.fragments === above.frames + 1) last.ownBytes = row.wire_bytes - message.wire_bytes;
    // Copy the last frame's row, which describes the whole message, into the line above the fragments. That line keeps
    // the times of the first frame.
    const { at, since_open, since_previous } = message;
    if (row.fragments > 0) Object.assign(message, row, { at, since_open, since_previous });
    return last;
  }

  /**
   * @param {Row} row
   * @param {Place} place
   */
  #push(row, place) {
    /** @type {Line} */
    const line = { ...row, place, order: this.#order };
    this.#order += 1;
    this.#all.push(line);
    if (this.#isShown(line)) this.shown.push(line);
    return line;
  }

  /** @param {number} lines */
  #forget(lines) {
    const kept = this.#all[lines]?.order ?? this.#order;
    this.#all.splice(0, lines);
    this.forgotten += lines;
    const gone = firstFrom(this.shown, kept);
    this.shown.splice(0, gone);
    return gone;
  }

  /** Lines with errors are always shown. @param {Line} line */
  #isShown(line) {
    if (line.place === "message") return this.#raw;
    if (line.is_error) return true;
    if (line.place === "part" && !this.#raw) return false;
    return this.#beats || !(line.is_heartbeat || line.kind === "ping" || line.kind === "pong");
  }
}

/**
 * The index of the first line whose `order` is at least `order`.
 * @param {Line[]} lines
 * @param {number} order
 */
function firstFrom(lines, order) {
  let [from, to] = [0, lines.length];
  while (from < to) {
    const middle = (from + to) >> 1;
    if ((lines[middle]?.order ?? 0) < order) from = middle + 1;
    else to = middle;
  }
  return from;
}
