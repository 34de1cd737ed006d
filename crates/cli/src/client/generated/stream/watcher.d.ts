import type { Socket } from "../wingbeat.js";
import type { TopicToken } from "./token.js";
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
 * - If the page can't reach Wingbeat, the callback receives `null`, so that the page still loads the stored chat. That
 *   happens 10 seconds after the start, when a body fails with `unreachable`, and after each minute without the topic.
 *   The time doesn't run while the page is hidden or offline, or after `socket.disconnect()`.
 * - If the topic has no history or the server rejects the join, the watcher logs an error to the console.
 * @param {Socket} socket
 * @param {string} topic
 * @param {Callback} callback
 * @param {{token?: TopicToken}} [options] `token` is a topic token, or a function that returns one. Pass it if the
 *   socket's token doesn't allow the topic, as in a shared chat.
 * @returns {() => void} A function that stops watching.
 */
export declare function watchAnswers(socket: Socket, topic: string, callback: Callback, { token }?: {
    token?: TopicToken;
}): () => void;
