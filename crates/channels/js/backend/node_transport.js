// Sends requests with `node:http`, and decides which connections they may use again.

import { Buffer } from "node:buffer";
import { randomUUID } from "node:crypto";
import http from "node:http";
import https from "node:https";

import { connectionFailure } from "./failure.js";
import { apiUrl, authorization, isSignal, MAX_RESPONSE_BYTES, responseOutcome } from "./transport.js";

/** A NAT or a firewall may silently forget a connection that is idle for longer. */
const MAX_IDLE_MS = 30_000;

/**
 * One agent for each origin, so that a program that creates an `Api` for each call still reuses its connections. Idle
 * connections do not keep the process alive.
 * @type {Map<string, http.Agent>}
 */
const agents = new Map();

/**
 * When each connection last finished a response. The agent's timer is not enough, because it fires too late in a
 * process that was frozen. This is the wall clock, which also runs while a machine is suspended.
 * @type {WeakMap<object, number>}
 */
const usedAt = new WeakMap();

/** @typedef {import("./transport.js").ApiRequest} ApiRequest */
/** @typedef {(outcome: import("./transport.js").Outcome) => void} Report */

export class NodeTransport {
  #client;
  #agent;
  #address;
  #headers;

  /** @param {string | URL} url @param {string} key */
  constructor(url, key) {
    const { protocol, origin, host, hostname, port, pathname } = apiUrl(url);
    // Some web application firewalls reject a request without a user agent.
    this.#headers = { host, authorization: authorization(key), "user-agent": "wingbeat" };
    this.#address = { host: hostname.replace(/^\[|\]$/g, ""), port, path: pathname };
    this.#client = protocol === "https:" ? https : http;
    this.#agent = agents.get(origin) ?? new this.#client.Agent({ keepAlive: true, timeout: MAX_IDLE_MS });
    agents.set(origin, this.#agent);
  }

  newKey() {
    return randomUUID();
  }

  /**
   * Next.js learns from its own `fetch` that a page must not be prerendered, so a call first makes an uncached `fetch`
   * that needs no network. Writes must be cheap, and do so only where Next.js has marked `fetch`.
   * @param {ApiRequest} request
   */
  announce({ body }) {
    if (body !== undefined && !(/** @type {any} */ (globalThis.fetch)?.__nextPatched)) return undefined;
    return fetchNothing();
  }

  /** @param {ApiRequest} request @param {Report} report */
  start({ route, body, idempotencyKey }, report) {
    this.#closeIdleFor(MAX_IDLE_MS);
    /** @type {http.OutgoingHttpHeaders} */
    const headers = { ...this.#headers };
    if (body !== undefined) headers["content-type"] = "application/json";
    if (idempotencyKey !== undefined) headers["idempotency-key"] = idempotencyKey;
    const method = body === undefined ? "GET" : "POST";
    const { host, port, path } = this.#address;
    const request = this.#client.request({ agent: this.#agent, host, port, path: path + route, method, headers });

    const attempt = {
      isSent: false,
      abort: () => void request.destroy(),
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
    this.#closeIdleFor(0);
  }

  /** @param {number} idleMs */
  #closeIdleFor(idleMs) {
    const now = Date.now();
    for (const sockets of Object.values(this.#agent.freeSockets)) {
      // The oldest connection comes first.
      for (const socket of sockets ?? []) {
        if (Math.abs(now - (usedAt.get(socket) ?? 0)) < idleMs) break;
        socket.destroy();
      }
    }
  }
}

/** @param {http.IncomingMessage} response @param {Report} report */
function read(response, report) {
  const { socket, statusCode = 0 } = response;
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
    usedAt.set(socket, Date.now());
    finish(Buffer.concat(chunks, bytes).toString());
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
