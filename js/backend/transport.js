// What carries a request to the server: Node's HTTP client, `fetch`, or the fake. This file has what they share.

import { singleSecret, wrongType } from "./arguments.js";
import { responseFailure } from "./failure.js";
import { classOf } from "../wingbeat/json.js";

/** The server ends a page of a list at about 1 MiB, so only another program's response is this large. */
export const MAX_RESPONSE_BYTES = 16 * 1024 * 1024;

/**
 * @typedef {object} ApiRequest
 * @property {string} route such as `batch`, or `topic?topic=a`
 * @property {string} [body] JSON; a request without a body is a GET
 * @property {string} [idempotencyKey]
 * @property {boolean} [isRead] whether it changes nothing, although it has a body
 */
/**
 * How an attempt ended: with the JSON object of a successful response, or with an error. An error that is not a
 * `Failure` reaches the application at once, and unchanged.
 * @typedef {{ json: any } | { error: unknown }} Outcome
 */
/**
 * @typedef {object} Attempt
 * @property {boolean} isSent whether the request may have been written to a connection
 * @property {() => void} abort
 * @property {() => void} [unref] lets the process exit before the attempt has ended
 */
/**
 * @typedef {object} Transport
 * @property {(request: ApiRequest, report: (outcome: Outcome) => void) => Attempt} start makes one attempt, and calls
 *   `report` after it has returned
 * @property {() => string} newKey returns an idempotency key, which begins with eight random hex digits
 * @property {boolean} [isShareable] whether answers may share requests and timers. An edge runtime ties both to the
 *   incoming request that has started them.
 * @property {import("./poller.js").Poller} [poller] replaces the polling and all pauses of answers, in the fake
 * @property {() => void} [closeIdle] closes the connections that are not in use
 * @property {(request: ApiRequest) => Promise<void> | undefined} [announce] tells a web framework about a call
 */

/** Returns the URL below which the routes are. @param {unknown} url */
export function apiUrl(url) {
  const expected = "the server's URL, such as http://127.0.0.1:4000";
  if (!["String", "URL"].includes(classOf(url))) throw wrongType(expected, url);
  const parsed = parseUrl(`${url}`);
  if (!parsed || !["http:", "https:"].includes(parsed.protocol) || `${url}`.split("://").length > 2) {
    throw new TypeError(`expected ${expected}, found text that is not one URL with http or https`);
  }
  if (parsed.username || parsed.password || parsed.search || parsed.hash) {
    throw new TypeError(`expected ${expected}, found a URL with a user, a password, a query or a fragment`);
  }
  return new URL(`${parsed.origin}${parsed.pathname.replace(/\/+$/, "")}/api/`);
}

/** Returns the value of the `Authorization` header. @param {unknown} apiKey */
export function authorization(apiKey) {
  const key = singleSecret("an API key", apiKey);
  // Check this here, because the error of `fetch` would quote the header.
  if (!/^[!-~]+$/.test(key)) {
    const found = key === "" ? "an empty string" : "a space or another character";
    throw new TypeError(`expected an API key of visible ASCII characters, found ${found}`);
  }
  return `Bearer ${key}`;
}

/**
 * @param {number} status
 * @param {string} body empty if it was too large
 * @param {() => string | null | undefined} retryAfter reads that header
 * @returns {Outcome}
 */
export function responseOutcome(status, body, retryAfter) {
  const json = parseObject(body);
  if (status === 200 && json !== undefined) return { json };
  return { error: responseFailure(status, json, retryAfter() ?? null) };
}

/**
 * Whether `fetch` has thrown to tell Next.js or React that a page cannot be prerendered. Such a signal must reach the
 * framework unchanged.
 * @param {any} error
 */
export const isSignal = (error) => typeof error?.digest === "string" || error?.$$typeof !== undefined;

/** The error of `new URL` would quote the text, which may be a secret. @param {string} text */
function parseUrl(text) {
  try {
    return new URL(text);
  } catch {
    return undefined;
  }
}

/** @param {string} text */
function parseObject(text) {
  try {
    return text.trimStart().startsWith("{") ? JSON.parse(text) : undefined;
  } catch {
    return undefined;
  }
}
