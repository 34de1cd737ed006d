// The presences of a topic: `presence_state` comes once per join with all of them, then `presence_diff` with each
// change.

import { callSafely } from "./callbacks.js";

/** @import { Channel, Topic } from "./channel.js" */

/**
 * One of a user's tabs or devices in a presence list.
 * @template {Topic} [T=any]
 * @typedef {(unknown extends T["meta"] ? {[name: string]: any} : T["meta"])
 *   & {phx_ref: string, phx_ref_prev?: string, phx_state?: unknown extends T["state"] ? any : T["state"]}} Meta
 */

/**
 * A user's metas, oldest first, along with any fields that the server has added.
 * @template {Topic} [T=any]
 * @typedef {{metas: Meta<T>[], [name: string]: any}} Entry
 */

/**
 * Runs when metas are added for a user. `before` is the user's previous entry, or `undefined` for a new user. `joined`
 * has only the new metas.
 * @template {Topic} [T=any]
 * @typedef {(key: string, before: Entry<T> | undefined, joined: Entry<T>) => void} OnJoin
 */

/**
 * Runs when metas are removed for a user. `left` has the remaining metas, and its list is empty if the user has left.
 * `gone` has only the removed metas.
 * @template {Topic} [T=any]
 * @typedef {(key: string, left: Entry<T>, gone: Entry<T>) => void} OnLeave
 */

/** @typedef {Record<string, Entry>} Presences by key */
/** @typedef {{joins: Presences, leaves: Presences}} Diff */

/**
 * How many diffs may wait for the state of their join. Beyond this, the oldest is dropped, because the state most
 * likely includes it.
 */
const MAX_EARLY = 1000;

const ignore = () => {};

/**
 * Creates an object without a prototype. Users may choose the keys, and `__proto__` must be a normal key.
 * @param {Presences} [entries]
 * @returns {Record<string, any>}
 */
const table = (entries) => Object.assign(Object.create(null), entries);

/**
 * @param {Entry} entry
 * @param {Entry} others
 * @returns {Meta[]} the metas of `entry` that are not in `others`
 */
function metasBeyond({ metas }, others) {
  const refs = new Set(others.metas.map(({ phx_ref }) => phx_ref));
  return metas.filter(({ phx_ref }) => !refs.has(phx_ref));
}

/**
 * Keeps an up-to-date list of the users in a channel's topic.
 *
 * ```js
 * const presence = new Presence(channel);
 * presence.onSync(() => console.log(presence.list((id, { metas }) => metas[0].name)));
 * channel.join();
 * ```
 *
 * Callbacks receive the same objects that `state` holds. When an entry changes, it's replaced rather than modified.
 * @template {Topic} [T=any]
 */
export class Presence {
  /** @type {Record<string, Entry<T>>} the current presences by key; an object without a prototype */
  state = table();
  /** @type {string | null} the ref of the join to which the latest state belongs */
  joinRef = null;
  /** @type {[joinRef: string | null, diff: Diff][]} diffs that came before the state of their join @internal */
  _early = [];
  /** @type {(key: string, before: any, joined: any) => void} @internal */
  _onJoin = ignore;
  /** @type {(key: string, left: any, gone: any) => void} @internal */
  _onLeave = ignore;
  /** @type {() => void} @internal */
  _onSync = ignore;

  /**
   * Creates a presence list. Do this before the channel joins, so that the list receives the initial state.
   * @param {Channel<T>} channel
   * @param {{events?: {state: string, diff: string}}} [options] `events` sets different names for the state and diff
   *   events.
   */
  constructor(channel, { events = { state: "presence_state", diff: "presence_diff" } } = {}) {
    /** @type {Channel} */
    this.channel = channel;
    this.channel.on(events.state, (state) => this._handleState(state));
    this.channel.on(events.diff, (diff) => this._handleDiff(diff));
  }

  /**
   * Sets the callback that runs when metas are added for a user, replacing any previous one.
   * @param {OnJoin<T>} callback
   */
  onJoin(callback) {
    this._onJoin = callback;
  }

  /**
   * Sets the callback that runs when metas are removed for a user, replacing any previous one.
   * @param {OnLeave<T>} callback
   */
  onLeave(callback) {
    this._onLeave = callback;
  }

