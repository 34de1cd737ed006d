export { storedChat } from "./stored_chat.js";
import type { UIMessage } from "ai";
export type AnswerMetadata = import("./turns.js").AnswerMetadata;
export type Turn<Message extends UIMessage = UIMessage> = import("./stored_chat.js").Turn<Message>;
export type Changes<Message extends UIMessage = UIMessage> = import("./stored_chat.js").Changes<Message>;
export type StoredChat<Message extends UIMessage = UIMessage> = import("./stored_chat.js").StoredChat<Message>;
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
