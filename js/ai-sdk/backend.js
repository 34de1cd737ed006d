// The entry `wingbeat/ai-sdk/backend`: the three routes that `useLiveChat` calls.

export { storedChat } from "./stored_chat.js";

/** @import { UIMessage } from "ai" */

/** @typedef {import("./turns.js").AnswerMetadata} AnswerMetadata */
/**
 * @template {UIMessage} [Message=UIMessage]
 * @typedef {import("./stored_chat.js").Turn<Message>} Turn
 */
/**
 * @template {UIMessage} [Message=UIMessage]
 * @typedef {import("./stored_chat.js").Changes<Message>} Changes
 */
/**
 * @template {UIMessage} [Message=UIMessage]
 * @typedef {import("./stored_chat.js").StoredChat<Message>} StoredChat
 */