  /**
   * Sets the callback that runs once after each change to the list, replacing any previous one.
   * @param {() => void} callback
   */
  onSync(callback) {
    this._onSync = callback;
  }

  /**
   * Returns an array with the result of `by(key, { metas })` for each user. Without `by`, returns the entries.
   * @template [Item=Entry<T>]
   * @param {(key: string, entry: Entry<T>) => Item} [by]
   * @returns {Item[]}
   */
  list(by) {
    return Presence.list(this.state, /** @type {any} */ (by));
  }

  /** Returns whether the list is still waiting for the initial state of the current join. */
  inPendingSyncState() {
    return this.joinRef === null || this.joinRef !== this.channel.joinRef();
  }

  /**
   * Merges a complete new state from the server into `state`. Returns a new object.
   * @param {Presences} state
   * @param {Presences} newState
   * @param {OnJoin} [onJoin]
   * @param {OnLeave} [onLeave]
   */
  static syncState(state, newState, onJoin, onLeave) {
    const known = table(state);
    const joins = table();
    const leaves = table(state);
    for (const [key, entry] of Object.entries(newState)) {
      const before = known[key];
      const joined = before ? metasBeyond(entry, before) : entry.metas;
      const gone = before ? metasBeyond(before, entry) : [];
      if (!before || joined.length > 0) joins[key] = { ...entry, metas: joined };
      // Delete the key before setting it again, which moves it to the end of `leaves`. As in phoenix.js, `onLeave` is
      // then called first for the keys that have lost all their metas.
      delete leaves[key];
      if (gone.length > 0) leaves[key] = { ...before, metas: gone };
    }
    return Presence.syncDiff(known, { joins, leaves }, onJoin, onLeave);
  }

  /**
   * Applies a diff to `state` and returns it. If `state` has a prototype, changes and returns a copy instead.
   * @param {Presences} state
   * @param {Diff} diff
   * @param {OnJoin} [onJoin]
   * @param {OnLeave} [onLeave]
   */
  static syncDiff(state, { joins, leaves }, onJoin = ignore, onLeave = ignore) {
    const known = Object.getPrototypeOf(state) ? table(state) : state;
    for (const [key, joined] of Object.entries(joins)) {
      const before = known[key];
      known[key] = before ? { ...joined, metas: [...metasBeyond(before, joined), ...joined.metas] } : joined;
      callSafely(onJoin, key, before, joined);
    }
    for (const [key, gone] of Object.entries(leaves)) {
      const before = known[key];
      if (!before) continue;
      const left = { ...before, metas: metasBeyond(before, gone) };
      if (left.metas.length > 0) known[key] = left;
      else delete known[key];
      callSafely(onLeave, key, left, gone);
    }
    return known;
  }

  /**
   * Like the `list` method, but for a presence list that you maintain with `syncState` and `syncDiff`.
   * @template [T=Entry]
   * @param {Presences} presences
   * @param {(key: string, entry: Entry) => T} [by]
   * @returns {T[]}
   */
  static list(presences, by = (_, entry) => /** @type {any} */ (entry)) {
    return Object.entries(presences).map(([key, entry]) => by(key, entry));
  }

  /** @param {Presences} state @internal */
  _handleState(state) {
    this.joinRef = this.channel.joinRef();
    this.state = Presence.syncState(this.state, state, this._onJoin, this._onLeave);
    // Apply only the waiting diffs of the current join. The new state already includes the diffs of earlier joins.
    for (const [joinRef, diff] of this._early.splice(0)) {
      if (joinRef === this.joinRef) this._apply(diff);
    }
    callSafely(this._onSync);
  }

  /** @param {Diff} diff @internal */
  _handleDiff(diff) {
    // Ignore a diff that arrives before the reply to the join. It was meant for an earlier channel of the topic, and
    // the diffs that followed it may be missing.
    if (this.channel.isJoining?.()) return;
    if (this.inPendingSyncState()) {
      this._early.push([this.channel.joinRef(), diff]);
      if (this._early.length > MAX_EARLY) this._early.shift();
      return;
    }
    this._apply(diff);
    callSafely(this._onSync);
  }

  /** @param {Diff} diff @internal */
  _apply(diff) {
    Presence.syncDiff(this.state, diff, this._onJoin, this._onLeave);
  }
}
