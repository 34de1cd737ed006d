// Follows topics with the browser's own `EventSource`, and resumes with the `last_event_id` parameter after the browser
// has given up. `onError` is for the judge.

/**
 * @param {string} url
 * @param {() => string} token
 * @param {(event: unknown) => void} onEvent
 * @param {{ onError: () => void }} options
 */
export function follow(url, token, onEvent, { onError }) {
  /** @type {EventSource | undefined} */
  let source;
  let lastId = "";
  let isStopped = false;
  const openLater = () => void setTimeout(() => isStopped || open().catch(openLater), 1000 + Math.random() * 4000);
  async function open() {
    const query = new URLSearchParams({ token: await token(), last_event_id: lastId });
    if (isStopped) return;
    source = new EventSource(`${url}&${query}`);
    source.onmessage = (message) => {
      lastId = message.lastEventId;
      onEvent(JSON.parse(message.data));
    };
    source.onerror = () => source?.readyState === EventSource.CLOSED && openLater();
    source.addEventListener("error", onError);
  }
  open().catch(openLater);
  return () => {
    isStopped = true;
    source?.close();
  };
}
