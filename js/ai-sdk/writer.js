// Writes one answer: passes the application's chunks on as server-sent events, and stores the message that they build.

import { convertToModelMessages } from "ai";

import { AnswerFailed } from "../backend/error.js";
import { openSource } from "../backend/source.js";
import { isApprovedResult, openingChunks, publicChunk, reasonOf, SAFE_ERROR_TEXT } from "./chunks.js";
import { fold } from "./fold.js";
import { record, withMetadata } from "./turns.js";

/** @import { ModelMessage } from "ai" */
/** @import { Ending } from "../backend/lifecycle.js" */
/** @import { Chunk } from "./chunks.js" */
/** @import { Store } from "./store.js" */
/** @import { Turn } from "./stored_chat.js" */
/** @import { Message } from "./turns.js" */

/** @typedef {{ store: Store, maxMs: number, onError: (error: unknown) => void }} Settings */

const ERROR_CHUNK = { type: "error", errorText: SAFE_ERROR_TEXT };
/** The waits between the tries to store an answer's end. They fit into the time that its deadline leaves. */
const STORE_DELAYS_MS = [500, 1000, 2000, 4000];

export class Writer {
  #messages;
  /** The stored message to which the chunks apply. */
  #message;
  #opening;
  #settings;
  /** @type {Chunk[]} the application's chunks so far */
  #chunks = [];
  /** @type {any} the latest error that the SDK has passed to `onError` */
  #error;

  /** @param {Message[]} messages The chat that `accept` has returned. @param {Settings} settings */
  constructor(messages, settings) {
    this.#messages = messages;
    this.#message = /** @type {Message} */ (messages.at(-1));
    this.#opening = openingChunks(this.#message);
    this.#settings = settings;
  }

  /** @returns {string} */
  get answer() {
    return this.#message.metadata.answer;
  }

  /**
   * Yields the answer's events, and throws an `AnswerFailed` if it isn't complete.
   * @param {(turn: Turn<any>) => unknown} generate
   * @param {AbortSignal} stopped
   */
  async *events(generate, stopped) {
    yield this.#opening.map(event).join("");
    const limit = new TimeLimit(this.#settings.maxMs);
    try {
      yield* this.#generate(generate, stopped, limit);
    } catch (error) {
      if (stopped.aborted) return;
      if (limit.signal.aborted) throw new AnswerFailed("timeout");
      yield event(ERROR_CHUNK);
      if (error instanceof AnswerFailed) throw error;
      this.#settings.onError(error);
      throw new AnswerFailed(/** @type {string} */ (reasonOf([ERROR_CHUNK], detailsOf(error))));
    } finally {
      limit.clear();
    }
    const reason = reasonOf(this.#chunks, detailsOf(this.#error));
    if (reason) throw new AnswerFailed(reason);
  }

  /**
   * Stores the chunks so far. It doesn't wait for their source, so a tool that ignores a Stop can't hold it up.
   * @param {Ending} ending
   */
  async end(ending) {
    let message;
    try {
      message = await fold(this.#message, [...this.#opening, ...this.#chunks]);
    } catch (error) {
      await this.#storeEnd(await this.#withResults(), { end: "failed", reason: "error" });
      throw error;
    }
    await this.#storeEnd(message, ending);
  }

  /** Nothing else has the answer, so it must survive a short outage of the database. @param {Message} message @param {Ending} ending */
  async #storeEnd(message, ending) {
    for (const delay of STORE_DELAYS_MS) {
      try {
        return await this.#store(message, ending);
      } catch (error) {
        this.#settings.onError(error);
      }
      await new Promise((resolve) => setTimeout(resolve, delay));
    }
    await this.#store(message, ending);
  }

  /** @param {(turn: Turn<any>) => unknown} generate @param {AbortSignal} stopped @param {TimeLimit} limit */
  async *#generate(generate, stopped, limit) {
    const turn = {
      messages: structuredClone(this.#messages),
      prompt: await promptOf(this.#messages),
      abortSignal: AbortSignal.any([stopped, limit.signal]),
      onError: (/** @type {unknown} */ error) => {
        this.#error = error;
        return SAFE_ERROR_TEXT;
      },
    };
    // The SDK would run an approved tool even with a signal that is already aborted.
    if (stopped.aborted) return;
    const source = openSource(await limit.race(generate(turn)));
    try {
      for (let next = await limit.race(source.next()); !next.done; next = await limit.race(source.next())) {
        const chunk = publicChunk(this.#message, checked(next.value));
        const text = event(chunk);
        this.#chunks.push(chunk);
        if (isApprovedResult(this.#message, chunk)) await this.#storeResults();
        yield text;
      }
    } finally {
      source.close();
    }
  }

  /** Makes the results survive a crash. If that fails, `end` still stores them. */
  async #storeResults() {
    try {
      await this.#store(await this.#withResults(), null);
    } catch (error) {
      this.#settings.onError(error);
    }
  }

  #withResults() {
    const results = this.#chunks.filter((chunk) => isApprovedResult(this.#message, chunk));
    return fold(this.#message, results);
  }

  /** @param {Message} message @param {Ending | null} ending */
  async #store(message, ending) {
    // The application's metadata may have fields with the same names.
    const { answer, deadline } = this.#message.metadata;
    const written = withMetadata(message, { answer, ending, deadline });
    await this.#settings.store.update((stored) => record(stored, written));
  }
}

/** Ends the wait for a model or a tool even if it ignores its signal. */
class TimeLimit {
  #controller = new AbortController();
  signal = this.#controller.signal;
  #timer;

  /** @param {number} milliseconds */
  constructor(milliseconds) {
    const error = new DOMException(`the answer has taken more than ${milliseconds} ms`, "TimeoutError");
    this.#timer = setTimeout(() => this.#controller.abort(error), milliseconds);
  }

  /** Unlike `Promise.race`, this keeps nothing for each chunk. @template T @param {T} work @returns {Promise<Awaited<T>>} */
  race(work) {
    const { signal } = this;
    return new Promise((resolve, reject) => {
      const fail = () => reject(signal.reason);
      if (signal.aborted) fail();
      signal.addEventListener("abort", fail);
      const done = Promise.resolve(work).then(resolve, reject);
      done.then(() => signal.removeEventListener("abort", fail));
    });
  }

  clear() {
    clearTimeout(this.#timer);
  }
}

/** @param {Chunk} chunk */
const event = (chunk) => `data: ${JSON.stringify(chunk)}\n\n`;

/** @param {any} chunk @returns {Chunk} */
function checked(chunk) {
  const isModelChunk = chunk?.type === "text-delta" && typeof chunk.delta !== "string";
  if (typeof chunk?.type === "string" && !isModelChunk) return chunk;
  throw new TypeError("expected UI message chunks from the function that was passed to ask: use toUIMessageStream");
}

/** Providers reject an assistant's message without content, which a Stop can leave. @param {Message[]} messages */
async function promptOf(messages) {
  const prompt = await convertToModelMessages(/** @type {any} */ (messages), { ignoreIncompleteToolCalls: true });
  return prompt.filter((message) => message.role !== "assistant" || hasContent(message));
}

/** @param {ModelMessage} message */
function hasContent({ content }) {
  if (typeof content === "string") return content.trim() !== "";
  return content.some((part) => (part.type === "text" ? part.text.trim() !== "" : part.type !== "reasoning"));
}

/** @param {any} thrown An error of the SDK, which wraps the provider's error after retries. */
function detailsOf(thrown) {
  const error = thrown?.lastError ?? thrown;
  return { code: error?.data?.error?.code, type: error?.data?.error?.type, status: error?.statusCode };
}
