// One presence list for all hooks with the same topic and params. A page may call `usePresence` in each of many rows, and
// a row that mounts then needs no join.

import { Presence } from "../wingbeat.js";
import { join } from "./channel.js";

/** @import { JoinOptions, Subscription, TopicError } from "./channel.js" */
/** @import { Session } from "./session.js" */

/** @typedef {Subscription<JoinOptions>} Reader */
/** @typedef {{users: any[], error: TopicError | null}} Snapshot */

/** @type {Snapshot} */
export const NOBODY = { users: [], error: null };

export class PresenceList {
  #snapshot = NOBODY;
  /** @type {Map<Reader, (snapshot: Snapshot) => void>} */
  #readers = new Map();
  /** @type {Map<Reader, unknown>} the user's own states, the most recently set one last */
  #states = new Map();
  #isWithdrawing = false;
  #joined;
  #forget;

  /** Finds or starts the list for a reader. @param {Session} session @param {Reader} reader @returns {PresenceList} */
  static of(session, reader) {
    return session.presenceLists.get(keyOf(reader)) ?? new PresenceList(session, reader);
  }

  /** @param {Session} session @param {Reader} first */
  constructor(session, first) {
    const key = keyOf(first);
    session.presenceLists.set(key, this);
    this.#forget = () => session.presenceLists.get(key) === this && session.presenceLists.delete(key);
    const setError = (/** @type {TopicError | null} */ error) => {
      if (error || this.#snapshot.error) this.#publish({ ...NOBODY, error });
    };
    this.#joined = join(session, () => this.#readers.keys().next().value ?? first, setError);
    const { channel } = this.#joined;
    channel.onClose(this.#forget);

    const presence = new Presence(channel);
    /** @type {WeakMap<object, object>} a user is the same object until their entry changes */
    const known = new WeakMap();
    presence.onSync(() => {
      const users = presence.list((id, entry) => known.get(entry) ?? known.set(entry, { ...entry, id }).get(entry));
      const before = this.#snapshot.users;
      if (users.length !== before.length || users.some((user, at) => user !== before[at])) this.#publish({ users, error: null });
    });
  }

  /** Returns a function that unsubscribes. @param {Reader} reader @param {(snapshot: Snapshot) => void} notify */
  subscribe(reader, notify) {
    this.#readers.set(reader, notify);
    notify(this.#snapshot);
    return () => {
      this.#readers.delete(reader);
      this.setState(reader, undefined);
      if (this.#readers.size > 0) return;
      this.#forget();
      this.#joined.leave();
    };
  }

  /** @param {Reader} reader @param {unknown} state undefined withdraws the reader's state */
  setState(reader, state) {
    if (!this.#states.delete(reader) && state === undefined) return;
    const { channel } = this.#joined;
    if (state !== undefined) {
      this.#states.set(reader, state);
      channel.setPresence(state);
    } else if (!this.#isWithdrawing) {
      // Many rows may unmount together, so look for the remaining state only once.
      this.#isWithdrawing = true;
      Promise.resolve().then(() => {
        this.#isWithdrawing = false;
        channel.setPresence([...this.#states.values()].at(-1));
      });
    }
  }

  /** @param {Snapshot} snapshot */
  #publish(snapshot) {
    this.#snapshot = snapshot;
    for (const notify of this.#readers.values()) notify(snapshot);
  }
}

/** Functions can't be compared, so a reader with such params has its own list. @param {Reader} reader */
function keyOf(reader) {
  return reader.paramsText ? JSON.stringify([reader.topic, reader.paramsText, reader.hasToken]) : reader;
}
