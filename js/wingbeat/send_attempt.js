// One attempt of a `SendQueue`, over a channel or HTTP, and what its result means.

import { throwLater } from "./callbacks.js";
import { Push } from "./push.js";
import { isTemporaryStatus, statusOf } from "./status.js";

/**
 * - `sent`: the server has confirmed the message, and `value` is its reply. Otherwise `value` is the error.
 * - `rejected`: another attempt would fail too.
 * - `delayed`: the network or the server is unavailable, which ends sooner or later.
 * - `crashed`: the server failed on this message, and may do so each time.
 * @typedef {object} Outcome
 * @property {"sent" | "rejected" | "delayed" | "crashed"} kind
 * @property {any} value
 * @property {number} [retryAfterMs] the delay that the server has requested
 * @property {boolean} [isOutOfTime] whether the attempt was on its way when its timeout ended
 */

/** Wingbeat's own reasons for a temporary error. */
const TEMPORARY = /^((room )?(busy|unavailable)|too many rooms|no answer|not saved|unmatched topic|buffer_full)$/;

/** The close code with which a server rejects a message that is too large (RFC 6455 §7.4.1). */
const TOO_LARGE = 1009;

/**
 * @internal
 * @param {unknown} request the value that the application's function has returned
 * @returns {Promise<Outcome>}
 */
export async function outcomeOf(request) {
  if (request instanceof Push) return outcomeOfPush(request);
  const response = /** @type {Response | undefined} */ (request);
  if (typeof response?.text === "function") return outcomeOfResponse(response);
  return mistake(new TypeError("a SendQueue's function must return a push, or the response of fetch"));
}

/**
 * Judges a rejected promise. Wrappers of `fetch` reject for an error status, and `fetch` itself for a network error.
 * @internal
 * @param {any} error
 * @returns {Promise<Outcome>}
 */
export async function outcomeOfError(error) {
  const status = statusOf(error);
  if (!status) return { kind: "delayed", value: error };
  const response = error.response ?? error;
  if (response.bodyUsed === false) return outcomeOfResponse(response);
  // The wrapper has read the body. Keep nothing else of its error, which may hold the request's credentials.
  return outcomeOfStatus(status, error.data ?? response.data, response.headers);
}

/**
 * Rejects a message because of a bug in the page, and reports the bug.
 * @internal
 * @param {unknown} error
 * @returns {Outcome}
 */
export function mistake(error) {
  throwLater(error);
  return { kind: "rejected", value: error };
}

/** @param {Push} push @returns {Promise<Outcome>} */
function outcomeOfPush(push) {
  return new Promise((resolve) => {
    push.whenAnswered(({ status, response }) => {
      // Another push may have been the large one, so the queue tries again, but not forever.
      if (push.closeCode === TOO_LARGE) return resolve({ kind: "crashed", value: { source: "client", reason: "too_large" } });
      const isOutOfTime = status === "timeout" && push.ref !== null && response.reason !== "no_reply";
      resolve({ kind: kindOfReply(push, status, response), value: response, retryAfterMs: response?.retry_after_ms, isOutOfTime });
    });
  });
}

/** @param {Push} push @param {string} status @param {any} response @returns {Outcome["kind"]} */
function kindOfReply(push, status, response) {
  if (status === "ok") return "sent";
  if (status === "timeout") {
    const hasLostOnlyTheChannel = response.reason === "no_reply" && push.channel.socket.isConnected();
    return hasLostOnlyTheChannel ? "crashed" : "delayed";
  }
  if (response?.reason === "room crashed") return "crashed";
  return response?.retry === true || response?.retry_after_ms >= 0 || TEMPORARY.test(response?.reason) ? "delayed" : "rejected";
}

/** @param {Response} response @returns {Promise<Outcome>} */
async function outcomeOfResponse(response) {
  const text = await response.text();
  /** @type {unknown} */
  let body = text;
  try {
    body = JSON.parse(text);
  } catch {
    // After a session has expired, many backends redirect to their login page, which has the status 200.
    if (response.redirected && response.ok) return { kind: "rejected", value: { status: 401, body: "" } };
  }
  if (response.ok) return { kind: "sent", value: body };
  return outcomeOfStatus(response.status, body, response.headers);
}

/** @param {number} status of a failure @param {unknown} body @param {Headers | undefined} headers @returns {Outcome} */
function outcomeOfStatus(status, body, headers) {
  const value = { status, body };
  if (status === 500) return { kind: "crashed", value };
  if (!isTemporaryStatus(status)) return { kind: "rejected", value };
  return { kind: "delayed", value, retryAfterMs: Number(headers?.get?.("Retry-After")) * 1000 };
}
