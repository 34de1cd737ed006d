// A list that adds and removes an item in constant time. A page may have a channel in each of thousands of rows.

/**
 * @template T
 * @internal
 */
export class Roster {
  /** @type {Map<symbol, T>} */
  _byId = new Map();
  /** @type {T[] | undefined} */
  _all;

  /** The items, oldest first. A change replaces the array, so it does not affect a running loop. */
  get all() {
    this._all ??= [...this._byId.values()];
    return this._all;
  }

  get size() {
    return this._byId.size;
  }

  /** @returns {T | undefined} */
  first() {
    return this._byId.values().next().value;
  }

  /** @param {symbol} id @param {T} item */
  add(id, item) {
    this._byId.set(id, item);
    this._all = undefined;
  }

  /** @param {symbol} id */
  remove(id) {
    if (this._byId.delete(id)) this._all = undefined;
  }
}
