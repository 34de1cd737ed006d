// The errors with which the body of an answer fails.

/**
 * The error with which a `resumableFetch` body fails if the answer isn't complete.
 *
 * The `code` is one of the following:
 *
 * - `stopped`: The answer was stopped. The error's name is `AbortError`, which the AI SDK treats as its own Stop.
 * - `failed`: The worker reported an error.
 * - `superseded`: A newer question or a retry replaced the text so far.
 * - `incomplete`: Part of the answer is missing from the topic's history. You get this error when the answer ends. It
 *   also occurs if the page leaves 16 MiB of the body unread.
 * - `silent`: Nothing arrived for `silenceMs`. Either the worker died or is still queued, or the history expired. With
 *   a watcher on the topic, the limit is 5 seconds once the history has dropped the answer.
 * - `unreachable`: The page couldn't join the topic in time, so load the stored answer. The worker keeps running.
 * - `no_history`: The topic doesn't have history enabled.
 * - `refused`: The server rejected the join, or the channel was closed, for example by a kick. A temporary rejection
 *   only delays the answer.
 *
 * `reason` is the reason from the answer's ending, if it has one. The `message` is a sentence that you can show to
 * users, and `cause` is an error with the details for your logs.
 * @typedef {Error & {
 *   code: "stopped" | "failed" | "superseded" | "silent" | "incomplete" | "unreachable" | "no_history" | "refused",
 *   reason: string | null,
 * }} StreamError
 */

/** Pages show the message of an error to users, who know nothing of topics and pieces. */
const MESSAGES = {
  stopped: "The answer was stopped.",
  failed: "The answer couldn't be completed.",
  superseded: "The answer was replaced by a newer one.",
  incomplete: "Part of the answer didn't arrive.",
  silent: "The answer stopped arriving.",
  unreachable: "The answer can't be shown live, because there's no connection.",
  no_history: "The answer can't be shown live.",
  refused: "You don't have access to this answer.",
};

/**
 * A Stop gets the name `AbortError`, because SDKs treat such an error as their own Stop.
 * @param {string} topic
 * @param {StreamError["code"]} code
 * @param {string} why
 * @param {string | null} [reason]
 * @returns {StreamError}
 */
export function streamError(topic, code, why, reason = null) {
  const cause = new Error(`cannot read the answer in "${topic}": ${why}`);
  const error = Object.assign(new Error(MESSAGES[code], { cause }), { code, reason });
  if (code === "stopped") error.name = "AbortError";
  return error;
}

/** Returns the error of an aborted request. React Native's signals have no `reason`. @param {AbortSignal} signal */
export function abortError(signal) {
  return signal.reason ?? Object.assign(new Error("the request was aborted"), { name: "AbortError" });
}
