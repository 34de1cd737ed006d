import type { ModelMessage, UIMessage, UIMessageChunk } from "ai";
import type { Api } from "../backend.js";
export type Turn<Message extends UIMessage> = {
    /**
     * The stored chat. It ends with the assistant's message that this answer writes.
     */
    messages: Message[];
    /**
     * The same chat, converted for `streamText`.
     */
    prompt: ModelMessage[];
    /**
     * Aborts after a Stop, after a newer question, and after `maxMs`.
     */
    abortSignal: AbortSignal;
    /**
     * Pass it to `toUIMessageStream`. It finds the ending's reason in the
     * provider's error, and keeps the error's text from pages.
     */
    onError: (error: unknown) => string;
};
export type Changes<Message extends UIMessage> = {
    /**
     * The new and the changed messages. A message's position in the chat never changes.
     */
    changed: Message[];
    /**
     * The IDs of the messages that an edit or a regeneration has removed.
     */
    removed: string[];
};
export type StoredChatOptions<Message extends UIMessage, Version> = {
    /**
     * Returns the stored chat, which has no
     * messages if it's new. If you need two queries, read the version first.
     */
    load: () => MaybePromise<{
        version: Version;
        messages: Message[];
    }>;
    /**
     * If the
     * chat still has `version`, stores the messages with a new version and returns `true`. Otherwise, changes nothing and
     * returns `false`. The check and the write must be atomic.
     */
    save: (version: Version, messages: Message[], changes: Changes<Message>) => MaybePromise<boolean>;
    /**
     * How long an answer may take before it fails with the reason `timeout`. Default: 300,000.
     */
    maxMs?: number;
    /**
     * Keeps a serverless function alive until the answer is stored.
     */
    waitUntil?: (work: Promise<unknown>) => void;
    /**
     * Receives the errors that no response can report, such as a failed save
     * of the answer. Default: `console.error`.
     */
    onError?: (error: unknown) => void;
};
export type MaybePromise<T> = T | PromiseLike<T>;
export type Chunks = ReadableStream<UIMessageChunk> | AsyncIterable<UIMessageChunk>;
export type StoredChat<Message extends UIMessage> = {
    /**
     * Handles a GET, and responds with the messages.
     */
    get: () => Promise<Response>;
    /**
     * Handles
     * the JSON body of a POST. It stores the question or decision, and streams the chunks that `generate` returns. It
     * doesn't call `generate` if the body is invalid (400), or if the page hasn't shown the latest answer (409).
     */
    ask: (body: unknown, generate: (turn: Turn<Message>) => MaybePromise<Chunks>) => Promise<Response>;
    /**
     * Handles the JSON body of a DELETE, and stops the answer that it
     * names. The status is 204, or 400 for an invalid body, or 503 if the Stop can't reach the answer's process.
     */
    stop: (body: unknown) => Promise<Response>;
};
/**
 * The argument that `ask` passes to your `generate` function.
 * @template {UIMessage} Message
 * @typedef {object} Turn
 * @property {Message[]} messages The stored chat. It ends with the assistant's message that this answer writes.
 * @property {ModelMessage[]} prompt The same chat, converted for `streamText`.
 * @property {AbortSignal} abortSignal Aborts after a Stop, after a newer question, and after `maxMs`.
 * @property {(error: unknown) => string} onError Pass it to `toUIMessageStream`. It finds the ending's reason in the
 *   provider's error, and keeps the error's text from pages.
 */
/**
 * How the chat that `save` receives differs from the one that `load` has returned.
 * @template {UIMessage} Message
 * @typedef {object} Changes
 * @property {Message[]} changed The new and the changed messages. A message's position in the chat never changes.
 * @property {string[]} removed The IDs of the messages that an edit or a regeneration has removed.
 */
/**
 * @template {UIMessage} Message
 * @template Version
 * @typedef {object} StoredChatOptions
 * @property {() => MaybePromise<{ version: Version, messages: Message[] }>} load Returns the stored chat, which has no
 *   messages if it's new. If you need two queries, read the version first.
 * @property {(version: Version, messages: Message[], changes: Changes<Message>) => MaybePromise<boolean>} save If the
 *   chat still has `version`, stores the messages with a new version and returns `true`. Otherwise, changes nothing and
 *   returns `false`. The check and the write must be atomic.
 * @property {number} [maxMs] How long an answer may take before it fails with the reason `timeout`. Default: 300,000.
 * @property {(work: Promise<unknown>) => void} [waitUntil] Keeps a serverless function alive until the answer is stored.
 * @property {(error: unknown) => void} [onError] Receives the errors that no response can report, such as a failed save
 *   of the answer. Default: `console.error`.
 */
/** @template T @typedef {T | PromiseLike<T>} MaybePromise */
/** @typedef {ReadableStream<UIMessageChunk> | AsyncIterable<UIMessageChunk>} Chunks */
/**
 * @template {UIMessage} Message
 * @typedef {object} StoredChat
 * @property {() => Promise<Response>} get Handles a GET, and responds with the messages.
 * @property {(body: unknown, generate: (turn: Turn<Message>) => MaybePromise<Chunks>) => Promise<Response>} ask Handles
 *   the JSON body of a POST. It stores the question or decision, and streams the chunks that `generate` returns. It
 *   doesn't call `generate` if the body is invalid (400), or if the page hasn't shown the latest answer (409).
 * @property {(body: unknown) => Promise<Response>} stop Handles the JSON body of a DELETE, and stops the answer that it
 *   names. The status is 204, or 400 for an invalid body, or 503 if the Stop can't reach the answer's process.
 */
/**
 * Returns the routes for one chat of `useLiveChat`. Call it for each request, after you have checked that the user may
 * access the chat.
 *
 * ```js
 * const chat = storedChat(api, `answer:${user}:${id}`, { load, save });
 * if (request.method === "GET") return chat.get();
 * if (request.method === "DELETE") return chat.stop(await request.json());
 * return chat.ask(await request.json(), ({ prompt, abortSignal, onError }) =>
 *   toUIMessageStream({ stream: streamText({ model, prompt, abortSignal }).stream, onError }));
 * ```
 *
 * An answer continues when its page leaves, and asking works while Wingbeat is down.
 * @template {UIMessage} [Message=UIMessage]
 * @template [Version=number]
 * @param {Pick<Api, "respond" | "stopAnswer">} api
 * @param {string} topic The chat's topic, which needs a history.
 * @param {StoredChatOptions<Message, Version>} options
 * @returns {StoredChat<Message>}
 */
export declare function storedChat<Message extends UIMessage = UIMessage, Version = number>(api: Pick<Api, "respond" | "stopAnswer">, topic: string, options: StoredChatOptions<Message, Version>): StoredChat<Message>;
