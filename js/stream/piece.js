// Recognizes the payloads of `piece` events, exactly as the server does. This file does no IO.

/** @typedef {"ok" | "stopped" | "failed"} End */

/**
 * @typedef {object} Piece
 * @property {"ask" | "stop" | "write"} action
 * @property {string} answer "" if the piece names none
 * @property {string} attempt "" if the piece names none
 * @property {number} [n] the number of a write, from 0
 * @property {string} [text]
 * @property {string} [continues] the answer that this one continues
 * @property {End} [end]
 * @property {string} [reason]
 */

const MAX_REASON_BYTES = 256;

/** @param {unknown} value */
export const isId = (value) => typeof value === "string" && /^[0-9a-f]{20}$/.test(value);

/** @type {[name: string, isValid: (value: any) => boolean][]} */
const CHECKS = [
  ["answer", isId],
  ["attempt", isId],
  ["continues", isId],
  ["n", (value) => Number.isSafeInteger(value) && value >= 0],
  ["text", (value) => typeof value === "string"],
  ["end", (value) => value === "ok" || value === "stopped" || value === "failed"],
  ["reason", (value) => typeof value === "string" && new TextEncoder().encode(value).length <= MAX_REASON_BYTES],
];
const FIELDS = new Map(CHECKS);

/**
 * Returns `undefined` for a payload of any other shape, because another application may use the same event name.
 * @param {unknown} payload
 * @returns {Piece | undefined}
 */
export function parsePiece(payload) {
  if (typeof payload !== "object" || payload === null) return undefined;
  /** @type {Partial<Piece> & Record<string, unknown>} */
  const fields = {};
  for (const [name, value] of Object.entries(payload)) {
    const isValid = FIELDS.get(name);
    if (!isValid) return undefined;
    if (value === null) continue;
    if (!isValid(value)) return undefined;
    fields[name] = value;
  }
  const action = actionOf(fields);
  return action && { answer: "", attempt: "", ...fields, action };
}

/** Whether a piece shows that its answer needs no earlier ones. @param {Piece} piece */
export function startsAfresh({ action, n, continues }) {
  return (action === "ask" || n === 0) && !continues;
}

/** @param {Partial<Piece>} fields @returns {Piece["action"] | undefined} */
function actionOf({ answer, attempt, n, text, continues, end, reason }) {
  if (reason !== undefined && !end) return undefined;
  if (n !== undefined && text !== undefined) return "write";
  if (n !== undefined || text !== undefined || attempt) return undefined;
  if (!end) return answer ? "ask" : undefined;
  return end === "stopped" && !continues ? "stop" : undefined;
}
