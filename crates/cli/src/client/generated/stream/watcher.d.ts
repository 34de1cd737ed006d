import type { Socket } from "../wingbeat.js";
export type AnswerState = {
    /**
     * The answer's ID.
     */
    answer: string;
    /**
     * The ID of the latest attempt, or `""` until a worker has started.
     */
    attempt: string;
    /**
     * How the answer ended, or `null` while it's running.
     */
    end: "ok" | "stopped" | "failed" | null;
    /**
     * Why the answer stopped or failed. The reason is `"lost"` if the worker has gone
     * silent.
     */
    reason: string | null;
};
export type Callback = (answer: AnswerState | null, signal: AbortSignal) => unknown;
/** @import { Socket } from "../wingbeat.js" */
/** @import { StreamError } from "./error.js" */
/** @import { Subscriber } from "./subscription.js" */
/**
 * The state of a topic's latest answer.
 * @typedef {object} AnswerState
 * @property {string} answer The answer's ID.
 * @property {string} attempt The ID of the latest attempt, or `""` until a worker has started.
 * @property {"ok" | "stopped" | "failed" | null} end How the answer ended, or `null` while it's running.
 * @property {string | null} reason Why the answer stopped or failed. The reason is `"lost"` if the worker has gone
 *   silent.
 */
/** @typedef {(answer: AnswerState | null, signal: AbortSignal) => unknown} Callback */
/**
 * Reports the state of a topic's latest answer after joining, after a gap, and whenever the state changes.
 *
 * The callback receives an `AnswerState`, or `null` if the history has no answer. Use it to load the stored chat, and
 * to resume the answer if it's still running.
 *
 * - Calls wait while the socket's `resumableFetch` has a request in progress or is reading this topic. After a Stop,
 *   they wait until the worker has stored its text.
 * - `signal` aborts when a call is outdated, and the resulting error is ignored. Any other error is logged, and the
 *   call is repeated with a growing delay of up to 30 seconds, unless the error has a 4xx status other than 408 or 429.
 * - The call is also repeated, with the same delays, if a `GET` through `resumableFetch` fails or returns 204 while the
 *   answer is running.
 * - If the topic has no history or the server rejects the join, the watcher logs an error to the console.
 * @param {Socket} socket
 * @param {string} topic
 * @param {Callback} callback
 * @returns {() => void} A function that stops watching.
 */
export declare function watchAnswers(socket: Socket, topic: string, callback: Callback): () => void;
