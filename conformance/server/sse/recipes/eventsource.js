// Follows server-sent events in Node.js with npm eventsource 4 or 5. The library has no timeout for a silent stream.

import { EventSource } from "eventsource";

/**
 * Follows the topics in `url`, and returns a function that stops.
 * @param {string} url
 * @param {() => string | Promise<string>} token gets a fresh token for each request
 * @param {(event: { topic: string, event: string, payload: unknown }) => void} onEvent
 */
export function subscribe(url, token, onEvent) {
  const source = new EventSource(url, {
    async fetch(url, init) {
      const headers = { ...init.headers, Authorization: `Bearer ${await token()}` };
      const response = await fetch(url, { ...init, headers });
      // The library gives up at a refusal, but reconnects after an exception.
      if (!response.ok) throw new Error(`${response.status}: ${await response.text()}`);
      return response;
    },
  });
  source.onmessage = ({ data }) => onEvent(JSON.parse(data));
  // Without a timer, version 5 lets the process exit while it waits to reconnect.
  const timer = setInterval(() => {}, 60_000);
  return () => {
    clearInterval(timer);
    source.close();
  };
}
