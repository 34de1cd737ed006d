// Sends requests with `fetch`. The runtime owns the connections, so nothing here outlives a request.

import { connectionFailure } from "./failure.js";
import { apiUrl, authorization, isSignal, MAX_RESPONSE_BYTES, responseOutcome } from "./transport.js";

/** @typedef {import("./transport.js").ApiRequest} ApiRequest */

export class FetchTransport {
  #base;
  #authorization;
  #cacheOption = cacheOption();

  /** @param {string | URL} url @param {string} key */
  constructor(url, key) {
    this.#base = apiUrl(url).href;
    this.#authorization = authorization(key);
  }

  newKey() {
    return crypto.randomUUID();
  }

  /** @param {ApiRequest} request @param {(outcome: import("./transport.js").Outcome) => void} report */
  start(request, report) {
    const controller = new AbortController();
    this.#fetch(request, controller.signal).then(report, (error) => {
      report({ error: isSignal(error) ? error : connectionFailure(error) });
    });
    // `fetch` does not say when it has connected.
    return { isSent: true, abort: () => controller.abort() };
  }

  /** @param {ApiRequest} request @param {AbortSignal} signal */
  async #fetch({ route, body, idempotencyKey }, signal) {
    /** @type {Record<string, string>} */
    const headers = { authorization: this.#authorization };
    if (body !== undefined) headers["content-type"] = "application/json";
    if (idempotencyKey !== undefined) headers["idempotency-key"] = idempotencyKey;
    const method = body === undefined ? "GET" : "POST";
    const options = /** @type {const} */ ({ ...this.#cacheOption, redirect: "manual" });
    const response = await fetch(this.#base + route, { ...options, method, headers, body, signal });
    return responseOutcome(response.status, await readText(response), () => response.headers.get("retry-after"));
  }
}

/**
 * Some frameworks replace `fetch` with one that caches by default. Cloudflare Workers reject the `cache` option if their
 * compatibility date is before 2024-11-11, but ignore its equivalent in Next.js.
 * @returns {RequestInit & { next?: { revalidate: 0 } }}
 */
function cacheOption() {
  return "cache" in (globalThis.Request?.prototype ?? {}) ? { cache: "no-store" } : { next: { revalidate: 0 } };
}

/** Returns the body, or an empty string if it exceeds the size limit. @param {Response} response */
async function readText(response) {
  if (!response.body) return "";
  const reader = response.body.getReader();
  const decoder = new TextDecoder();
  let text = "";
  let bytes = 0;
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    bytes += chunk.value.length;
    if (bytes > MAX_RESPONSE_BYTES) {
      await reader.cancel();
      return "";
    }
    text += decoder.decode(chunk.value, { stream: true });
  }
  return text;
}
