// Sends requests with `node:http`.

import { Buffer } from "node:buffer";
import { randomUUID } from "node:crypto";
import http from "node:http";
import https from "node:https";

import { connectionFailure } from "./failure.js";
import { poolOf } from "./node_pool.js";
import { apiUrl, authorization, isSignal, MAX_RESPONSE_BYTES, responseOutcome } from "./transport.js";

/** @typedef {import("./transport.js").ApiRequest} ApiRequest */
/** @typedef {(outcome: import("./transport.js").Outcome) => void} Report */

export class NodeTransport {
  isShareable = true;
  #client;
  #pool;
  #address;
  #authorization;

  /** @param {string | URL} url @param {string} key */
  constructor(url, key) {
    const { protocol, origin, hostname, port, pathname } = apiUrl(url);
    this.#authorization = authorization(key);
    this.#address = { host: hostname.replace(/^\[|\]$/g, ""), port, path: pathname };
    this.#client = protocol === "https:" ? https : http;
    this.#pool = poolOf(origin, this.#client.Agent);
  }

  newKey() {
    return randomUUID();
  }

  /**
   * Next.js learns from its own `fetch` that a page must not be prerendered, so a call first makes an uncached `fetch`
   * that needs no network. Writes must be cheap, and do so only where Next.js has marked `fetch`.
   * @param {ApiRequest} request
   */
  announce({ body, isRead }) {
    if (body !== undefined && !isRead && !(/** @type {any} */ (globalThis.fetch)?.__nextPatched)) return undefined;
    return fetchNothing();
  }

  /** @param {ApiRequest} request @param {Report} report */
  start({ route, body, idempotencyKey }, report) {
    const agent = this.#pool.freshAgent();
    /** @type {http.OutgoingHttpHeaders} some web application firewalls reject a request without a user agent */
    const headers = { authorization: this.#authorization, "user-agent": "wingbeat" };
    if (body !== undefined) headers["content-type"] = "application/json";
    if (idempotencyKey !== undefined) headers["idempotency-key"] = idempotencyKey;
    const method = body === undefined ? "GET" : "POST";
    const { host, port, path } = this.#address;
    const request = this.#client.request({ agent, host, port, path: path + route, method, headers });

    const attempt = {
      isSent: false,
      abort() {
        // Deno takes a reused connection that closes for a stale one, and would send the request again.
        request.reusedSocket = false;
        request.destroy();
      },
      unref: () => void request.socket?.unref(),
    };
    const markSent = () => {
      attempt.isSent = true;
    };
    const fail = (/** @type {Error} */ error) => report({ error: connectionFailure(error, attempt.isSent) });
    request.on("socket", (socket) => {
      if (socket.connecting) socket.once(this.#client === https ? "secureConnect" : "connect", markSent);
      else markSent();
    });
    request.on("response", (response) => read(response.on("error", fail), report));
    request.on("error", fail).end(body);
    return attempt;
  }

  closeIdle() {
    this.#pool.closeIdle();
  }
}

/** @param {http.IncomingMessage} response @param {Report} report */
function read(response, report) {
  const { statusCode = 0 } = response;
  /** @param {string} body */
  const finish = (body) => report(responseOutcome(statusCode, body, () => response.headers["retry-after"]));
  /** @type {Buffer[]} */
  const chunks = [];
  let bytes = 0;
  response.on("data", (chunk) => {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes <= MAX_RESPONSE_BYTES) return;
    finish("");
    response.destroy();
  });
  response.on("end", () => {
    // Most responses have one chunk, which needs no copy.
    const body = chunks.length === 1 ? /** @type {Buffer} */ (chunks[0]) : Buffer.concat(chunks, bytes);
    finish(body.toString());
  });
}

async function fetchNothing() {
  try {
    await fetch("data:,", { cache: "no-store" });
  } catch (error) {
    // A test environment may lack `fetch`, or forbid it.
    if (isSignal(error)) throw error;
  }
}
