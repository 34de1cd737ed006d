export { useLiveChat } from "./ai-sdk/hook.js";
import type { UIMessage } from "ai";
export type Ending = import("./backend/lifecycle.js").Ending;
export type AnswerMetadata = import("./ai-sdk/turns.js").AnswerMetadata;
export type LiveChatOptions<Message extends UIMessage = UIMessage> = import("./ai-sdk/hook.js").LiveChatOptions<Message>;
export type LiveChatHelpers<Message extends UIMessage = UIMessage> = import("./ai-sdk/hook.js").LiveChatHelpers<Message>;
/** @import { UIMessage } from "ai" */
/** @typedef {import("./backend/lifecycle.js").Ending} Ending */
/** @typedef {import("./ai-sdk/turns.js").AnswerMetadata} AnswerMetadata */
/**
 * @template {UIMessage} [Message=UIMessage]
 * @typedef {import("./ai-sdk/hook.js").LiveChatOptions<Message>} LiveChatOptions
 */
/**
 * @template {UIMessage} [Message=UIMessage]
 * @typedef {import("./ai-sdk/hook.js").LiveChatHelpers<Message>} LiveChatHelpers
 */
