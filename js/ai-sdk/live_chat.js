// Keeps the state of an AI SDK chat equal to the stored chat and its running answer. It uses no framework.

import { watchAnswers } from "../stream.js";
import { ask, isOutdated, isTemporary, loadChat, readTopic, stopAnswer, stopRequest } from "./calls.js";
import { merge, respondsTo } from "./merge.js";
import { Reading } from "./reading.js";
import { close, isQuestion, keptParts, latestOf, supersede } from "./turns.js";

/** @import { Ending } from "../backend/lifecycle.js" */
/** @import { AnswerState, TopicToken } from "../stream.js" */
/** @import { Socket } from "../wingbeat.js" */
/** @import { Backend, CallError, SdkRequest } from "./calls.js" */
/** @import { Outcome } from "./reading.js" */
/** @import { Message } from "./turns.js" */

/**
 * A request of this page whose answer has no name yet.
 * @typedef {{ message: Message, isStopWanted: boolean, post: AbortController }} Ask
 */
/**
 * The states of the page.
 *
 * | state | meaning | a load of the chat |
 * |---|---|---|
 * | `idle` | It shows the stored chat. | is shown, and a running answer is followed |
 * | `asking` | Its request awaits the first chunk. | names its answer, or ends the request if it has another |
 * | `failed` | Its request has failed, and stays for the SDK's Retry. | is shown only if it has a newer answer |
 * | `refused` | Its request has ended without an answer or an error. | is shown |
 * | `reading` | It reads the answer `seen`. | ends the reading if that answer has ended |
 * | `waiting` | It has read what it could of that answer, and waits until it's stored. | is shown |
 * @typedef {{ name: "idle" }
 *   | { name: "asking", ask: Ask, reading: Reading }
 *   | { name: "failed" | "refused", ask: Ask }
 *   | { name: "reading", reading: Reading }
 *   | { name: "waiting", isWhole: boolean }} State
 */
/**
 * @typedef {object} View
 * @property {boolean} isRunning
 * @property {Ending | null} ending
 * @property {Message | undefined} unsent
 * @property {boolean} isLoading
 * @property {CallError | undefined} loadError
 */
/**
 * The functions of the SDK's chat that this class calls.
 * @typedef {object} SdkChat
 * @property {(change: (messages: any[]) => any[]) => void} setMessages
 * @property {(message: undefined, options: any) => unknown} sendMessage
 * @property {(options: any) => unknown} regenerate
 * @property {() => unknown} stop
 * @property {() => void} clearError
 */
/** @typedef {Backend & { chat: SdkChat, token?: TopicToken }} Settings */

/** While an answer is running and nothing arrives, the page loads the chat this often. */
const POLL_MS = 3000;
/** The same while the page can read the topic, which normally tells it everything. */
const CONNECTED_POLL_MS = 15_000;
const STOP_RETRY_MS = 1000;
/** After a Stop, a request may take this long to get an answer before it fails. */
const STOP_WAIT_MS = 10_000;
/** The ID of a message that only passes the kept parts of a regeneration to the SDK. */
const KEPT_ID = "wingbeat:kept";

/** @type {State} */
const IDLE = { name: "idle" };

export class LiveChat {
  /** @type {View} */
  view = { isRunning: false, ending: null, unsent: undefined, isLoading: true, loadError: undefined };
  /** Those of the latest render, which the hook sets before it calls any method. */
  settings = /** @type {Settings} */ ({});
  #topic;
  /** @type {State} */
  #state = IDLE;
  /** The latest answer that this page has shown. The backend refuses a request that names another. */
  #seen;
  /** @type {Message[]} the chat of the latest load that was shown */
  #stored = [];
  /** @type {{ answer: string, ending: Ending } | undefined} an early end that the stored chat lacks if the worker has died */
  #heard;
  /** @type {Map<string, Message>} the questions that were sent and may not be stored, by ID */
  #unconfirmed = new Map();
  /** @type {((view: View) => void) | undefined} set while the chat is open */
  #onChange;
  /** @type {Socket | undefined} */
  #socket;
  /** The number of the only load whose result still counts. */
  #loads = 0;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;

  /** @param {string} topic @param {Message[]} messages those that the page starts with */
  constructor(topic, messages) {
    this.#topic = topic;
    this.#seen = latestOf(messages).answer;
  }

