// Decides what a failed attempt means: whether to repeat it, and whether it may have taken effect.

import { NEVER_SENT, WingbeatError } from "./error.js";

const REPEATED_STATUSES = [408, 429, 502, 503, 504];

const MAX_BACKGROUND_DELAY_MS = 10_000;

// `fetch` has no standard way to say why it failed. Node.js and Bun set a code, and Deno has only a message.
const CERTIFICATE_CODE = /CERT|UNABLE_TO_VERIFY|INVALID_CA|INVALID_PURPOSE|HOSTNAME_MISMATCH/;
const CERTIFICATE_MESSAGE = /invalid peer certificate/;
const NOT_CONNECTED_CODE = /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT|ConnectionRefused)$/;
const NOT_CONNECTED_MESSAGE = /client error \(Connect\)/;

/** Why an attempt failed. `Api` turns the last one of a call into a `WingbeatError`. */
export class Failure extends Error {
  /**
   * @param {string} message
   * @param {{ code: string, status?: number, retryAfterMs?: number | null, isTransient?: boolean,
   *   isUncertain?: boolean, isFromHealthyServer?: boolean, cause?: unknown }} details
   */
  constructor(message, details) {
    super(message, { cause: details.cause });
    this.code = details.code;
    this.status = details.status;
    this.retryAfterMs = details.retryAfterMs;
    /** Whether a repetition can succeed. */
    this.isTransient = details.isTransient ?? false;
    /** Whether the server may have carried out the request. */
    this.isUncertain = details.isUncertain ?? false;
    /** Whether Wingbeat itself has responded, and blames the caller. */
    this.isFromHealthyServer = details.isFromHealthyServer ?? false;
  }
}

/** No complete response came before the call's deadline. */
export function timeoutFailure() {
  return new Failure("expected a response within timeoutMs, found none", { code: "timeout", isTransient: true });
}

/**
 * The HTTP client has reported an error.
 * @param {any} error
 * @param {boolean} [isSent] whether the request was written to a connection, if the transport knows that
 */
export function connectionFailure(error, isSent) {
  const reason = error?.cause ?? error;
  const code = String(reason?.code);
  const messages = `${error?.message} ${reason?.message}`;
  const isCertificate = CERTIFICATE_CODE.test(code) || CERTIFICATE_MESSAGE.test(messages);
  const isUnsent = isCertificate || NOT_CONNECTED_CODE.test(code) || NOT_CONNECTED_MESSAGE.test(messages);
  // The original error can hold the bytes of a malformed response, which may repeat the request's headers.
  const cause = Object.assign(new Error(reason?.message || code), { code: reason?.code });
  return new Failure(`the connection to Wingbeat failed: ${cause.message}`, {
    code: "connection",
    isTransient: !isCertificate,
    isUncertain: !isUnsent && isSent !== false,
    cause,
  });
}

/**
 * The response is an error, or does not come from the API.
 * @param {number} status
 * @param {any} body the parsed JSON, if any
 * @param {string | null} retryAfter that header
 */
export function responseFailure(status, body, retryAfter) {
  const isOwn = typeof body?.error === "string" && typeof body.message === "string" && "field" in body;
  // Do not quote another program's response: some error pages repeat the request's headers.
  const message = isOwn ? body.message : `expected a response of Wingbeat's API, found another with status ${status}`;
  return new Failure(message, {
    code: isOwn ? body.error : "connection",
    status,
    retryAfterMs: retryAfterMs(retryAfter),
    isTransient: REPEATED_STATUSES.includes(status),
    // Wingbeat's own 503 says that nothing was sent. Some proxies also return 503 when they lose the response.
    isUncertain: status < 300 || (status >= 500 && !(isOwn && status === 503)),
    isFromHealthyServer: isOwn && status < 500,
  });
}

/**
 * Returns the error that the application gets.
 * @param {unknown} error
 * @param {{ maybeDone: boolean, wasSent: boolean }} call
 */
export function publicError(error, { maybeDone, wasSent }) {
  if (!(error instanceof Failure)) return error;
  const { code, status, retryAfterMs, cause } = error;
  const message = wasSent ? error.message : `${error.message}; ${NEVER_SENT}`;
  return new WingbeatError(message, { code, status, retryAfterMs, maybeDone, cause });
}

/**
 * A proxy's maintenance page may ask for an hour, which would hold up every answer of the process.
 * @param {unknown} error
 */
export function backgroundDelayMs(error) {
  return error instanceof Failure ? Math.min(error.retryAfterMs ?? 0, MAX_BACKGROUND_DELAY_MS) : 0;
}

/** Reads seconds or a date (RFC 9110 §10.2.3). @param {string | null} field */
function retryAfterMs(field) {
  if (field === null) return null;
  if (/^\d+$/.test(field)) return Number(field) * 1000;
  const date = field.endsWith("GMT") ? Date.parse(field) : Number.NaN;
  return Number.isNaN(date) ? null : Math.max(0, date - Date.now());
}
