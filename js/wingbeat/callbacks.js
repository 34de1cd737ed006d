// The application's callbacks, by event.

/** @typedef {(...args: any[]) => void} Callback */
/** @typedef {{ref: number, callback: Callback}} Entry */

export class Callbacks {
  /**
   * @type {Map<string, Entry[]>} a change replaces the list, so it does not affect a running `call`
   * @internal
   */
  _byEvent = new Map();
  /** @internal */ _refs = 0;

  /**
   * @param {string} event
   * @param {Callback} callback
   * @returns {number} the ref with which to remove the callback
   */
  add(event, callback) {
    const ref = ++this._refs;
    this._byEvent.set(event, [...(this._byEvent.get(event) ?? []), { ref, callback }]);
    return ref;
  }

  /** @param {string} event @param {number} [ref] without it, all callbacks of the event are removed */
  remove(event, ref) {
    const kept = this._byEvent.get(event)?.filter((entry) => ref !== undefined && entry.ref !== ref);
    if (kept?.length) this._byEvent.set(event, kept);
    else this._byEvent.delete(event);
  }

  /** @param {string} event */
  has(event) {
    return this._byEvent.has(event);
  }

  /**
   * Calls the callbacks of one event, in the order in which they were added. An error in one does not stop the others.
   * A callback that is added during this call first runs for the next event.
   * @param {string} event
   * @param {...any} args
   */
  call(event, ...args) {
    // A socket calls this for each message, and a lookup takes time even in an empty map.
    if (this._byEvent.size === 0) return;
    const entries = this._byEvent.get(event);
    if (!entries) return;
    for (let i = 0; i < entries.length; i++) {
      const { callback } = /** @type {Entry} */ (entries[i]);
      callSafely(callback, ...args);
    }
  }
}

/**
 * Calls a callback of the application. An error in it becomes an uncaught error, and does not affect the client.
 * @param {Callback} callback
 * @param {...any} args
 */
export function callSafely(callback, ...args) {
  try {
    callback(...args);
  } catch (error) {
    throwLater(error);
  }
}

/** Turns an error of the application into an uncaught error. @param {unknown} error */
export function throwLater(error) {
  queueMicrotask(() => {
    throw error;
  });
}
