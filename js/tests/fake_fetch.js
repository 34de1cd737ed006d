// A fake server for long polling: requests wait in `requests` until the test answers them.

import { mock } from "node:test";

/**
 * @typedef {object} FakeRequest
 * @property {string} method
 * @property {URL} url
 * @property {Record<string, string>} headers
 * @property {string[]} lines
 * @property {boolean} keepalive
 * @property {AbortSignal} signal
 * @property {(answer: any, headers?: Record<string, string>) => Promise<void>} answer with this JSON
 * @property {() => Promise<ReadableStreamDefaultController>} begin answers with a body that the test writes in parts
 * @property {() => Promise<void>} lose as if the network were down
 */

/**
 * Replaces `fetch` until the test ends.
 * @param {import("node:test").TestContext} t
 */
export function fakeFetch(t) {
  /** @type {FakeRequest[]} the oldest first */
  const requests = [];
  t.mock.method(globalThis, "fetch", (/** @type {string} */ address, /** @type {any} */ init) => {
    const { method, headers, body = "", keepalive, signal } = init;
    return new Promise((resolve, reject) => {
      signal.addEventListener("abort", () => reject(signal.reason));
      requests.push({
        method,
        url: new URL(address),
        headers,
        lines: body.split("\n"),
        keepalive,
        signal,
        answer: (answer, headers) => {
          resolve({ json: async () => answer, headers: new Map(Object.entries(headers ?? {})) });
          return settle();
        },
        begin: () =>
          new Promise((start) => {
            const body = new ReadableStream({
              start(parts) {
                signal.addEventListener("abort", () => parts.error(signal.reason));
                settle().then(() => start(parts));
              },
            });
            resolve({ body });
          }),
        lose: () => {
          reject(new TypeError("fetch failed"));
          return settle();
        },
      });
    });
  });
  /** @param {string} method */
  const of = (method) => requests.filter((request) => request.method === method);
  return {
    /** The latest poll. */
    get poll() {
      return /** @type {FakeRequest} */ (of("GET").at(-1));
    },
    /** The latest request with a body. */
    get post() {
      return /** @type {FakeRequest} */ (of("POST").at(-1));
    },
    /** @param {string} method */
    count: (method) => of(method).length,
  };
}

/** Runs all promises that can continue, and the timers that are due now. */
export async function settle() {
  for (let turn = 0; turn < 20; turn++) await null;
  mock.timers.tick(0);
  for (let turn = 0; turn < 20; turn++) await null;
}