  /** Loads the chat, and keeps it current until the returned function is called. @param {(view: View) => void} onChange */
  open(onChange) {
    this.#onChange = onChange;
    onChange(this.view);
    this.#load();
    return () => {
      this.#onChange = undefined;
      this.#interrupt();
      const state = this.#state;
      if ("ask" in state && state.ask.isStopWanted) stopRequest(this.settings, state.ask.message, this.#seen);
      this.#state = IDLE;
    };
  }

  /** Listens to the topic until the returned function is called. @param {Socket} socket */
  watch(socket) {
    const latestToken = (/** @type {boolean | undefined} */ skipCache) => {
      const { token = "" } = this.settings;
      return typeof token === "function" ? token(skipCache) : token;
    };
    const token = this.settings.token ? latestToken : undefined;
    const unwatch = watchAnswers(socket, this.#topic, (state) => this.#handleTopicState(state), { token });
    this.#socket = socket;
    if (this.#state.name === "reading") this.#readTopic(this.#state.reading);
    return () => {
      this.#socket = undefined;
      unwatch();
    };
  }

  /** Acts as the SDK's transport. @param {SdkRequest} request @returns {Promise<ReadableStream<any>>} */
  async send(request) {
    const { metadata, abortSignal } = request;
    // The SDK repeats the metadata of `#follow` in the automatic request after it.
    const isFollowing = metadata instanceof Reading && !metadata.signal.aborted;
    const reading = isFollowing ? metadata : this.#newReading("asker");
    abortSignal?.addEventListener("abort", () => reading.cut());
    if (isFollowing) return reading.stream;
    const own = { ...request, metadata: metadata instanceof Reading ? undefined : metadata };
    if (request.messages.at(-1)?.id === KEPT_ID) {
      // The SDK has copied the parts into the message that it will write.
      this.settings.chat.setMessages((shown) => shown.filter(({ id }) => id !== KEPT_ID));
      Object.assign(own, { trigger: "regenerate-message", messageId: undefined, messages: request.messages.slice(0, -1) });
    }
    this.#ask(reading, own);
    return reading.stream;
  }

  /**
   * The SDK's own function starts with an empty message, so the parts that the backend keeps would appear only at the end.
   * @param {{ messageId?: string }} [options]
   */
  regenerate = async (options = {}) => {
    const { chat } = this.settings;
    const isCurrent = !("reading" in this.#state) && latestOf(this.#stored).answer === this.#seen;
    let keepsParts = false;
    chat.setMessages((shown) => {
      const position = options.messageId ? shown.findIndex(({ id }) => id === options.messageId) : shown.length - 1;
      const before = shown.slice(0, shown[position]?.role === "assistant" ? position : position + 1);
      const parts = isCurrent && before.length > 0 ? keptParts(this.#stored, before.at(-1)) : [];
      keepsParts = parts.length > 0;
      return keepsParts ? [...before, { id: KEPT_ID, role: "assistant", parts }] : shown;
    });
    if (keepsParts) await chat.sendMessage(undefined, { ...options, messageId: KEPT_ID });
    else await chat.regenerate(options);
  };

  /** The SDK has finished with a stream, and no longer changes the messages. */
  handleFinish() {
    this.#loadUnlessReading();
  }

  stop = async () => {
    const state = this.#state;
    if ("ask" in state) state.ask.isStopWanted = true;
    // A Stop has to name its answer. Aborting the request would leave the model running.
    if (state.name === "asking") return this.#limitWait(state);
    if (state.name === "reading") state.reading.handleStop();
    else {
      // The SDK may be preparing a request. If it drops a decision, the next load has to restore the buttons.
      this.settings.chat.stop();
      if (!("ask" in state)) this.#state = { name: "waiting", isWhole: false };
    }
    if (this.view.isRunning && this.#seen) await this.#stopAnswer(this.#seen);
    this.#loadUnlessReading();
  };

  /** If the request still arrives after it has failed, a load stops its answer. @param {State & { name: "asking" }} state */
  #limitWait(state) {
    setTimeout(() => {
      if (this.#state !== state) return;
      state.reading.fail(new Error("The server didn't respond."));
      state.ask.post.abort();
    }, STOP_WAIT_MS);
  }

  /** Repeats the request until the backend has confirmed it, or the answer has ended. @param {string} answer */
  async #stopAnswer(answer) {
    do {
      try {
        await stopAnswer(this.settings, answer);
        if (answer === this.#seen) this.#heard = { answer, ending: { end: "stopped", reason: "user" } };
        return;
      } catch (error) {
        if (!isTemporary(/** @type {CallError} */ (error))) return console.error("wingbeat: cannot stop the answer:", error);
      }
      await new Promise((resolve) => setTimeout(resolve, STOP_RETRY_MS));
    } while (this.#onChange && answer === this.#seen && this.view.isRunning);
  }

  /** @param {Reading} reading @param {SdkRequest} request */
  async #ask(reading, request) {
    this.#interrupt();
    if ("ask" in this.#state) this.#state.ask.post.abort();
    const message = /** @type {Message} */ (request.messages.at(-1));
    const post = new AbortController();
    this.#state = { name: "asking", ask: { message, isStopWanted: false, post }, reading };
    // The response may stall although the backend has accepted the request.
    this.#loadLater();
    if (message.role === "user") {
      this.#unconfirmed.set(message.id, message);
      this.#show({ unsent: undefined });
    }
    this.#show({ ending: null });
    const error = await reading.add(this.#post(reading, request, post));
    // Either the answer was stopped, or a proxy has closed the response and the topic has the rest.
    if (!error && !reading.signal.aborted) this.#load();
  }

  /** @param {Reading} reading @param {SdkRequest} request @param {AbortController} post */
  async #post(reading, request, post) {
    try {
      const chunks = await ask(this.settings, { ...request, abortSignal: post.signal }, this.#seen);
      // Until now, the request had to outlive its reading, so that a user who leaves the chat doesn't lose the question.
      if (reading.signal.aborted) post.abort();
      else reading.signal.addEventListener("abort", () => post.abort());
      return chunks;
    } catch (error) {
      if (isOutdated(error)) reading.cut();
      throw error;
    }
  }

  /** Unlike `resumeStream`, `sendMessage` continues the stored message in every version of the SDK. @param {Message} message */
  #follow(message) {
    const reading = this.#newReading("follower");
    this.#state = { name: "reading", reading };
    this.#readTopic(reading);
    this.settings.chat.sendMessage(undefined, { messageId: message.id, metadata: reading });
  }

  /** @param {"asker" | "follower"} role */
  #newReading(role) {
    return new Reading(role, {
      onName: (answer) => this.#handleName(answer),
      onChunk: () => this.#handleChunk(),
      onEnd: (outcome) => this.#handleReadingEnd(outcome),
    });
  }

  /** @param {Reading} reading */
  async #readTopic(reading) {
    const answer = this.#seen;
    if (!this.#socket || !answer) return;
    const error = await reading.add(readTopic(this.#socket, { topic: this.#topic, answer }, reading.signal));
    if (error?.code === "stopped") this.#heard = { answer, ending: { end: "stopped", reason: error.reason } };
  }

  /** @param {string} answer */
  #handleName(answer) {
    if (this.#state.name !== "asking") return;
    const { ask, reading } = this.#state;
    this.#state = { name: "reading", reading };
    this.#seen = answer;
    this.#unconfirmed.delete(ask.message.id);
    // The backend has done the same, and the page loads the chat only after this answer.
    if (ask.message.role === "user") this.settings.chat.setMessages(supersede);
    // The backend has accepted `seen`, so the page has the current chat even if it hasn't loaded it.
    this.#show({ isRunning: true, isLoading: false });
    this.#readTopic(reading);
    if (ask.isStopWanted) this.stop();
  }

  /** The reading is alive, so a load that is under way must not cut it just before its end. */
  #handleChunk() {
    this.#loads += 1;
    this.#loadLater();
  }

  /** @param {Outcome} outcome */
  #handleReadingEnd(outcome) {
    const state = this.#state;
    if (state.name === "asking") this.#state = { name: outcome === "failed" ? "failed" : "refused", ask: state.ask };
    else this.#state = { name: "waiting", isWhole: outcome === "whole" };
    // Early versions of the SDK skip `onFinish` if two requests have overlapped.
    this.#loadLater();
  }

  /** @param {AnswerState | null} state */
  #handleTopicState(state) {
    if (state?.end && state.end !== "ok") {
      this.#heard = { answer: state.answer, ending: { end: state.end, reason: state.reason } };
    } else if (state && state.answer === this.#heard?.answer && this.#heard.ending.reason === "lost") {
      // The worker was only silent, so the page follows its answer again.
      this.#heard = undefined;
      if (this.#state.name === "waiting") this.#state = IDLE;
    }
    // The end of the reading has already caused a load.
    if (this.#state.name === "waiting" && this.#state.isWhole && state?.answer === this.#seen) return;
    this.#loadUnlessReading();
  }

  /** Ends the reading and the loads. */
  #interrupt() {
    if ("reading" in this.#state) this.#state.reading.cut();
    this.#loads += 1;
    clearTimeout(this.#timer);
  }

  #loadUnlessReading() {
    if (!("reading" in this.#state)) this.#load();
  }

  /** @param {number} [quietMs] how long nothing has arrived when the timer fires */
  #loadLater(quietMs = POLL_MS) {
    clearTimeout(this.#timer);
    if (!this.#onChange) return;
    this.#timer = setTimeout(() => {
      const canWait = this.#state.name === "reading" && this.#socket?.isConnected() && quietMs < CONNECTED_POLL_MS;
      if (canWait) this.#loadLater(quietMs + POLL_MS);
      else this.#load();
    }, POLL_MS);
  }

  async #load() {
    if (!this.#onChange) return;
    clearTimeout(this.#timer);
    const load = ++this.#loads;
    let stored;
    try {
      stored = await loadChat(this.settings);
    } catch (error) {
      if (load === this.#loads) this.#handleLoadError(/** @type {CallError} */ (error));
      return;
    }
    if (load !== this.#loads) return;
    this.#handleChat(stored);
    this.#show({ isLoading: false, loadError: undefined });
  }

  /** @param {CallError} loadError */
  #handleLoadError(loadError) {
    this.#show({ isLoading: false, loadError });
    // The page can't learn the ending, but it need not wait for an answer that it has read to the end.
    const isOver = this.#state.name === "waiting" && this.#state.isWhole;
    if (isOver || !isTemporary(loadError)) this.#show({ isRunning: false });
    if (isTemporary(loadError)) this.#loadLater();
  }

  /** @param {Message[]} stored */
  #handleChat(stored) {
    const state = this.#state;
    const { answer, ending: storedEnding } = latestOf(stored);
    const isNew = answer !== this.#seen;
    const isOpen = answer !== null && storedEnding === null;
    const heard = isOpen && this.#heard?.answer === answer ? this.#heard.ending : null;
    const isRunning = isOpen && !heard;
    if (isOpen || state.name === "asking") this.#loadLater();

    if (state.name === "asking") {
      if (!isNew) return;
      const { ask, reading } = state;
      reading.signal.addEventListener("abort", () => ask.post.abort());
      // The response may only be slow, so the page keeps it, and adds the topic.
      if (answer && isRunning && respondsTo(stored, ask.message)) reading.handleName(answer);
      else reading.cut();
      return;
    }
    if (state.name === "reading") {
      if (isNew || !isRunning) state.reading.cut();
      return;
    }
    if (state.name === "failed" && !isNew) return this.#show({ isRunning });

    const { chat } = this.settings;
    const last = /** @type {Message} */ (stored.at(-1));
    const follows = isRunning && (isNew || state.name !== "waiting");
    const keepsReplies = !isNew && (state.name === "idle" || (state.name === "waiting" && state.isWhole));
    const current = heard ? [...stored.slice(0, -1), close(last, heard)] : stored;
    chat.setMessages((shown) => {
      // The topic has all chunks of a running answer, so the page's copy of its message must go.
      const kept = follows ? shown.filter(({ id }) => id !== last.id) : shown;
      return merge(current, kept, { keepsReplies });
    });
    if (isNew) chat.clearError();
    this.#seen = answer;
    this.#stored = stored;
    this.#state = isOpen ? { name: "waiting", isWhole: false } : IDLE;
    this.#reportUnsent(stored);
    this.#show({ isRunning, ending: storedEnding ?? heard });
    if (!follows) return;
    this.#follow(last);
    // The request has arrived, although its response was lost.
    if ("ask" in state && state.ask.isStopWanted && respondsTo(stored, state.ask.message)) this.stop();
  }

  /** @param {Message[]} stored */
  #reportUnsent(stored) {
    for (const question of this.#unconfirmed.values()) {
      if (!stored.some((message) => isQuestion(message, question))) this.#show({ unsent: question });
    }
    this.#unconfirmed.clear();
  }

  /** @param {Partial<View>} fields */
  #show(fields) {
    const view = { ...this.view, ...fields };
    const names = /** @type {(keyof View)[]} */ (Object.keys(fields));
    if (names.every((name) => view[name] === this.view[name])) return;
    this.view = view;
    this.#onChange?.(view);
  }
}
