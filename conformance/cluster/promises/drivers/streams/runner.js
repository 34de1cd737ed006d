// Runs the streams of JavaScript libraries, in a page or in Node. `runner.py` does the same for Python.

/** @typedef {import("../../../../../js/wingbeat.js").StreamEvent} StreamEvent */

/**
 * @typedef {{ type: "open", id: number, library: string, url: string, lifetime: number }
 *   | { type: "lifetime", id: number, lifetime: number }
 *   | { type: "close", id: number }} Order `lifetime` is that of the next tokens, in milliseconds
 */

/** @typedef {{ id: number, event?: StreamEvent }} Notice without an event, it says that the stream has ended */

/** A call out of a page is costly, so notices wait this many milliseconds for others. */
const NOTICE_DELAY = 100;

/**
 * Returns the function that takes the orders.
 * @param {Record<string, string>} urls for each library, a module that exports `follow` or `subscribe`
 * @param {(json: string) => void} send takes a list of notices
 */
export async function startRunner(urls, send) {
  const modules = new Map();
  for (const [library, url] of Object.entries(urls)) modules.set(library, await import(url));
  /** @type {Map<number, number>} */
  const lifetimes = new Map();
  /** @type {Map<number, () => void>} */
  const stops = new Map();
  /** @type {Notice[]} */
  const unsent = [];

  /** @param {Notice} notice */
  function notify(notice) {
    if (unsent.push(notice) === 1) setTimeout(() => send(JSON.stringify(unsent.splice(0))), NOTICE_DELAY);
  }

  /** @param {Order & { type: "open" }} order */
  function open({ id, library, url }) {
    let tokens = 0;
    const onError = () => notify({ id });
    const token = () => {
      // The recipes have no `onError`. That they need another token shows that a stream has ended.
      if (tokens++ > 0) onError();
      return `${Date.now() + Number(lifetimes.get(id))}`;
    };
    // Binary payloads only serve as a flood.
    const onEvent = (/** @type {StreamEvent} */ event) => typeof event.payload === "string" || notify({ id, event });
    const { subscribe, follow = subscribe } = modules.get(library);
    stops.set(id, follow(url, token, onEvent, { onError }));
  }

  return (/** @type {Order} */ order) => {
    if (order.type === "close") stops.get(order.id)?.();
    else lifetimes.set(order.id, order.lifetime);
    if (order.type === "open") open(order);
  };
}
