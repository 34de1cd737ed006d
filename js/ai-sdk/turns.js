// The rules by which a stored chat changes. This file does no IO, and never changes its arguments.
//
// The Python package has the same rules. Both must pass `conformance/packages/answers/scenarios/rules.json`.

/** @import { Ending } from "../backend/lifecycle.js" */

/**
 * What `storedChat` adds to the metadata of an assistant's message.
 * @typedef {object} AnswerMetadata
 * @property {string} answer The ID of the latest answer that has written to the message.
 * @property {Ending | null} ending How that answer ended, or `null` while it's running.
 * @property {number} deadline The Unix time in milliseconds after which a running answer counts as lost.
 */

/** @typedef {{ type: string, [field: string]: any }} Part */
/** @typedef {{ id: string, role: string, parts: Part[], metadata?: any }} Message */

/** The body of a 409, by which a page recognizes the status through any transport. */
export const CHAT_HAS_CHANGED = "wingbeat: the chat has changed";

const MAY_HAVE_RUN = "The answer ended before this tool's result was stored. The tool may have run.";
/** @type {Ending} */
const SUPERSEDED = { end: "stopped", reason: "superseded" };
/** @type {Ending} */
const LOST = { end: "failed", reason: "lost" };

/**
 * Returns the answer that ends the chat. Both fields are `null` if there is none, as in a chat from before Wingbeat.
 * @param {Message[]} messages
 * @returns {{ answer: string | null, ending: Ending | null }}
 */
export function latestOf(messages) {
  const last = messages.at(-1);
  // A question's metadata comes from the page.
  if (last?.role !== "assistant" || last.metadata?.ending === undefined) return { answer: null, ending: null };
  return { answer: last.metadata.answer ?? null, ending: last.metadata.ending };
}

/** @param {Message} message */
const isRunning = (message) => message.role === "assistant" && message.metadata?.ending === null;

/** @param {Message} message @param {Partial<AnswerMetadata>} fields @returns {Message} */
export const withMetadata = (message, fields) => ({ ...message, metadata: { ...message.metadata, ...fields } });

/**
 * Ends a running answer whose worker has missed its deadline.
 * @param {Message[]} messages
 * @param {number} now
 */
export function expire(messages, now) {
  const last = messages.at(-1);
  if (!last || !isRunning(last) || now <= last.metadata.deadline) return messages;
  return [...messages.slice(0, -1), close(last, LOST)];
}

/**
 * Applies a page's request. Returns the chat, which ends with the message that the new answer will write, or nothing
 * if the request is outdated.
 * @param {Message[]} stored
 * @param {{ seen: string | null, message: Message }} request
 * @param {{ id: string, metadata: AnswerMetadata }} next `id` is used only if the answer needs a new message.
 * @returns {Message[] | undefined}
 */
export function accept(stored, { seen, message }, { id, metadata }) {
  const latest = latestOf(stored);
  if (latest.answer !== seen) return undefined;

  if (message.role === "user") {
    // A question, an edit and a regeneration are the same change.
    const position = stored.findIndex((other) => other.id === message.id);
    if (position >= 0 && stored[position]?.role !== "user") return undefined;
    const before = position < 0 ? stored : stored.slice(0, position);
    return [...supersede(before), message, { id, role: "assistant", parts: keptParts(stored, message), metadata }];
  }

  const last = stored.at(-1);
  if (last?.id !== message.id || last.role !== "assistant" || isRunning(last)) return undefined;
  if (latest.ending && latest.ending.end !== "ok") return undefined;
  return [...stored.slice(0, -1), withMetadata(withReplies(last, message), metadata)];
}

/**
 * Returns the parts with which the answer to a question starts. If the question is repeated, these are the earlier
 * answer's parts up to the last tool that has run, so that the model doesn't call it again. Only a finished answer
 * without an approved tool starts from nothing.
 * @param {Message[]} stored
 * @param {Message} question
 */
export function keptParts(stored, question) {
  const position = stored.findIndex((message) => isQuestion(message, question));
  const earlier = position < 0 ? undefined : stored[position + 1];
  if (earlier?.role !== "assistant") return [];
  const closed = close(earlier, SUPERSEDED);
  const isFinished = closed === earlier && (earlier.metadata?.ending?.end ?? "ok") === "ok";
  const calls = closed.parts.filter(hasRun);
  const last = calls.at(-1);
  if (!last || (isFinished && !calls.some(({ approval }) => approval))) return [];
  return closed.parts.slice(0, closed.parts.indexOf(last) + 1).filter(({ state }) => state !== "output-denied");
}

/** Ignores a provider's own tools, such as a search, unless they needed an approval. @param {Part} part */
function hasRun({ state, providerExecuted, approval }) {
  return (state === "output-available" || state === "output-error") && (!providerExecuted || Boolean(approval));
}

/**
 * Tells whether a message of the chat is this question. The backend drops some fields of its parts.
 * @param {Message | undefined} message
 * @param {Message} question
 */
