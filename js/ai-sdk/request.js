// Checks the bodies that a page sends, and keeps only the fields that the rules may use.

import { isId } from "../backend/lifecycle.js";

/** @import { Message, Part } from "./turns.js" */

const MESSAGE_ID = /^[!-~]{1,128}$/;

/** Its message is the body of a 400. It never repeats the page's text. */
export class BadRequest extends Error {}

/** @param {unknown} condition @param {string} what @returns {asserts condition} */
function expect(condition, what) {
  if (!condition) throw new BadRequest(`wingbeat: expected ${what}`);
}

/** @param {unknown} value @returns {value is Record<string, any>} */
const isObject = (value) => typeof value === "object" && value !== null && !Array.isArray(value);

/** @param {unknown} value */
const isOptionalText = (value) => value === undefined || value === null || typeof value === "string";

/**
 * Reads the body of a POST. Only its last message counts, because the database has the others.
 * @param {unknown} body
 * @returns {{ seen: string | null, message: Message }}
 */
export function parseAsk(body) {
  expect(isObject(body), "a JSON object as the body");
  const { seen } = body;
  expect(seen === null || isId(seen), "`seen` as an answer's ID or null; useLiveChat adds it to the request's `body`");
  const message = body.message ?? (Array.isArray(body.messages) ? body.messages.at(-1) : undefined);
  expect(isObject(message), "a message in `message`, or at the end of `messages`");
  const { id, role, parts, metadata } = message;
  expect(typeof id === "string" && MESSAGE_ID.test(id), "the message's `id` as 1 to 128 visible ASCII characters");
  expect(role === "user" || role === "assistant", 'the message\'s `role` as "user" or "assistant"');
  const isPart = (/** @type {unknown} */ part) => isObject(part) && typeof part.type === "string";
  expect(Array.isArray(parts) && parts.every(isPart), "the message's `parts` as a list of objects with a `type`");
  if (role === "assistant") return { seen, message: { id, role, parts: parts.filter(isReply) } };

  const question = { id, role, parts: parts.map(questionPart) };
  const hasContent = question.parts.some(({ type, text }) => type !== "text" || text.trim());
  expect(hasContent, "a question that isn't empty");
  return { seen, message: metadata === undefined || metadata === null ? question : { ...question, metadata } };
}

/** Returns the answer that the body of a DELETE names. @param {unknown} body @returns {string} */
export function parseStop(body) {
  expect(isObject(body), "a JSON object as the body");
  expect(isId(body.answer), "`answer` as an answer's ID");
  return body.answer;
}

/** Drops `providerMetadata`, through which a page could set the provider's options. @param {Part} part @returns {Part} */
function questionPart({ type, text, mediaType, url, filename, id, data }) {
  if (type === "text") {
    expect(typeof text === "string", "a text part's `text` as a string");
    return { type, text };
  }
  if (type === "file") {
    expect(typeof mediaType === "string", "a file part's `mediaType` as a string");
    // With any other URL, the SDK would fail for all later questions of the chat.
    expect(typeof url === "string" && URL.canParse(url), "a file part's `url` as an absolute URL");
    expect(isOptionalText(filename), "a file part's `filename` as a string");
    return { type, mediaType, url, ...(typeof filename === "string" && { filename }) };
  }
  expect(type.startsWith("data-"), "only text, file and data parts in a question");
  expect(isOptionalText(id), "a data part's `id` as a string");
  return { type, ...(typeof id === "string" && { id }), data: data ?? null };
}

/** Checks the fields of a decision or a tool's result. @param {Part} part */
function isReply({ toolCallId, state, approval, errorText }) {
  if (typeof toolCallId !== "string") return false;
  if (state === "approval-responded") {
    const isDecision = typeof approval?.id === "string" && typeof approval.approved === "boolean";
    expect(isDecision, "a decision's `approval` with a string `id` and a boolean `approved`");
    expect(isOptionalText(approval.reason), "a decision's `reason` as a string");
  }
  if (state === "output-error") expect(typeof errorText === "string", "a failed tool's `errorText` as a string");
  return true;
}
