// The server's rule for the state of an answer, for the fake. The cases in conformance/packages/sdk/answer-states.json keep both
// in sync. A fake has no clock, so no answer is ever lost. This file does no IO.

import { isId, MAX_REASON_BYTES } from "./lifecycle.js";
import { utf8Length } from "./utf8.js";

/** @typedef {import("./lifecycle.js").State} State */

/** @type {Record<string, (value: any) => boolean>} */
const FIELDS = {
  answer: isId,
  attempt: isId,
  continues: isId,
  n: (value) => Number.isSafeInteger(value) && value >= 0,
  text: (value) => typeof value === "string",
  end: (value) => ["ok", "stopped", "failed"].includes(value),
  reason: (value) => typeof value === "string" && utf8Length(value) <= MAX_REASON_BYTES,
};

/** Whether a payload has the exact shape of a piece. A field that is `null` counts as missing. @param {any} payload */
export function isPiece(payload) {
  if (!Object.keys(payload).every((name) => Object.hasOwn(FIELDS, name))) return false;
  const names = Object.keys(payload).filter((name) => payload[name] !== null);
  if (!names.every((name) => FIELDS[name]?.(payload[name]))) return false;
  if (names.includes("n")) return names.includes("text") && (names.includes("end") || !names.includes("reason"));
  if (payload.end === "stopped") return names.every((name) => ["answer", "end", "reason"].includes(name));
  return names.includes("answer") && names.every((name) => name === "answer" || name === "continues");
}

/** @param {any[]} pieces @returns {State | null} */
export function stateAfter(pieces) {
  /** @type {State | null} */
  let state = null;
  for (const piece of pieces) {
    const answer = piece.answer ?? "";
    if (!state || answer > state.answer) state = { answer, attempt: "", end: null, reason: null };
    if (answer === state.answer) apply(state, piece);
  }
  return state;
}

/** @param {State} state @param {any} piece */
function apply(state, { attempt: givenAttempt, n = null, end = null, reason = null }) {
  if (state.end === "ok") return;
  if (end && n === null) {
    if (state.end !== "stopped") Object.assign(state, { end, reason });
    return;
  }
  const attempt = givenAttempt ?? "";
  if (attempt < state.attempt) return;
  const isRevived = attempt > state.attempt && state.end !== "stopped";
  if (isRevived || !state.end) Object.assign(state, { end, reason });
  state.attempt = attempt;
}
