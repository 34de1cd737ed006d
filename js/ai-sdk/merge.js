// Decides what a page shows when it has loaded the stored chat. This file does no IO.

import { close, isQuestion, isSameJson, withReplies } from "./turns.js";

/** @import { Message } from "./turns.js" */

/**
 * Returns the stored chat, with the text that only this page has. Unchanged messages keep their identity.
 * @param {Message[]} stored
 * @param {Message[]} shown
 * @param {{ keepsReplies: boolean }} options whether the last message keeps the decisions and results that aren't sent
 */
export function merge(stored, shown, { keepsReplies }) {
  const copies = new Map(shown.map((message) => [message.id, message]));
  const merged = stored.map((message, position) => {
    const copy = copies.get(message.id);
    if (!copy) return message;
    let next = message;
    if (isIncomplete(message)) next = withUnstoredParts(message, copy);
    else if (keepsReplies && position === stored.length - 1) next = withReplies(message, copy);
    return isSameJson(next, copy) ? copy : next;
  });
  const isSame = merged.length === shown.length && merged.every((message, position) => message === shown[position]);
  return isSame ? shown : merged;
}

/** @param {Message} message */
function isIncomplete({ role, metadata }) {
  return role === "assistant" && metadata?.ending !== undefined && metadata.ending?.end !== "ok";
}

/**
 * A worker stores its parts only at the end, and never if it's killed. The user still keeps what they have read.
 * @param {Message} message
 * @param {Message} copy
 */
function withUnstoredParts(message, copy) {
  const { ending } = message.metadata;
  const { parts } = ending ? close(copy, ending) : copy;
  return { ...message, parts: [...message.parts, ...parts.slice(message.parts.length)] };
}

/**
 * Tells whether the chat's latest answer responds to a request with this message.
 * @param {Message[]} stored
 * @param {Message} message
 */
export function respondsTo(stored, message) {
  if (message.role === "user") return isQuestion(stored.at(-2), message);
  // Another tab may have decided differently.
  const decisionsOf = (/** @type {Message} */ { parts }) => parts.flatMap(({ approval }) => approval?.approved ?? []);
  const last = stored.at(-1);
  return last?.id === message.id && isSameJson(decisionsOf(last), decisionsOf(message));
}
