// Decides what a failed attempt means: whether to repeat it, and whether it may have taken effect.

const REPEATED_STATUSES = [408, 429, 502, 503, 504];

// `fetch` has no standard way to say why it failed. Node.js and Bun set a code, and Deno has only a message.
const CERTIFICATE_CODE = /CERT|UNABLE_TO_VERIFY|INVALID_CA|INVALID_PURPOSE|HOSTNAME_MISMATCH/;
const CERTIFICATE_MESSAGE = /invalid peer certificate/;
const NOT_CONNECTED_CODE = /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT|ConnectionRefused)$/;
const NOT_CONNECTED_MESSAGE = /client error \(Connect\)/;

/** Why an attempt failed. `Api` turns the last one of a call into a `WingbeatError`. */
export class Failure extends Error {
  /**
   * @param {string} message
   * @param {{ code: string, status?: number, field?: string | null, retryAfterMs?: number | null,
   *   isTransient?: boolean, isUncertain?: boolean, cause?: unknown }} details
   */
  constructor(message, { code, status, field, retryAfterMs, isTransient = false, isUncertain = false, cause }) {
    super(message, { cause });
    this.code = code;
    this.status = status;
    /** The part of the request that the server blames. */
    this.field = field;
    this.retryAfterMs = retryAfterMs;
    /** Whether a repetition can succeed. */
    this.isTransient = isTransient;
    /** Whether the server may have carried out the request. */
    this.isUncertain = isUncertain;
  }
}

/** No complete response came before the call's deadline. */
export function timeoutFailure() {
  return new Failure("expected a response within timeoutMs, found none", {
    code: "timeout",
    isTransient: true,
    isUncertain: true,
  });
}

/** `fetch` has thrown. @param {any} cause */
export function connectionFailure(cause) {
  const reason = cause?.cause ?? cause;
  const code = String(reason?.code);
  const messages = `${cause?.message} ${reason?.message}`;
  const isCertificate = CERTIFICATE_CODE.test(code) || CERTIFICATE_MESSAGE.test(messages);
  const isUnsent = isCertificate || NOT_CONNECTED_CODE.test(code) || NOT_CONNECTED_MESSAGE.test(messages);
  return new Failure(`the connection to Wingbeat failed: ${reason?.message || code}`, {
    code: "connection",
    isTransient: !isCertificate,
    isUncertain: !isUnsent,
    cause,
  });
}

/**
 * The response is an error, or does not come from the API.
 * @param {Response} response
 * @param {any} body the parsed JSON, if any
 */
export function responseFailure({ status, headers }, body) {
  const isOwn = typeof body?.error === "string" && typeof body.message === "string" && "field" in body;
  // Do not quote another program's response: some error pages repeat the request's headers.
  const message = isOwn ? body.message : `expected a response of Wingbeat's API, found another with status ${status}`;
  return new Failure(message, {
    code: isOwn ? body.error : "connection",
    status,
    field: isOwn ? body.field : null,
    retryAfterMs: retryAfterMs(headers.get("retry-after")),
    isTransient: REPEATED_STATUSES.includes(status),
    // Wingbeat's own 503 says that nothing was sent. Some proxies also return 503 when they lose the response.
    isUncertain: status < 300 || (status >= 500 && !(isOwn && status === 503)),
  });
}

/** Reads seconds or a date (RFC 9110 §10.2.3). @param {string | null} field */
function retryAfterMs(field) {
  if (field === null) return null;
  if (/^\d+$/.test(field)) return Number(field) * 1000;
  const date = field.endsWith("GMT") ? Date.parse(field) : Number.NaN;
  return Number.isNaN(date) ? null : Math.max(0, date - Date.now());
}
