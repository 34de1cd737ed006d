// Connects a `LiveChat` to the SDK's `useChat`.

import { useChat } from "@ai-sdk/react";
import { useEffect, useInsertionEffect, useMemo, useRef, useState } from "react";

import { LiveChat } from "./live_chat.js";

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
export function useLiveChat({ socket, topic, api, token, fetch, transport, throttle = 50, ...options }) {
  if (typeof topic !== "string" || !topic) throw new TypeError(`expected a topic name, got ${JSON.stringify(topic)}`);
  if (typeof api !== "string" || !api) throw new TypeError(`expected the chat's URL as api, got ${JSON.stringify(api)}`);
  if ("chat" in options) throw new TypeError("expected the options of a chat, got `chat`: useLiveChat creates its own");
  const { id = topic, generateId = randomUuid } = options;
  const live = useMemo(() => new LiveChat(topic, options.messages ?? []), [topic, id]);
  const current = useRef({ id, live });

  /** Some versions of the SDK keep a chat's first transport, and others give the latest one to an earlier chat. */
  const ownTransport = /** @type {ChatTransport<Message>} */ ({
    async sendMessages(request) {
      if (request.chatId !== current.current.id) throw new Error("cannot send to a chat that the page has left");
      return current.current.live.send(request);
    },
    reconnectToStream: async () => null,
  });
  const chat = useChat({
    ...options,
    id,
    generateId,
    resume: false,
    throttle,
    experimental_throttle: throttle,
    transport: ownTransport,
    onFinish(result) {
      current.current.live.handleFinish();
      options.onFinish?.(result);
    },
  });

  // This runs before all other effects, including those of children that send a message.
  useInsertionEffect(() => {
    current.current = { id, live };
    live.settings = { chat, api, token, fetch, transport };
  });
  const [rendered, setRendered] = useState({ live, view: live.view });
  // A token that arrives later may allow a join that the server has rejected.
  useEffect(() => (socket ? live.watch(socket) : undefined), [live, socket, Boolean(token)]);
  useEffect(() => live.open((view) => setRendered({ live, view })), [live]);

  const { isRunning, ending, unsent, isLoading, loadError } = rendered.live === live ? rendered.view : live.view;
  const isAnswering = isRunning || chat.status === "submitted" || chat.status === "streaming";
  return {
    ...chat,
    regenerate: live.regenerate,
    stop: live.stop,
    isAnswering,
    ending: isAnswering ? null : ending,
    unsent: /** @type {Message | undefined} */ (unsent),
    isLoading,
    loadError,
  };
}

/** Fits a UUID column, unlike the SDK's IDs. An `http://` page has no `crypto.randomUUID`, and an ID is no secret. */
function randomUuid() {
  const digit = (/** @type {number} */ from, /** @type {number} */ count) => from + Math.floor(Math.random() * count);
  const pattern = "xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx";
  return pattern.replace(/[xy]/g, (place) => (place === "x" ? digit(0, 16) : digit(8, 4)).toString(16));
}
