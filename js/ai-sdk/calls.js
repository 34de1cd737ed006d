// The page's requests to its backend and to the topic.

import { DefaultChatTransport } from "ai";

import { resumableFetch } from "../stream.js";
import { respondsTo } from "./merge.js";
import { CHAT_HAS_CHANGED, latestOf } from "./turns.js";

/** @import { ChatTransport } from "ai" */
/** @import { Socket } from "../wingbeat.js" */
/** @import { Message } from "./turns.js" */

/** @typedef {{ api: string, fetch?: typeof globalThis.fetch, transport?: ChatTransport<any> }} Backend */
/** @typedef {Parameters<ChatTransport<any>["sendMessages"]>[0]} SdkRequest */
/** @typedef {Error & { status?: number }} CallError */

/** Long enough for a large chat on a slow network. */
const LOAD_TIMEOUT_MS = 60_000;
const STOP_TIMEOUT_MS = 15_000;
/** How long `stopRequest` waits before each of its tries. */
const STOP_DELAYS_MS = [0, 500, 1000, 2000, 4000, 8000];

/** @param {Backend} backend @returns {Promise<Message[]>} */
export async function loadChat(backend) {
  const response = await call(backend, { signal: AbortSignal.timeout(LOAD_TIMEOUT_MS) });
  const messages = await response.json();
  const isChat = Array.isArray(messages) && messages.every((message) => Array.isArray(message?.parts));
  if (!isChat) throw new TypeError(`expected a list of messages from GET ${backend.api}: return storedChat's get()`);
  return messages;
}

/** @param {Backend} backend @param {string} answer */
export async function stopAnswer(backend, answer) {
  await call(backend, {
    method: "DELETE",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ answer }),
    keepalive: true,
    signal: AbortSignal.timeout(STOP_TIMEOUT_MS),
  });
}

/**
 * Stops the answer to a request that may still be on its way, for a page that has left the chat.
 * @param {Backend} backend
 * @param {Message} message the request's
 * @param {string | null} seen the request's
 */
export async function stopRequest(backend, message, seen) {
  for (const delay of STOP_DELAYS_MS) {
    await new Promise((resolve) => setTimeout(resolve, delay));
    try {
      const stored = await loadChat(backend);
      const { answer } = latestOf(stored);
      if (answer === seen) continue;
      if (answer && respondsTo(stored, message)) await stopAnswer(backend, answer);
      return;
    } catch (error) {
      if (!isTemporary(/** @type {CallError} */ (error))) return console.error("wingbeat: cannot stop the answer:", error);
    }
  }
}

/** @param {Backend} backend @param {SdkRequest} request @param {string | null} seen */
export function ask({ api, fetch, transport }, request, seen) {
  const body = { ...request.body, seen };
  if (transport) return transport.sendMessages({ ...request, body });
  // The backend reads only the last message.
  return new DefaultChatTransport({ api, fetch }).sendMessages({ ...request, body, messages: request.messages.slice(-1) });
}

/**
 * Returns an answer's chunks from the topic. A transport is the SDK's only public parser for them.
 * @param {Socket} socket
 * @param {{ topic: string, answer: string }} ticket
 * @param {AbortSignal} abortSignal
 */
export function readTopic(socket, ticket, abortSignal) {
  const fetch = resumableFetch(socket, { fetch: async () => Response.json(ticket, { status: 202 }) });
  const request = { chatId: "", messages: [], messageId: undefined, abortSignal };
  return new DefaultChatTransport({ fetch }).sendMessages({ ...request, trigger: "submit-message" });
}

/** Tells whether `ask` has failed with a 409. Early versions of the SDK report only the body. @param {any} error */
export const isOutdated = (error) => Boolean(error?.message?.includes(CHAT_HAS_CHANGED));

/** Tells whether a call that has failed may succeed later. @param {CallError} error */
export const isTemporary = ({ status = 503 }) => status >= 500 || status === 408 || status === 429;

/** @param {Backend} backend @param {RequestInit} init */
async function call({ api, fetch = globalThis.fetch }, init) {
  const response = await fetch(api, init);
  if (response.ok) return response;
  const { status } = response;
  const text = await response.text();
  throw Object.assign(new Error(text || `${init.method ?? "GET"} ${api} has returned ${status}`), { status });
}
