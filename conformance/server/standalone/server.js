// Runs the standalone server, and plays its backend: signs tokens, calls the API, and receives the webhook.

import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";

import { Program, variable } from "../../kit/program.js";

/** @typedef {import("node:test").TestContext} TestContext */

export const SECRET = "the-secret-of-the-tests-has-32-bytes";
export const API_KEY = "the-key-of-the-tests";
export const WEBHOOK_SECRET = `whsec_${btoa("the secret of the tests' webhook")}`;

/** Seconds since 1970. */
export const now = () => Math.floor(Date.now() / 1_000);

/**
 * Signs a JWT that is valid for an hour, unless the claims say otherwise.
 * @param {object | string} claims as a string, they are signed unchanged
 */
export function sign(claims, secret = SECRET) {
  const json = typeof claims === "string" ? claims : JSON.stringify({ iat: now(), exp: now() + 3_600, ...claims });
  const signed = ['{"alg":"HS256"}', json].map((part) => Buffer.from(part).toString("base64url")).join(".");
  return `${signed}.${createHmac("sha256", secret).update(signed).digest("base64url")}`;
}

/**
 * Starts `wingbeat serve` with a secret and an API key, and does not wait for it.
 * @param {TestContext} t
 * @param {string} flags with spaces between them
 * @param {Record<string, string | undefined>} [variables]
 */
export function launch(t, flags, variables = {}, program = variable("WINGBEAT_BINARY")) {
  const env = { PORT: "0", WINGBEAT_JWT_SECRET: SECRET, WINGBEAT_API_KEY: API_KEY, ...variables };
  const command = [program, "serve", ...flags.split(" ").filter(Boolean)];
  return new Program(command, { t, env, isQuiet: true });
}

/** Starts a server as `launch` does, and waits until it is ready. @param {Parameters<typeof launch>} args */
export async function serve(...args) {
  const server = await launch(...args).untilListening();
  return server.until(async () => (await fetch(`${server.url}/ready`)).ok);
}

/** Calls the HTTP API. @param {{ url: string }} server @param {string} route @param {object | string} [body] */
export function call({ url }, route, body, moreHeaders = {}) {
  const headers = { authorization: `Bearer ${API_KEY}`, ...moreHeaders };
  const json = typeof body === "string" ? body : JSON.stringify(body);
  return fetch(`${url}/api/${route}`, body ? { method: "POST", headers, body: json } : { headers });
}

/** Calls the HTTP API, and expects 200. @param {Parameters<typeof call>} args @returns {Promise<any>} */
export async function api(...args) {
  const response = await call(...args);
  const body = await response.text();
  assert.equal(response.status, 200, body);
  return JSON.parse(body);
}

/**
 * A batch of notes with payloads of about `bytes`. The note with the number `n` is for the inbox `n % users`.
 * @param {number} first
 * @param {number} length
 * @param {number} users
 */
export function notes(first, length, users, bytes = 200) {
  const text = "x".repeat(bytes - 20);
  const numbers = Array.from({ length }, (_, index) => first + index);
  return { messages: numbers.map((n) => ({ topic: `inbox:${n % users}`, event: "note", payload: { n, text } })) };
}

/**
 * Makes `count` calls, `width` at a time.
 * @param {number} width
 * @param {number} count
 * @param {(index: number) => Promise<unknown>} makeCall
 */
export async function inFlight(width, count, makeCall) {
  let next = 0;
  const keepCalling = async () => {
    while (next < count) await makeCall(next++);
  };
  await Promise.all(Array.from({ length: width }, keepCalling));
}

/**
 * Starts a backend that keeps the requests of the webhook.
 * @param {TestContext} t
 * @param {(response: import("node:http").ServerResponse, count: number) => void} [answer]
 */
export async function startBackend(t, answer = (response) => response.end()) {
  /** @type {{ url?: string, headers: import("node:http").IncomingHttpHeaders, body: string, event: any }[]} */
  const requests = [];
  const server = createServer(async (request, response) => {
    // A node that is killed may leave half a request.
    const body = await text(request).catch(() => "");
    if (body) answer(response, requests.push({ url: request.url, headers: request.headers, body, event: JSON.parse(body) }));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  const variables = { WINGBEAT_WEBHOOK: `http://127.0.0.1:${port}/hook?app=1`, WINGBEAT_WEBHOOK_SECRET: WEBHOOK_SECRET };
  /** The events so far, such as `user.online 7`. */
  const events = () => requests.map(({ event }) => `${event.type} ${event.data.id}`);
  return { requests, events, variables };
}
