// Records the calls of one board and all that its members have seen, and compares them with the final board. Each call
// adds another number. Times are in milliseconds, from `performance.now()`.

import { spareTime } from "../spare-time.js";

/**
 * @typedef {object} Call
 * @property {number} n
 * @property {import("./member.js").Member} member
 * @property {string} address the node to which the member has sent it
 * @property {number} sentAt
 * @property {number} [confirmedAt]
 * @property {number} [length] the length in the reply
 * @property {string} [refusal]
 */

/** The reference app saves a change within this much spare time. */
const SAVED_WITHIN = 1_000;

/** The reasons which promise that a call has not run. */
const NOT_RUN = ["room unavailable", "room busy"];

export class Ledger {
  /** @type {Call[]} the index is the number that the call adds */
  calls = [];
  /** @type {number[][]} for each join, its snapshot and the changes after it */
  views = [];
  /** @type {string[]} */
  #faults = [];
  /** @type {{ from: number, until: number }[]} */
  #crashes = [];

  /** @param {string} topic */
  constructor(topic) {
    this.topic = topic;
  }

  /** @param {import("./member.js").Member} member @returns {Call} */
  begin(member) {
    const call = { n: this.calls.length, member, address: member.address, sentAt: performance.now() };
    this.calls.push(call);
    return call;
  }

  /** @param {Call} call @param {number} length */
  confirm(call, length) {
    Object.assign(call, { confirmedAt: performance.now(), length });
  }

  /** @param {string} fault */
  report(fault) {
    this.#faults.push(fault);
  }

  /**
   * The owner has stopped between these times, so its unsaved changes may be lost.
   * @param {number} from
   * @param {number} until
   */
  noteCrash(from, until) {
    this.#crashes.push({ from, until });
  }

  /** The confirmed calls that were sent after `time`. @param {number} time */
  confirmedSince(time) {
    return this.calls.filter(({ sentAt, confirmedAt }) => sentAt > time && confirmedAt !== undefined);
  }

  /** Describes all that contradicts the final board. @param {number[]} board */
  faults(board) {
    const faults = [...this.#faults];
    const present = new Set(board);
    if (present.size < board.length) faults.push(`${board.length - present.size} changes are doubled`);
    if (board.some((n) => !this.calls[n])) faults.push("the board has a number that nobody has sent");
    /** @param {number} n @param {number} index */
    const isWrong = (n, index) => board[index] !== n && (present.has(n) || !this.#mayBeLost(n));
    for (const { n, length, refusal } of this.calls) {
      if (length !== undefined && isWrong(n, length - 1)) {
        faults.push(`${n} was confirmed as change ${length}, but that is ${board[length - 1]}`);
      }
      if (refusal && NOT_RUN.includes(refusal) && present.has(n)) faults.push(`${n} was added despite "${refusal}"`);
    }
    for (const view of this.views) {
      const at = view.findIndex(isWrong);
      if (at >= 0) faults.push(`a member saw ${view[at]} as change ${at + 1}, but that is ${board[at]}`);
    }
    return faults.map((fault) => `${this.topic}: ${fault}`);
  }

  /** @param {number} n */
  #mayBeLost(n) {
    const { sentAt = Infinity, confirmedAt = Infinity } = this.calls[n] ?? {};
    return this.#crashes.some(({ from, until }) => sentAt <= until && spareTime(confirmedAt, from) <= SAVED_WITHIN);
  }
}
