// The presences of a topic: `presence_state` comes after the join with all of them, then `presence_diff` with each
// change. A slow client can get another `presence_state` in place of many diffs.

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
 * @internal
 */
export const MAX_EARLY = 1000;

const ignore = () => {};

/**
 * Creates an object without a prototype. Users may choose the keys, and `__proto__` must be a normal key.
 * @param {Presences} [entries]
 * @returns {Record<string, any>}
 * @internal
 */
export function table(entries) {
  const copy = Object.create(null);
  // A diff may copy the whole list, and `Object.assign` is slower than this loop.
  for (const key of Object.keys(entries ?? copy)) copy[key] = entries?.[key];
  return copy;
}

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
 * Changes `state` in place, but replaces its entries.
 * @internal
 * @param {Presences} state
 * @param {Diff} diff
 * @param {OnJoin} [onJoin]
 * @param {OnLeave} [onLeave]
 */
export function applyDiff(state, { joins, leaves }, onJoin = ignore, onLeave = ignore) {
  for (const [key, joined] of Object.entries(joins)) {
    const before = state[key];
    state[key] = before ? { ...joined, metas: [...metasBeyond(before, joined), ...joined.metas] } : joined;
    callSafely(onJoin, key, before, joined);
  }
  for (const [key, gone] of Object.entries(leaves)) {
    const before = state[key];
    if (!before) continue;
    const left = { ...before, metas: metasBeyond(before, gone) };
    if (left.metas.length > 0) state[key] = left;
    else delete state[key];
    callSafely(onLeave, key, left, gone);
  }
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
 * Callbacks receive the same objects that `state` holds. A change replaces `state` and its entries rather than modifying
 * them, so a store may keep or freeze them.
 * @template {Topic} [T=any]
 */
export class Presence {
  /** @type {Record<string, Entry<T>>} @internal */
  _state = table();
  /** Whether the application has `_state`. Until then, a diff needs no copy of the whole list. @internal */
  _isStateShared = false;
  /** @type {Presences | undefined} the list from before the constructor, until the callbacks have got it @internal */
  _unannounced;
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
   * Creates a presence list. If the channel has already joined, the list starts with the topic's current users, and the
   * callbacks run for them shortly afterward. That requires the default event names.
   * @param {Channel<T>} channel
   * @param {{events?: {state: string, diff: string}}} [options] `events` sets different names for the state and diff
   *   events.
   */
  constructor(channel, { events = { state: "presence_state", diff: "presence_diff" } } = {}) {
    /** @type {Channel} */
    this.channel = channel;
    this.channel.on(events.state, (state) => this._handleState(state));
    this.channel.on(events.diff, (diff) => this._handleDiff(diff));
    if (events.state === "presence_state" && events.diff === "presence_diff") this._startFromKeptList();
  }

  /**
   * The current presences by key, in an object without a prototype.
   * @returns {Record<string, Entry<T>>}
   */
  get state() {
    this._isStateShared = true;
    return this._state;
  }

  set state(state) {
    this._isStateShared = true;
    this._state = state;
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
    return Presence.list(this._state, /** @type {any} */ (by));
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
    applyDiff(known, { joins, leaves }, onJoin, onLeave);
    return known;
  }

  /**
   * Applies a diff to a copy of `state`, and returns the copy.
   * @param {Presences} state
   * @param {Diff} diff
   * @param {OnJoin} [onJoin]
   * @param {OnLeave} [onLeave]
   */
  static syncDiff(state, diff, onJoin, onLeave) {
    const known = table(state);
    applyDiff(known, diff, onJoin, onLeave);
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
    // With thousands of users, `Object.entries` takes more than twice as long.
    return Object.keys(presences).map((key) => by(key, /** @type {Entry} */ (presences[key])));
  }

  /** @internal */
  _startFromKeptList() {
    const { channel } = this;
    // The channel may be one of npm `phoenix`, or a test's own.
    if (!channel.member || !channel.isJoined()) return;
    const joinRef = channel.joinRef();
    const { state, early = [] } = channel.member.join.presenceList.copy(joinRef) ?? {};
    this._early = early.map((diff) => [joinRef, diff]);
    if (!state) return;
    this.joinRef = joinRef;
    this._state = table(state);
    this._unannounced = state;
    // The application sets its callbacks after the constructor has returned.
    Promise.resolve().then(() => this._announce());
  }

  /** @internal */
  _announce() {
    const state = this._unannounced;
    if (!state) return;
    this._unannounced = undefined;
    for (const [key, entry] of Object.entries(state)) callSafely(this._onJoin, key, undefined, entry);
    callSafely(this._onSync);
  }

  /** @param {Presences} state @internal */
  _handleState(state) {
    this._announce();
    this.joinRef = this.channel.joinRef();
    this._state = Presence.syncState(this._state, state, this._onJoin, this._onLeave);
    this._isStateShared = false;
    // Apply only the waiting diffs of the current join. The new state already includes the diffs of earlier joins.
    for (const [joinRef, diff] of this._early.splice(0)) {
      if (joinRef === this.joinRef) this._apply(diff);
    }
    callSafely(this._onSync);
  }

  /** @param {Diff} diff @internal */
  _handleDiff(diff) {
    this._announce();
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
    if (this._isStateShared) this._state = table(this._state);
    this._isStateShared = false;
    // A callback may read `state`, so they all wait until the whole diff is applied.
    /** @type {(() => void)[]} */
    const calls = [];
    /** @type {OnJoin} */
    const onJoin = (...args) => calls.push(() => this._onJoin(...args));
    /** @type {OnLeave} */
    const onLeave = (...args) => calls.push(() => this._onLeave(...args));
    applyDiff(this._state, diff, onJoin, onLeave);
    for (const call of calls) callSafely(call);
  }
}
