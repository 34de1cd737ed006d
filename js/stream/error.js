// The errors with which the body of an answer fails.

/**
 * @typedef {Error & {
 *   code: "stopped" | "failed" | "superseded" | "silent" | "incomplete" | "no_history" | "refused",
 *   reason: string | null,
 * }} StreamError `reason` is that of the answer's ending, if it has one
 */

/**
 * A Stop gets the name `AbortError`, because SDKs treat such an error as their own Stop.
 * @param {string} topic
 * @param {StreamError["code"]} code
 * @param {string} why
 * @param {string | null} [reason]
 * @returns {StreamError}
 */
export function streamError(topic, code, why, reason = null) {
  const error = Object.assign(new Error(`cannot read the answer in "${topic}": ${why}`), { code, reason });
  if (code === "stopped") error.name = "AbortError";
  return error;
}

/** Returns the error of an aborted request. React Native's signals have no `reason`. @param {AbortSignal} signal */
export function abortError(signal) {
  return signal.reason ?? Object.assign(new Error("the request was aborted"), { name: "AbortError" });
}
