// The error that a failed call of the HTTP API throws.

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
