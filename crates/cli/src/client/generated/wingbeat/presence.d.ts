import type { Channel, Topic } from "./channel.js";
export type Meta<T extends Topic = any> = (unknown extends T["meta"] ? {
    [name: string]: any;
} : T["meta"]) & {
    phx_ref: string;
    phx_ref_prev?: string;
    phx_state?: unknown extends T["state"] ? any : T["state"];
};
export type Entry<T extends Topic = any> = {
    metas: Meta<T>[];
    [name: string]: any;
};
export type OnJoin<T extends Topic = any> = (key: string, before: Entry<T> | undefined, joined: Entry<T>) => void;
export type OnLeave<T extends Topic = any> = (key: string, left: Entry<T>, gone: Entry<T>) => void;
export type Presences = Record<string, Entry>;
export type Diff = {
    joins: Presences;
    leaves: Presences;
};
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
export declare class Presence<T extends Topic = any> {
    /** @type {Channel} */
    channel: Channel;
    /** @type {string | null} the ref of the join to which the latest state belongs */
    joinRef: string | null;
    /**
     * Creates a presence list. If the channel has already joined, the list starts with the topic's current users, and the
     * callbacks run for them shortly afterward. That requires the default event names.
     * @param {Channel<T>} channel
     * @param {{events?: {state: string, diff: string}}} [options] `events` sets different names for the state and diff
     *   events.
     */
    constructor(channel: Channel<T>, { events }?: {
        events?: {
            state: string;
            diff: string;
        };
    });
    /**
     * The current presences by key, in an object without a prototype.
     * @returns {Record<string, Entry<T>>}
     */
    get state(): Record<string, Entry<T>>;
    set state(state: Record<string, Entry<T>>);
    /**
     * Sets the callback that runs when metas are added for a user, replacing any previous one.
     * @param {OnJoin<T>} callback
     */
    onJoin(callback: OnJoin<T>): void;
    /**
     * Sets the callback that runs when metas are removed for a user, replacing any previous one.
     * @param {OnLeave<T>} callback
     */
    onLeave(callback: OnLeave<T>): void;
    /**
     * Sets the callback that runs once after each change to the list, replacing any previous one.
     * @param {() => void} callback
     */
    onSync(callback: () => void): void;
    /**
     * Returns an array with the result of `by(key, { metas })` for each user. Without `by`, returns the entries.
     * @template [Item=Entry<T>]
     * @param {(key: string, entry: Entry<T>) => Item} [by]
     * @returns {Item[]}
     */
    list<Item = Entry<T>>(by?: (key: string, entry: Entry<T>) => Item): Item[];
    /** Returns whether the list is still waiting for the initial state of the current join. */
    inPendingSyncState(): boolean;
    /**
     * Merges a complete new state from the server into `state`. Returns a new object.
     * @param {Presences} state
     * @param {Presences} newState
     * @param {OnJoin} [onJoin]
     * @param {OnLeave} [onLeave]
     */
    static syncState(state: Presences, newState: Presences, onJoin?: OnJoin, onLeave?: OnLeave): Record<string, any>;
    /**
     * Applies a diff to a copy of `state`, and returns the copy.
     * @param {Presences} state
     * @param {Diff} diff
     * @param {OnJoin} [onJoin]
     * @param {OnLeave} [onLeave]
     */
    static syncDiff(state: Presences, diff: Diff, onJoin?: OnJoin, onLeave?: OnLeave): Record<string, any>;
    /**
     * Like the `list` method, but for a presence list that you maintain with `syncState` and `syncDiff`.
     * @template [T=Entry]
     * @param {Presences} presences
     * @param {(key: string, entry: Entry) => T} [by]
     * @returns {T[]}
     */
    static list<T = Entry>(presences: Presences, by?: (key: string, entry: Entry) => T): T[];
}
