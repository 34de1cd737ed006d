// Follows server-sent events with @microsoft/fetch-event-source. The library has no timeout for a silent stream.

import { fetchEventSource } from "@microsoft/fetch-event-source";

/**
 * Follows the topics in `url`, and returns a function that stops.
 * @param {string} url
 * @param {() => string | Promise<string>} token gets a fresh token for each request
 * @param {(event: { topic: string, event: string, payload: unknown }) => void} onEvent
 */
export function subscribe(url, token, onEvent) {
  const controller = new AbortController();
  // Version 2.0.1 adopts an id before its event is complete. With the library's own id, a cut just before the end of
  // an event would lose that message without a gap.
  let lastId = "";
  fetchEventSource(url, {
    signal: controller.signal,
    openWhenHidden: true,
    fetch: async (url, init) =>
      fetch(url, { ...init, headers: { Authorization: `Bearer ${await token()}`, "Last-Event-ID": lastId } }),
    onmessage({ data, event, id }) {
      lastId = id || lastId;
      if (data && !event) onEvent(JSON.parse(data));
    },
    // The library reconnects only after an error, but a restart ends the stream without one.
    onclose() {
      throw new Error("the stream has ended");
    },
  });
  return () => controller.abort();
}
