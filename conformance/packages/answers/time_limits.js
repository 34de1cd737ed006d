// Lets a test end a reader's long wait for a piece on demand, while all other timers run as usual.

/** Defines the global function `endSilence`, which ends each such wait. */
export function exposeTimeLimits() {
  const { setTimeout, clearTimeout } = globalThis;
  /** @type {Map<unknown, () => void>} */
  const waits = new Map();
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
  });
}
