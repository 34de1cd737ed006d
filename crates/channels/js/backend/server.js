// Sends one HTTP request to a Wingbeat server, and reads the response.

import { singleSecret, wrongType } from "./arguments.js";
import { connectionFailure, responseFailure, timeoutFailure } from "./failure.js";

/** The server ends a page of a list at about 1 MiB, so only another program's response is this large. */
const MAX_RESPONSE_BYTES = 16 * 1024 * 1024;

/**
 * @typedef {object} ApiRequest
 * @property {string} route such as `batch`, or `topic?topic=a`
 * @property {string} [body] JSON; a request without a body is a GET
 * @property {string} [idempotencyKey]
 */

export class Server {
  #base;
  #key;

  /** @param {string | URL} url @param {string} key */
  constructor(url, key) {
    this.#base = `${baseUrl(url)}/api/`;
    this.#key = singleSecret("an API key", key);
    // Check this here, because the error of `fetch` would quote the header.
    if (!/^[!-~]+$/.test(this.#key)) {
      const found = this.#key === "" ? "an empty string" : "a space or another character";
      throw new TypeError(`expected an API key of visible ASCII characters, found ${found}`);
    }
  }

  /**
   * Makes one attempt. Returns the JSON object of a response with status 200, or throws a `Failure`.
   * @param {ApiRequest} request
   * @param {number} timeoutMs
   * @returns {Promise<any>}
   */
  async send({ route, body, idempotencyKey }, timeoutMs) {
    const headers = new Headers({ authorization: `Bearer ${this.#key}` });
    if (body !== undefined) headers.set("content-type", "application/json");
    if (idempotencyKey !== undefined) headers.set("idempotency-key", idempotencyKey);
    const method = body === undefined ? "GET" : "POST";

    const timeout = new AbortController();
    const timer = setTimeout(() => timeout.abort(), Math.max(0, timeoutMs));
    let response;
    let json;
    try {
      // Some frameworks replace `fetch` with one that caches by default.
      const options = /** @type {const} */ ({ redirect: "manual", cache: "no-store" });
      response = await fetch(this.#base + route, { ...options, method, headers, body, signal: timeout.signal });
      json = await readObject(response);
    } catch (error) {
      throw timeout.signal.aborted ? timeoutFailure() : connectionFailure(error);
    } finally {
      clearTimeout(timer);
    }
    if (response.status !== 200 || json === undefined) throw responseFailure(response, json);
    return json;
  }
}

/** Returns the URL without a slash at its end. @param {string | URL} url */
function baseUrl(url) {
  const expected = "the server's URL, such as http://127.0.0.1:4000";
  if (typeof url !== "string" && !(url instanceof URL)) throw wrongType(expected, url);
  const parsed = URL.canParse(url) ? new URL(url) : undefined;
  if (!parsed || !["http:", "https:"].includes(parsed.protocol) || `${url}`.split("://").length > 2) {
    throw new TypeError(`expected ${expected}, found text that is not one URL with http or https`);
  }
  if (parsed.username || parsed.password || parsed.search || parsed.hash) {
    throw new TypeError(`expected ${expected}, found a URL with a user, a password, a query or a fragment`);
  }
  return parsed.origin + parsed.pathname.replace(/\/+$/, "");
}

/** Returns the body if it is a JSON object within the size limit, or else `undefined`. @param {Response} response */
async function readObject(response) {
  if (!response.body) return undefined;
  const reader = response.body.getReader();
  const decoder = new TextDecoder();
  let text = "";
  let bytes = 0;
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    bytes += chunk.value.length;
    if (bytes > MAX_RESPONSE_BYTES) {
      await reader.cancel();
      return undefined;
    }
    text += decoder.decode(chunk.value, { stream: true });
  }
  try {
    return text.trimStart().startsWith("{") ? JSON.parse(text) : undefined;
  } catch {
    return undefined;
  }
}
