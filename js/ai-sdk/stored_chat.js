// The three routes of a chat: load it, ask, and stop an answer.

import { UI_MESSAGE_STREAM_HEADERS } from "ai";

import { checkOptions, wrongType } from "../backend/arguments.js";
import { AnswerFailed, WingbeatError } from "../backend/error.js";
import { newId } from "../backend/lifecycle.js";
import { ownTopic } from "../backend/requests.js";
import { BadRequest, parseAsk, parseStop } from "./request.js";
import { Store } from "./store.js";
import { accept, CHAT_HAS_CHANGED, expire, latestOf } from "./turns.js";
import { Writer } from "./writer.js";

/** @import { ModelMessage, UIMessage, UIMessageChunk } from "ai" */
/** @import { Api } from "../backend.js" */

/** How long a worker may take to store its answer after `maxMs`. */
const STORING_MS = 10_000;
/** A timer with a longer delay fires immediately. */
const MAX_TIMER_MS = 2 ** 31 - 1;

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
export function storedChat(api, topic, options) {
  if (typeof api?.respond !== "function") throw wrongType("an Api", api);
  ownTopic(topic);
  checkOptions(options, ["load", "save", "maxMs", "waitUntil", "onError"]);
  const { maxMs = 300_000, waitUntil, onError = console.error } = options;
  if (typeof maxMs !== "number") throw wrongType("maxMs as a number", maxMs);
  if (!(maxMs > 0 && maxMs <= MAX_TIMER_MS)) throw new RangeError(`expected maxMs from 1 to ${MAX_TIMER_MS}, got ${maxMs}`);
  // `respond` would notice these only after the question is stored.
  if (typeof onError !== "function") throw wrongType("onError as a function", onError);
  if (waitUntil !== undefined && typeof waitUntil !== "function") throw wrongType("waitUntil as a function", waitUntil);
  const store = new Store(options.load, options.save);

  async function get() {
    const { messages } = await store.load();
    return Response.json(expire(messages, Date.now()), { headers: { "cache-control": "no-store" } });
  }

  /** Stores a request. The database orders the answers, so this needs no call to Wingbeat. @param {ReturnType<typeof parseAsk>} request */
  async function begin(request) {
    const answer = newId(request.seen ?? "", crypto.randomUUID());
    try {
      return await store.update((stored) => {
        const now = Date.now();
        const metadata = { answer, ending: null, deadline: now + maxMs + STORING_MS };
        return accept(expire(stored, now), request, { id: crypto.randomUUID(), metadata });
      });
    } catch (error) {
      // A save can fail after its commit, and would leave a running answer that nobody writes.
      const messages = await store.load().then((chat) => chat.messages, () => []);
      if (latestOf(messages).answer !== answer) throw error;
      onError(error);
      return messages;
    }
  }

  /** @param {unknown} body @param {(turn: Turn<Message>) => unknown} generate */
  async function ask(body, generate) {
    if (typeof generate !== "function") throw wrongType("a function that returns the answer's chunks", generate);
    const messages = await begin(parseAsk(body));
    if (!messages) return new Response(CHAT_HAS_CHANGED, { status: 409 });

    const writer = new Writer(messages, { store, maxMs, onError });
    const stream = api.respond({ topic, answer: writer.answer }, (stopped) => writer.events(generate, stopped), {
      onEnd: (ending) => writer.end(ending),
      // An `AnswerFailed` only carries the reason, which is stored.
      onError: (error) => error instanceof AnswerFailed || onError(error),
      waitUntil,
    });
    return new Response(stream, { headers: UI_MESSAGE_STREAM_HEADERS });
  }

  /** @param {unknown} body */
  async function stop(body) {
    const answer = parseStop(body);
    const latest = latestOf((await store.load()).messages);
    try {
      if (latest.answer === answer && !latest.ending) await api.stopAnswer({ topic, answer });
    } catch (error) {
      if (!(error instanceof WingbeatError)) throw error;
      onError(error);
      return new Response("wingbeat: the Stop has not reached the answer", { status: 503 });
    }
    return new Response(null, { status: 204 });
  }

  return {
    get,
    ask: (body, generate) => ask(body, generate).catch(refuse),
    stop: (body) => stop(body).catch(refuse),
  };
}

/** @param {unknown} error */
function refuse(error) {
  if (error instanceof BadRequest) return new Response(error.message, { status: 400 });
  throw error;
}
