// A `fetch` that exchanges the ticket in a backend's response for the answer's text.

import { abortError } from "./error.js";
import { isId } from "./piece.js";
import { Reader } from "./reader.js";
import { Requests } from "./requests.js";
import { SILENCE_MS } from "./silence.js";
import { Subscription } from "./subscription.js";
import { checkToken } from "./token.js";

/** @import { Socket } from "../wingbeat.js" */
/** @import { TopicToken } from "./token.js" */

/**
 * Returns a `fetch` function that reads AI answers from Wingbeat, for an SDK that expects a streamed response.
 *
 * ```js
 * const transport = new DefaultChatTransport({ fetch: resumableFetch(socket) });
 * ```
 *
 * When your backend responds with a 202 and a ticket, the function returns a 200 `text/event-stream` response that
 * streams the answer's text. All other responses pass through unchanged. The body ends normally only if the answer is
 * complete. Otherwise, reading it fails with a `StreamError`.
 *
 * For a `GET`, the text begins with the answers that this one continues, because an SDK rebuilds a resumed message from
 * the stream alone.
 *
 * While the socket is disconnected, the stream pauses. It fails with `unreachable` if the page can't join the topic
 * within `silenceMs`, or can't rejoin it within `silenceMs` or 60 seconds, whichever is longer. That time doesn't run
 * while the page is hidden or offline, or after `socket.disconnect()`. To stop waiting, abort the request's signal or
 * cancel the body. The worker keeps running.
 * @param {Socket} socket A Wingbeat socket. One from the `phoenix` package doesn't work.
 * @param {{fetch?: typeof globalThis.fetch, silenceMs?: number, token?: TopicToken}} [options] `fetch` sends requests
 *   to your backend, and defaults to the global `fetch`. `silenceMs` is how many milliseconds to wait for the next
 *   piece, and defaults to 60,000. `token` is a topic token, or a function that returns one. Without it, the function
 *   uses the token of a watcher on the same topic, if there is one.
 * @returns {(input: RequestInfo | URL, init?: RequestInit) => Promise<Response>}
 */
export function resumableFetch(socket, { fetch, silenceMs = SILENCE_MS, token } = {}) {
  const requests = Requests.of(socket);
  checkToken(token);
  if (!(silenceMs > 0)) throw new RangeError(`expected a positive number as silenceMs, got ${silenceMs}`);

  return async (input, init) => {
    const request = /** @type {Partial<Request>} */ (input);
    const signal = init?.signal === undefined ? request.signal : init.signal;
    const isResume = (init?.method ?? request.method ?? "GET").toUpperCase() === "GET";
    requests.begin(isResume);
    let hasBody = false;
    try {
      const response = await (fetch ?? globalThis.fetch)(input, init);
      const ticket = await ticketOf(response);
      hasBody = ticket !== undefined || response.status === 200;
      if (signal?.aborted) throw abortError(signal);
      if (!ticket) return response;

      const options = { answer: ticket.answer, isResume, silenceMs, signal, token };
      const reader = new Reader(Subscription.of(socket, ticket.topic), options);
      return eventStream(reader.body.stream, response.headers);
    } finally {
      requests.end(isResume && !hasBody && !signal?.aborted);
    }
  };
}

/**
 * Returns the ticket in a response, and leaves its body unread. A ticket for a plain topic names no answer.
 * @param {Response} response
 * @returns {Promise<{topic: string, answer: string | undefined} | undefined>}
 */
async function ticketOf(response) {
  const isStream = response.headers.get("content-type")?.startsWith("text/event-stream");
  if (response.status !== 202 || isStream) return undefined;
  const body = await response.clone().json().catch(() => undefined);
  if (typeof body?.topic !== "string" || !body.topic) return undefined;
  // A backend that streams to a plain topic may use the field `answer` for something else.
  return { topic: body.topic, answer: isId(body.answer) ? body.answer : undefined };
}

/** @param {ReadableStream<Uint8Array>} body @param {Headers} backendHeaders */
function eventStream(body, backendHeaders) {
  const headers = new Headers(backendHeaders);
  headers.set("content-type", "text/event-stream");
  headers.delete("content-length");
  headers.delete("content-encoding");
  const response = new Response(body, { headers });
  if (response.body) return response;
  // React Native's `Response` cannot hold a stream.
  return Object.defineProperties(response, { body: { value: body }, text: { value: () => readText(body) } });
}

/** @param {ReadableStream<Uint8Array>} body */
async function readText(body) {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  let text = "";
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    text += decoder.decode(part.value, { stream: true });
  }
  return text;
}
