// Reads one answer from several sources that have the same chunks, and takes each chunk from the one that has it first.

import { NAME_CHUNK } from "./chunks.js";

/** @import { Chunk } from "./chunks.js" */

/**
 * @typedef {object} Listener
 * @property {(answer: string) => void} onName
 * @property {() => void} onChunk
 * @property {(outcome: Outcome) => void} onEnd
 */
/**
 * `whole` means that the answer has finished and is stored. `failed` means that the request has failed before the
 * answer was named. No other error of a source reaches the SDK.
 * @typedef {"whole" | "cut" | "failed"} Outcome
 */

/** The SDK reports no error for this one, and sends nothing automatically after it. */
const quietEnd = () => Object.assign(new Error("the answer has ended early"), { name: "AbortError" });

export class Reading {
  #abort = new AbortController();
  /** Aborts when the reading has ended. */
  signal = this.#abort.signal;
  /** @type {ReadableStreamDefaultController<any> | undefined} */
  #output;
  /** The chunks for the SDK. */
  stream = new ReadableStream({
    start: (controller) => {
      this.#output = controller;
    },
    cancel: () => {
      this.#output = undefined;
      this.cut();
    },
  });
  #role;
  #listener;
  #sources = 0;
  #chunks = 0;
  /** @type {Chunk | undefined} the error, or else `finish`, which decides how the stream ends */
  #verdict;
  #isNamed = false;
  #isStopped = false;

  /**
   * @param {"asker" | "follower"} role Only the tab that has asked gets the model's error. Others get just the ending,
   *   as after a reload.
   * @param {Listener} listener
   */
  constructor(role, listener) {
    this.#role = role;
    this.#listener = listener;
  }

  /**
   * Reads a source from its first chunk. Resolves with the source's error, if any.
   * @param {Promise<ReadableStream<any>>} source
   * @returns {Promise<any>}
   */
  async add(source) {
    this.#sources += 1;
    let error;
    try {
      const reader = (await source).getReader();
      for (let count = 1; !this.signal.aborted; count++) {
        const { done, value } = await reader.read();
        if (done) break;
        if (count > this.#chunks && !this.signal.aborted) this.#take(value);
      }
      // The backend closes a source only after it has stored the answer. A proxy may close it sooner.
      if (this.#verdict) this.#end(this.#verdict.type === "finish" && !this.#isStopped ? "whole" : "cut");
    } catch (thrown) {
      error = thrown;
    }
    this.#sources -= 1;
    const hasRequestFailed = error && this.#role === "asker" && !this.#isNamed;
    if (this.#sources === 0) this.#end(hasRequestFailed ? "failed" : "cut", error);
    return error;
  }

  /** The first chunk or the stored chat has named the answer. @param {string} answer */
  handleName(answer) {
    this.#isNamed = true;
    this.#listener.onName(answer);
  }

  /** The user has pressed Stop, so the SDK must not continue the answer, even if it was complete by then. */
  handleStop() {
    this.#isStopped = true;
  }

  cut() {
    this.#end("cut");
  }

  /** Gives up on a request that has no answer yet. @param {Error} error */
  fail(error) {
    this.#end("failed", error);
  }

  /** @param {Chunk} chunk */
  #take(chunk) {
    this.#chunks += 1;
    if (chunk.type === "error" || chunk.type === "finish") {
      if (this.#verdict?.type !== "error") this.#verdict = chunk;
    }
    if (chunk.type === NAME_CHUNK) this.handleName(chunk.data.answer);
    // The SDK stops reading at an error, and the backend has yet to store the answer.
    else if (chunk.type !== "error") this.#output?.enqueue(chunk);
    this.#listener.onChunk();
  }

  /** @param {Outcome} outcome @param {unknown} [error] */
  #end(outcome, error) {
    if (this.signal.aborted) return;
    this.#abort.abort();
    this.#listener.onEnd(outcome);
    const reportsError = this.#verdict?.type === "error" && this.#role === "asker";
    if (reportsError) this.#output?.enqueue(this.#verdict);
    if (reportsError || outcome === "whole") this.#output?.close();
    else this.#output?.error(outcome === "failed" ? error : quietEnd());
  }
}
