// Follows server-sent events with event-source-polyfill.

import { EventSourcePolyfill } from "event-source-polyfill";

/**
 * Follows the topics in `url`, and returns a function that stops.
 * @param {string} url
 * @param {() => string | Promise<string>} token gets a fresh token for each request
 * @param {(event: { topic: string, event: string, payload: unknown }) => void} onEvent
 */
export function subscribe(url, token, onEvent) {
  /** @type {EventSource | undefined} */
  let source;
  let delay = 0;
  let lastId = "";
  let isStopped = false;

  function openLater() {
    setTimeout(() => {
      if (!isStopped) open().catch(openLater);
    }, delay);
  }

  async function open() {
    delay = 500 + Math.random() * 2000;
    const headers = { Authorization: `Bearer ${await token()}`, "Last-Event-ID": lastId };
    if (isStopped) return;
    source = /** @type {EventSource} */ (new EventSourcePolyfill(url, { headers }));
    source.onmessage = ({ data, lastEventId }) => {
      lastId = lastEventId;
      onEvent(JSON.parse(data));
    };
    source.addEventListener("phx_stream", ({ data, lastEventId }) => {
      lastId = lastEventId;
      delay = JSON.parse(data).payload.retry_after_ms ?? delay;
    });
    // By itself, the library would repeat the old token, and give up at a refusal.
    source.onerror = () => {
      source?.close();
      openLater();
    };
  }

  open().catch(openLater);
  return () => {
    isStopped = true;
    source?.close();
  };
}
