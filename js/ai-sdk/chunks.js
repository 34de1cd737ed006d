// The rules for an answer's chunks. They read only the SDK's stream protocol, which is the same in all its versions.
//
// The Python package has the same rules. Both must pass `conformance/packages/answers/scenarios/rules.json`.

/** @import { Message } from "./turns.js" */

/** @typedef {{ type: string, [field: string]: any }} Chunk */

/** The type of the first chunk, which names the answer. */
export const NAME_CHUNK = "data-wingbeat";

/** Replaces the text of an error, which may be confidential. */
export const SAFE_ERROR_TEXT = "An error occurred.";

/** The reasons for a provider's error codes, error types and HTTP statuses. @type {Map<unknown, string>} */
const REASONS = new Map(
  /** @type {[string | number, string][]} */ ([
    ["context_length_exceeded", "context"],
    ["exceed_context_size_error", "context"],
    ["insufficient_quota", "quota"],
    [401, "key"],
    [404, "unknown_model"],
    [429, "busy"],
  ]),
);

/**
 * Returns the chunks that precede the application's.
 * @param {Message} message The message that the answer writes.
 * @returns {Chunk[]}
 */
export function openingChunks({ id, parts, metadata }) {
  const denials = parts.filter(({ state, approval }) => state === "approval-responded" && !approval.approved);
  return [
    { type: NAME_CHUNK, data: { answer: metadata.answer }, transient: true },
    // A data part before `start` would otherwise become a message of its own.
    { type: "start", messageId: id },
    // Early versions of the SDK never report a denial.
    ...denials.map(({ toolCallId }) => ({ type: "tool-output-denied", toolCallId })),
  ];
}

/**
 * Returns the application's chunk as pages get it.
 * @param {Message} message
 * @param {Chunk} chunk
 * @returns {Chunk}
 */
export function publicChunk(message, chunk) {
  if (chunk.type === "start") return { ...chunk, messageId: message.id };
  if (chunk.type === "error") return { type: "error", errorText: SAFE_ERROR_TEXT };
  return chunk;
}

/**
 * Tells whether a chunk is the final result of a call that the user has approved. Such a result is stored immediately.
 * Text is not, because a page that joins later applies all chunks to the stored message, and would show it twice.
 * @param {Message} message
 * @param {Chunk} chunk
 */
export function isApprovedResult(message, { type, toolCallId, preliminary }) {
  if ((type !== "tool-output-available" && type !== "tool-output-error") || preliminary) return false;
  return message.parts.some((part) => part.toolCallId === toolCallId && part.state === "approval-responded");
}

/**
 * Returns why an answer whose chunks have ended is not complete, or `null` if it is.
 * @param {Chunk[]} chunks The application's chunks.
 * @param {{ code?: unknown, type?: unknown, status?: unknown }} error What the provider has said about its error, if anything.
 * @returns {string | null}
 */
export function reasonOf(chunks, error) {
  if (chunks.some(({ type }) => type === "abort")) return "timeout";
  if (chunks.some(({ type }) => type === "error")) {
    return REASONS.get(error.code) ?? REASONS.get(error.type) ?? REASONS.get(error.status) ?? "model";
  }
  const finish = chunks.filter(({ type }) => type === "finish").at(-1);
  if (!finish) return "model";
  const finishReason = finish.finishReason ?? "stop";
  if (finishReason === "length" || finishReason === "content-filter") return finishReason;
  if (finishReason !== "stop" && finishReason !== "tool-calls") return "model";
  return chunks.some(isContent) ? null : "empty";
}

/** @param {Chunk} chunk */
function isContent({ type, delta, transient }) {
  if (type === "text-delta") return delta.trim() !== "";
  return type === "file" || type.startsWith("tool-") || (type.startsWith("data-") && !transient);
}
