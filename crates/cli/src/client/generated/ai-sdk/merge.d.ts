import type { Message } from "./turns.js";
/** @import { Message } from "./turns.js" */
/**
 * Returns the stored chat, with the text that only this page has. Unchanged messages keep their identity.
 * @param {Message[]} stored
 * @param {Message[]} shown
 * @param {{ keepsReplies: boolean }} options whether the last message keeps the decisions and results that aren't sent
 */
export declare function merge(stored: Message[], shown: Message[], { keepsReplies }: {
    keepsReplies: boolean;
}): Message[];
/**
 * Tells whether the chat's latest answer responds to a request with this message.
 * @param {Message[]} stored
 * @param {Message} message
 */
export declare function respondsTo(stored: Message[], message: Message): boolean;
