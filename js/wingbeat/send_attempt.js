// One attempt of a `SendQueue`, over a channel or HTTP, and what its result means.

import { throwLater } from "./callbacks.js";
import { Push } from "./push.js";

/**
 * - `sent`: the server has confirmed the message, and `value` is its reply. Otherwise `value` is the error.
 * - `rejected`: another attempt would fail too.
 * - `delayed`: the network or the server is unavailable, which ends sooner or later.
 * - `crashed`: the server failed on this message, and may do so each time.
 * @typedef {object} Outcome
 * @property {"sent" | "rejected" | "delayed" | "crashed"} kind
 * @property {any} value
 * @property {number} [retryAfterMs] the delay that the server has requested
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
      resolve({ kind: kindOfReply(push, status, response), value: response, retryAfterMs: response?.retry_after_ms });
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
  const { status } = response;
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
  const value = { status, body };
  if (status === 500) return { kind: "crashed", value };
  const isTemporary = status > 500 || status === 408 || status === 429;
  return { kind: isTemporary ? "delayed" : "rejected", value, retryAfterMs: Number(response.headers.get("Retry-After")) * 1000 };
}
