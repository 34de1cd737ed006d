// Follows topics with server-sent events, and opens the stream again whenever it ends, is refused or falls silent.
//
// It reads with `fetch`. An `EventSource` shows no progress within an event, so a large message on a slow link would look
// like a dead stream, and would never arrive.

import { callSafely } from "./callbacks.js";
import { Deadline } from "./deadline.js";
import { nonce } from "./request.js";
import { TokenState } from "./token.js";

/** @typedef {{ topic: string, event: string, payload: any }} StreamEvent */

/** @typedef {string | null | undefined | Promise<string | null | undefined>} Token */

/** A stream without a byte for this many milliseconds is dead: it has missed two keep-alives of the server. */
const MAX_SILENCE_MS = 35_000;

/** The longest delay that a server can ask for, in milliseconds. A wrong value must not stop retries for days. */
const MAX_RETRY_MS = 3_600_000;

/**
 * Calls `onEvent` for each event of the topics in `url`, until the returned function is called.
 * @param {string} url such as `/socket/sse?topic=orders:7`
 * @param {(() => Token) | ((skipCache?: boolean) => Token)} token called before each request, for its parameter `token`;
 *   it gets `true` if a cached token will not do
 * @param {(event: StreamEvent) => void} onEvent
 * @param {{ onError?: (error: Error & { status?: number }) => void }} [options] `onError` is called each time that a stream
 *   ends or does not open; `status` is the HTTP status, but 401 or 403 only if the refusal is final
 * @returns {() => void}
 */
export function follow(url, token, onEvent, { onError = () => {} } = {}) {
  /** Limits the silence during a request, and times the delay between two requests. */
  const deadline = new Deadline();
  /** @type {AbortController} */
  let request;
  let lastId = "";
  let retryMs = 0;
  const state = new TokenState();

  function open() {
    request = new AbortController();
    retryMs = 1000 + Math.random() * 4000;
    const { signal } = request;
    expectInput();
    read(signal).catch((error) => {
      if (!signal.aborted) fail(error);
    });
  }

  /** Reads one response, and always ends with an error. @param {AbortSignal} signal */
  async function read(signal) {
    const query = new URLSearchParams(lastId ? { last_event_id: lastId } : {});
    const fresh = await (state.takeSkipCache() ? token(true) : token());
    if (!signal.aborted) state.handleFetched();
    if (fresh) query.set("token", fresh);
    // A service worker's cache ignores `no-store`, and cannot see a cookie. It could replay the former user's stream.
    query.set("_wingbeat_nonce", nonce());
    // A service worker may also ignore the query, but the response has `Vary: accept`.
    const headers = { Accept: `text/event-stream; nonce=${nonce()}` };
    const response = await fetch(`${url}&${query}`, { headers, signal, cache: "no-store" });
    const { status, body } = response;
    if (status === 401 || status === 403) {
      const isTemporary = (await response.json().catch(() => null))?.retry_after_ms >= 0;
      const isFinal = state.handleRefusal(isTemporary ? "temporary" : "invalid");
      if (!isFinal) throw new Error("the server asks for a later token");
    }
    if (status !== 200 || !body) throw Object.assign(new Error(`expected the status 200, got ${status}`), { status });
    state.reset();
    const reader = body.getReader();
    const parse = blockParser();
    while (!signal.aborted) {
      expectInput();
      const { value } = await reader.read();
      if (!value) break;
      for (const block of parse(value)) if (!signal.aborted) handleBlock(block);
    }
    throw new Error("the server has ended the stream");
  }

  /** Servers of release 0.1.0 also send blocks without data, and without an id. @param {Record<string, string>} block */
  function handleBlock({ data, event, id, retry }) {
    // A block with an event name concerns the stream itself, such as a keep-alive.
    const message = data && !event && JSON.parse(data);
    if (message?.event === "phx_close" && message.payload?.reason) state.expire();
    if (message) callSafely(onEvent, message);
    if (id) lastId = id;
    if (Number(retry) > 0) retryMs = Math.min(Number(retry), MAX_RETRY_MS);
  }

  function expectInput() {
    deadline.start(MAX_SILENCE_MS, () => fail(new Error(`expected input within ${MAX_SILENCE_MS} ms, got none`)));
  }

  /** @param {Error} error */
  function fail(error) {
    request.abort();
    deadline.start(state.limit(retryMs), open, () => false);
    callSafely(onError, error);
  }

  open();
  return () => {
    request.abort();
    deadline.cancel();
  };
}

/** Returns a function that takes the next bytes of a stream, and yields the fields of each block that they complete. */
function blockParser() {
  const decoder = new TextDecoder();
  let unfinished = "";
  /** @type {Record<string, string>} */
  let fields = {};
  return function* (/** @type {Uint8Array} */ bytes) {
    const lines = decoder.decode(bytes, { stream: true }).split("\n");
    lines[0] = unfinished + lines[0];
    unfinished = lines.pop() ?? "";
    for (const line of lines) {
      const [prefix = "", name] = /^(data|event|id|retry): ?/.exec(line) ?? [];
      if (name) fields[name] = line.slice(prefix.length);
      // An empty line ends the block.
      if (line) continue;
      yield fields;
      fields = {};
    }
  };
}
