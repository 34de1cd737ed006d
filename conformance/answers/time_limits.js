// Lets a test end a page's long time limits on demand, while all other timers run as usual.

/**
 * Defines two global functions: `endSilence` ends each wait for a piece, and `endRequests` ends each
 * `AbortSignal.timeout`. A browser gets this function as text, so it uses nothing from its module.
 */
export function exposeTimeLimits() {
  const { setTimeout, clearTimeout } = globalThis;
  /** @type {Map<unknown, () => void>} */
  const waits = new Map();
  /** @type {AbortController[]} */
  const requests = [];
  Object.assign(globalThis, {
    setTimeout(/** @type {() => void} */ callback, /** @type {number} */ ms, /** @type {[]} */ ...args) {
      const timer = setTimeout(callback, ms, ...args);
      if (ms === 60_000 && `${callback}`.includes(".ping(")) waits.set(timer, callback);
      return timer;
    },
    clearTimeout(/** @type {any} */ timer) {
      waits.delete(timer);
      clearTimeout(timer);
    },
    endSilence() {
      for (const [timer, callback] of [...waits]) {
        globalThis.clearTimeout(/** @type {any} */ (timer));
        callback();
      }
    },
    endRequests() {
      for (const request of requests.splice(0)) request.abort(new DOMException("timed out", "TimeoutError"));
    },
  });
  AbortSignal.timeout = () => {
    const request = new AbortController();
    requests.push(request);
    return request.signal;
  };
}
