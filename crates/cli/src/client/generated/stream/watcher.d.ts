import type { Socket } from "../wingbeat.js";
export type AnswerState = {
    /**
     * the ID of the topic's latest answer
     */
    answer: string;
    /**
     * the ID of its latest attempt; "" until a worker has started
     */
    attempt: string;
    /**
     * `null` while the answer is running
     */
    end: "ok" | "stopped" | "failed" | null;
    /**
     * why the answer has stopped or failed; "lost" if its worker is silent
     */
    reason: string | null;
};
export type Callback = (answer: AnswerState | null, signal: AbortSignal) => unknown;
/**
 * Calls `callback` with the state of the topic's latest answer, or with `null` if the history has none: after joining,
 * after a gap, and whenever the state changes. The callback loads the stored chat, and resumes a running answer.
 *
 * While this tab asks or reads with `resumableFetch`, the call waits. After a Stop, it waits until the worker has stored
 * its text. `signal` aborts when a call is outdated, and the error that follows is ignored. After any other error, the
 * call is repeated with a growing delay. It is also repeated if a running answer could not be resumed.
 * @param {Socket} socket
 * @param {string} topic
 * @param {Callback} callback
 * @returns {() => void} stops watching
 */
export declare function watchAnswers(socket: Socket, topic: string, callback: Callback): () => void;
