// The IDs, states and endings of answers.

import { AnswerFailed, WingbeatError } from "./error.js";
import { utf8Prefix, wellFormed } from "./utf8.js";

export const MAX_REASON_BYTES = 256;

/** Stands for an earlier answer that the server has forgotten. */
export const UNKNOWN_ID = "0".repeat(20);

/**
 * Identifies one answer. It's plain JSON, so you can return it to the page and pass it through a job queue.
 * @typedef {{ topic: string, answer: string, continues?: string }} Ticket
 */
/**
 * How an answer ended. Only `ok` means that its text is complete.
 * @typedef {{ end: "ok" | "stopped" | "failed", reason: string | null }} Ending
 */
/**
 * The highest answer of a topic, and its highest attempt. A missing ID is empty.
 * @typedef {{ answer: string, attempt: string, end: Ending["end"] | null, reason: string | null }} State
 */

/** @param {unknown} value */
export const isId = (value) => typeof value === "string" && /^[0-9a-f]{20}$/.test(value);

/**
 * Returns the time in milliseconds and a random number. The ID exceeds `above` even if this clock is behind.
 * @param {string} above
 * @param {string} random begins with eight random hex digits
 */
export function newId(above, random) {
  const milliseconds = Math.max(Date.now(), Number.parseInt(above.slice(0, 12) || "0", 16) + 1);
  return milliseconds.toString(16).padStart(12, "0") + random.slice(0, 8);
}

/** @param {any} response @param {number} count @returns {(State | null)[]} */
export function parseStates({ answers }, count) {
  const isIdOrEmpty = (/** @type {unknown} */ value) => value === "" || isId(value);
  const isState = (/** @type {any} */ it) => it === null || (isIdOrEmpty(it.answer) && isIdOrEmpty(it.attempt));
  if (Array.isArray(answers) && answers.length === count && answers.every(isState)) return answers;
  throw new WingbeatError("expected a state for each topic, found other JSON", { code: "connection", status: 200 });
}

/**
 * Pages learn nothing about an error that was not meant for them, because its text may be confidential.
 * @param {any} error
 */
export function failureReason(error) {
  if (error instanceof AnswerFailed) {
    // The server would not take a longer reason for the end of an answer.
    const reason = wellFormed(error.reason);
    return reason.slice(0, utf8Prefix(reason, MAX_REASON_BYTES).length);
  }
  return error?.name === "AbortError" || error?.name === "TimeoutError" ? "cancelled" : "error";
}
