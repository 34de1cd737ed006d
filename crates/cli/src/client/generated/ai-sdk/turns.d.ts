import type { Ending } from "../backend/lifecycle.js";
export type AnswerMetadata = {
    /**
     * The ID of the latest answer that has written to the message.
     */
    answer: string;
    /**
     * How that answer ended, or `null` while it's running.
     */
    ending: Ending | null;
    /**
     * The Unix time in milliseconds after which a running answer counts as lost.
     */
    deadline: number;
};
export type Part = {
    type: string;
    [field: string]: any;
};
export type Message = {
    id: string;
    role: string;
    parts: Part[];
    metadata?: any;
};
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
export declare const CHAT_HAS_CHANGED = "wingbeat: the chat has changed";
/**
 * Returns the answer that ends the chat. Both fields are `null` if there is none, as in a chat from before Wingbeat.
 * @param {Message[]} messages
 * @returns {{ answer: string | null, ending: Ending | null }}
 */
export declare function latestOf(messages: Message[]): {
    answer: string | null;
    ending: Ending | null;
};
/** @param {Message} message @param {Partial<AnswerMetadata>} fields @returns {Message} */
export declare const withMetadata: (message: Message, fields: Partial<AnswerMetadata>) => Message;
/**
 * Ends a running answer whose worker has missed its deadline.
 * @param {Message[]} messages
 * @param {number} now
 */
export declare function expire(messages: Message[], now: number): Message[];
/**
 * Applies a page's request. Returns the chat, which ends with the message that the new answer will write, or nothing
 * if the request is outdated.
 * @param {Message[]} stored
 * @param {{ seen: string | null, message: Message }} request
 * @param {{ id: string, metadata: AnswerMetadata }} next `id` is used only if the answer needs a new message.
 * @returns {Message[] | undefined}
 */
export declare function accept(stored: Message[], { seen, message }: {
    seen: string | null;
    message: Message;
}, { id, metadata }: {
    id: string;
    metadata: AnswerMetadata;
}): Message[] | undefined;
/**
 * Returns the parts with which the answer to a question starts. If the question is repeated, these are the earlier
 * answer's parts up to the last tool that has run, so that the model doesn't call it again. Only a finished answer
 * without an approved tool starts from nothing.
 * @param {Message[]} stored
 * @param {Message} question
 */
export declare function keptParts(stored: Message[], question: Message): Part[];
/**
 * Tells whether a message of the chat is this question. The backend drops some fields of its parts.
 * @param {Message | undefined} message
 * @param {Message} question
 */
export declare function isQuestion(message: Message | undefined, question: Message): boolean;
/** Closes the messages that precede a new question. @param {Message[]} messages */
export declare const supersede: (messages: Message[]) => Message[];
/**
 * Takes only two things from a page's copy of a message: decisions, and the results of tools that run in the page.
 * @param {Message} stored
 * @param {Message} copy
 * @returns {Message}
 */
export declare function withReplies(stored: Message, copy: Message): Message;
/**
 * Stores what a worker has written. Returns nothing if the chat has no use for it.
 * @param {Message[]} stored
 * @param {Message} message Its metadata names the answer, and has no ending if the worker is still running.
 * @returns {Message[] | undefined}
 */
export declare function record(stored: Message[], message: Message): Message[] | undefined;
/**
 * Leaves nothing open in a message that will never continue.
 * @param {Message} message
 * @param {Ending} ending Applies only if the message's answer is running.
 * @returns {Message}
 */
export declare function close(message: Message, ending: Ending): Message;
/**
 * Returns the messages that are new or differ, in the chat's order, and the IDs of those that are gone.
 * @param {Message[]} before
 * @param {Message[]} after
 */
export declare function changesOf(before: Message[], after: Message[]): {
    changed: Message[];
    removed: string[];
};
/** Ignores the order of keys, which some databases change. @param {any} a @param {any} b @returns {boolean} */
export declare function isSameJson(a: any, b: any): boolean;
