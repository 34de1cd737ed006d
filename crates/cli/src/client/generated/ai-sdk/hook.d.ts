import type { UseChatHelpers } from "@ai-sdk/react";
import type { ChatInit, UIMessage } from "ai";
import type { Ending } from "../backend/lifecycle.js";
import type { TopicToken } from "../stream.js";
import type { Socket } from "../wingbeat.js";
export type OwnOptions = {
    /**
     * Without one, the page gets the answers of other tabs only when it loads.
     */
    socket: Socket | null | undefined;
    /**
     * The topic that the backend passes to `storedChat`. Another topic is another chat.
     */
    topic: string;
    /**
     * The URL of this chat's route, which handles GET, POST and DELETE.
     */
    api: string;
    /**
     * A topic token, or a function that returns one. Pass it if the socket's token doesn't
     * allow the topic, as in a shared chat.
     */
    token?: TopicToken;
    /**
     * Sends the requests to `api`. Use it to add headers.
     */
    fetch?: typeof globalThis.fetch;
    /**
     * The shortest time between two renders of new text, in milliseconds. Default: 50.
     */
    throttle?: number;
};
export type LiveChatOptions<Message extends UIMessage> = OwnOptions & ChatInit<Message>;
export type OwnHelpers<Message extends UIMessage> = {
    /**
     * Stops the model, for all tabs. Don't call it when the user only leaves the page.
     */
    stop: () => Promise<void>;
    /**
     * Whether an answer is running, no matter which tab has asked.
     */
    isAnswering: boolean;
    /**
     * How the latest answer ended. It's `null` before the first answer, and during one.
     */
    ending: Ending | null;
    /**
     * This tab's question, if it wasn't stored because the chat had changed. The
     * next question clears it.
     */
    unsent: Message | undefined;
    /**
     * Whether the first load of the chat is still pending.
     */
    isLoading: boolean;
    /**
     * Why the latest load has failed. Loads repeat every 3
     * seconds, except after a 4xx status other than 408 or 429.
     */
    loadError: (Error & {
        status?: number;
    }) | undefined;
};
export type LiveChatHelpers<Message extends UIMessage> = Omit<UseChatHelpers<Message>, "stop" | "resumeStream"> & OwnHelpers<Message>;
/** @import { UseChatHelpers } from "@ai-sdk/react" */
/** @import { ChatInit, ChatTransport, UIMessage } from "ai" */
/** @import { Ending } from "../backend/lifecycle.js" */
/** @import { TopicToken } from "../stream.js" */
/** @import { Socket } from "../wingbeat.js" */
/**
 * @typedef {object} OwnOptions
 * @property {Socket | null | undefined} socket Without one, the page gets the answers of other tabs only when it loads.
 * @property {string} topic The topic that the backend passes to `storedChat`. Another topic is another chat.
 * @property {string} api The URL of this chat's route, which handles GET, POST and DELETE.
 * @property {TopicToken} [token] A topic token, or a function that returns one. Pass it if the socket's token doesn't
 *   allow the topic, as in a shared chat.
 * @property {typeof globalThis.fetch} [fetch] Sends the requests to `api`. Use it to add headers.
 * @property {number} [throttle] The shortest time between two renders of new text, in milliseconds. Default: 50.
 */
/**
 * The options of `useChat`, except `chat` and `resume`. A `transport` sends only the POST, and must keep `seen` from
 * the request's `body`.
 * @template {UIMessage} Message
 * @typedef {OwnOptions & ChatInit<Message>} LiveChatOptions
 */
/**
 * @template {UIMessage} Message
 * @typedef {object} OwnHelpers
 * @property {() => Promise<void>} stop Stops the model, for all tabs. Don't call it when the user only leaves the page.
 * @property {boolean} isAnswering Whether an answer is running, no matter which tab has asked.
 * @property {Ending | null} ending How the latest answer ended. It's `null` before the first answer, and during one.
 * @property {Message | undefined} unsent This tab's question, if it wasn't stored because the chat had changed. The
 *   next question clears it.
 * @property {boolean} isLoading Whether the first load of the chat is still pending.
 * @property {(Error & { status?: number }) | undefined} loadError Why the latest load has failed. Loads repeat every 3
 *   seconds, except after a 4xx status other than 408 or 429.
 */
/**
 * @template {UIMessage} Message
 * @typedef {Omit<UseChatHelpers<Message>, "stop" | "resumeStream"> & OwnHelpers<Message>} LiveChatHelpers
 */
/**
 * The AI SDK's `useChat`, for a chat that `storedChat` serves. It loads the messages, follows a running answer after a
 * reload, and shows the questions and answers of other tabs.
 *
 * ```jsx
 * const chat = useLiveChat({ socket, topic: `answer:${user}:${id}`, api: `/api/chat/${id}` });
 * chat.sendMessage({ text: "Why is the sky blue?" });
 * ```
 *
 * The stored chat replaces any changes that you make with `setMessages`. `regenerate` continues after the last tool that
 * has run, if the answer has an approved tool, has failed or was stopped.
 * @template {UIMessage} [Message=UIMessage]
 * @param {LiveChatOptions<Message>} options
 * @returns {LiveChatHelpers<Message>}
 */
export declare function useLiveChat<Message extends UIMessage = UIMessage>({ socket, topic, api, token, fetch, transport, throttle, ...options }: LiveChatOptions<Message>): LiveChatHelpers<Message>;
