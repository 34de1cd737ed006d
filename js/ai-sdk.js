// The entry `wingbeat/ai-sdk`: the AI SDK's `useChat`, for a chat that survives a reload and appears in every tab.
//
// The backend's database decides what the chat is, and `LiveChat` keeps the SDK's state equal to it. A `Reading` takes a
// running answer from the response and from the topic. The hook only connects these to React.

export { useLiveChat } from "./ai-sdk/hook.js";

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
