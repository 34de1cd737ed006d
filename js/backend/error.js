// The error that a failed call of the HTTP API throws, and the one that gives a failed answer its reason.

import { text } from "./arguments.js";

/** Ends the message of an error if no attempt was written to a connection. */
export const NEVER_SENT = "the request was never sent";

/** A call of the HTTP API is invalid, or has failed after the retries that the rules allow. */
export class WingbeatError extends Error {
  /**
   * @param {string} message
   * @param {{ code: string, status?: number | null, retryAfterMs?: number | null, maybeDone?: boolean,
   *   cause?: unknown }} details
   */
  constructor(message, { code, status = null, retryAfterMs = null, maybeDone = false, cause }) {
    super(message, cause === undefined ? undefined : { cause });
    this.name = "WingbeatError";
    /** The server's `error`, such as `invalid`. If Wingbeat did not answer, `connection` or `timeout`. */
    this.code = code;
    /**
     * The HTTP status of the last response, which may be a proxy's; `null` if there was none. An invalid call is not
     * sent, and has the status that the server would return.
     */
    this.status = status;
    /** How long the server asked callers to wait; `null` if it did not ask. */
    this.retryAfterMs = retryAfterMs;
    /** Whether the call may have taken effect, in whole or in part, even though it failed. */
    this.maybeDone = maybeDone;
  }
}

/** Throw this in the iterator of `stream` to tell pages why the answer failed. They see no other error's text. */
export class AnswerFailed extends Error {
  /** @param {string} reason @param {{ cause?: unknown }} [options] */
  constructor(reason, options) {
    super(text("a reason", reason), options);
    this.name = "AnswerFailed";
    /** A short code that the page can turn into a message, such as `quota`. Pages get its first 256 bytes. */
    this.reason = this.message;
  }
}