export function isQuestion(message, question) {
  const contentOf = (/** @type {Message} */ { parts }) => parts.map(({ text, url, data }) => text ?? url ?? data ?? null);
  return message?.id === question.id && isSameJson(contentOf(message), contentOf(question));
}

/** Closes the messages that precede a new question. @param {Message[]} messages */
export const supersede = (messages) => messages.map((message) => close(message, SUPERSEDED));

/**
 * Takes only two things from a page's copy of a message: decisions, and the results of tools that run in the page.
 * @param {Message} stored
 * @param {Message} copy
 * @returns {Message}
 */
export function withReplies(stored, copy) {
  const copies = new Map(copy.parts.map((part) => [part.toolCallId, part]));
  const parts = stored.parts.map((part) => {
    const reply = part.toolCallId === undefined ? undefined : copies.get(part.toolCallId);
    return reply ? withReply(part, reply) : part;
  });
  return { ...stored, parts };
}

/** @param {Part} part @param {Part} reply @returns {Part} */
function withReply(part, reply) {
  if (part.state === "approval-requested") {
    if (reply.state !== "approval-responded" || reply.approval.id !== part.approval.id) return part;
    const { approved, reason } = reply.approval;
    const approval = { ...part.approval, approved, ...(typeof reason === "string" && { reason }) };
    return { ...part, state: reply.state, approval };
  }
  // A complete answer has run all of the backend's tools, so a call that still lacks its result is the page's.
  if (!awaitsResult(part) || part.providerExecuted) return part;
  if (reply.state === "output-available") return { ...part, state: reply.state, output: reply.output ?? null };
  if (reply.state === "output-error") return { ...part, state: reply.state, errorText: reply.errorText };
  return part;
}

/** @param {Part} part */
function awaitsResult(part) {
  return part.state === "input-available" || (part.state === "approval-responded" && part.approval.approved);
}

/**
 * Stores what a worker has written. Returns nothing if the chat has no use for it.
 * @param {Message[]} stored
 * @param {Message} message Its metadata names the answer, and has no ending if the worker is still running.
 * @returns {Message[] | undefined}
 */
export function record(stored, message) {
  const { answer, ending } = /** @type {AnswerMetadata} */ (message.metadata);
  const position = stored.findIndex(({ role, metadata }) => role === "assistant" && metadata?.answer === answer);
  const earlier = stored[position];
  // An edit or a regeneration has removed the message.
  if (!earlier) return undefined;
  // A slow write from the middle of the answer must not undo its end.
  if (!ending && !isRunning(earlier)) return undefined;
  const canContinue = !ending || (ending.end === "ok" && position === stored.length - 1);
  return stored.map((other) => (other !== earlier ? other : canContinue ? message : close(message, SUPERSEDED)));
}

/**
 * Leaves nothing open in a message that will never continue.
 * @param {Message} message
 * @param {Ending} ending Applies only if the message's answer is running.
 * @returns {Message}
 */
export function close(message, ending) {
  if (message.role !== "assistant") return message;
  const parts = message.parts.filter(({ state }) => state !== "input-streaming").map(closePart);
  const isSame = parts.length === message.parts.length && parts.every((part, at) => part === message.parts[at]);
  const closed = isSame ? message : { ...message, parts };
  return isRunning(message) ? withMetadata(closed, { ending }) : closed;
}

/** @param {Part} part @returns {Part} */
function closePart(part) {
  if (part.state === "streaming") return { ...part, state: "done" };
  if (awaitsResult(part) || part.preliminary) {
    const { output: _output, preliminary: _preliminary, ...call } = part;
    return { ...call, state: "output-error", errorText: MAY_HAVE_RUN };
  }
  if (part.state === "approval-requested" && part.approval.isAutomatic) {
    // The backend decides such a request itself, and may have run the tool before its decision was read.
    const { approval: _, ...call } = part;
    return { ...call, state: "output-error", errorText: MAY_HAVE_RUN };
  }
  if (part.state === "approval-requested" || part.state === "approval-responded") {
    return { ...part, state: "output-denied", approval: { ...part.approval, approved: false } };
  }
  return part;
}

/**
 * Returns the messages that are new or differ, in the chat's order, and the IDs of those that are gone.
 * @param {Message[]} before
 * @param {Message[]} after
 */
export function changesOf(before, after) {
  const kept = new Set(after.map(({ id }) => id));
  return {
    changed: after.filter((message, at) => message !== before[at] && !isSameJson(message, before[at])),
    removed: before.map(({ id }) => id).filter((id) => !kept.has(id)),
  };
}

/** Ignores the order of keys, which some databases change. @param {any} a @param {any} b @returns {boolean} */
export function isSameJson(a, b) {
  if (a === b) return true;
  if (!a || !b || typeof a !== "object" || typeof b !== "object" || Array.isArray(a) !== Array.isArray(b)) return false;
  return Object.keys({ ...a, ...b }).every((key) => isSameJson(a[key], b[key]));
}
