// Runs in a page or a worker: loads the probe, and records what its clients report and what they hold of the browser.

// With this class, the garbage collector would drop Rust values at times that no test controls.
Object.assign(globalThis, { FinalizationRegistry: undefined });

const path = "./probe/pkg/probe.js";
const { default: init, Client, followInbox, heldValues } = await import(path);
await init();

export { followInbox };

/** @type {WebSocket[]} */
const sockets = [];
/** @type {Set<unknown>} */
const timers = new Set();
/** @type {Set<Promise<Response>>} */
const requests = new Set();
const real = { setTimeout, clearTimeout, fetch };

Object.assign(globalThis, {
  WebSocket: class extends WebSocket {
    /** @param {[string, string[]]} args */
    constructor(...args) {
      super(...args);
      sockets.push(this);
    }
  },
  /** @param {() => void} callback @param {number} millis */
  setTimeout(callback, millis) {
    const id = real.setTimeout.call(globalThis, () => timers.delete(id) && callback(), millis);
    timers.add(id);
    return id;
  },
  /** @param {number} id */
  clearTimeout(id) {
    timers.delete(id);
    real.clearTimeout.call(globalThis, id);
  },
  /** @param {Parameters<typeof fetch>} args */
  fetch(...args) {
    const request = real.fetch.call(globalThis, ...args);
    requests.add(request);
    return request.finally(() => requests.delete(request));
  },
});

/** Resolves when the browser has run all promises that are ready. */
export const nextTask = () => new Promise((resolve) => real.setTimeout.call(globalThis, resolve));

/** Counts what the clients hold. */
export function held() {
  const isHeld = (/** @type {WebSocket} */ it) => it.readyState <= WebSocket.OPEN || it.onopen || it.onmessage || it.onclose;
  return { sockets: sockets.filter(isHeld).length, timers: timers.size, requests: requests.size, values: heldValues() };
}

/**
 * Creates a client. `next(name)` resolves to its oldest report with this name that no earlier call has taken.
 * @param {string} url
 * @param {object} options see `probe/src/client.rs`
 */
export function connect(url, options = {}) {
  /** @type {[string, unknown][]} */
  const reports = [];
  const arrivals = new EventTarget();
  const client = new Client(url, options, (/** @type {string} */ name, /** @type {unknown} */ value) => {
    reports.push([name, value]);
    arrivals.dispatchEvent(new Event(name));
  });
  client.next = async (/** @type {string} */ name) => {
    for (;;) {
      const at = reports.findIndex((report) => report[0] === name);
      if (at >= 0) return reports.splice(at, 1)[0]?.[1];
      await new Promise((resolve) => arrivals.addEventListener(name, resolve, { once: true }));
    }
  };
  return client;
}
