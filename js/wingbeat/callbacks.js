// A list of callbacks for events.

/** @typedef {(...args: any[]) => void} Callback */

export class Callbacks {
  /** @type {{event: string, ref: number, callback: Callback}[]} @internal */
  _entries = [];
  /** @internal */ _refs = 0;

  /**
   * @param {string} event
   * @param {Callback} callback
   * @returns {number} the ref with which to remove the callback
   */
  add(event, callback) {
    const ref = ++this._refs;
    this._entries.push({ event, ref, callback });
    return ref;
  }

  /** @param {(entry: {event: string, ref: number}) => boolean} test removes the entries for which this returns true */
  remove(test) {
    this._entries = this._entries.filter((entry) => !test(entry));
  }

  /** The entries of one event, in the order in which they were added. @param {string} event */
  of(event) {
    return this._entries.filter((entry) => entry.event === event);
  }

  /**
   * Calls the callbacks of one event, in the order in which they were added. An error in one does not stop the others.
   * A callback that is added during this call first runs for the next event.
   * @param {string} event
   * @param {...any} args
   */
  call(event, ...args) {
    for (const { callback } of this.of(event)) callSafely(callback, ...args);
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
    queueMicrotask(() => {
      throw error;
    });
  }
}
