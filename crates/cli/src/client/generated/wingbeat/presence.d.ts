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
 * Keeps the presence list of a channel's topic up to date. Callbacks get the same objects that `state` has. A changed
 * entry is replaced, never modified.
 * @template {Topic} [T=any]
 */
export declare class Presence<T extends Topic = any> {
    /** @type {Channel} */
    channel: Channel;
    /** @type {Record<string, Entry<T>>} the current presences by key; an object without a prototype */
    state: Record<string, Entry<T>>;
    /** @type {string | null} the ref of the join to which the latest state belongs */
    joinRef: string | null;
    /**
     * Create the `Presence` before the channel joins, so that it gets the first state.
     * @param {Channel<T>} channel
     * @param {{events?: {state: string, diff: string}}} [options] other names of the two events
     */
    constructor(channel: Channel<T>, { events }?: {
        events?: {
            state: string;
            diff: string;
        };
    });
    /** @param {OnJoin<T>} callback replaces the previous one */
    onJoin(callback: OnJoin<T>): void;
    /** @param {OnLeave<T>} callback replaces the previous one */
    onLeave(callback: OnLeave<T>): void;
    /** @param {() => void} callback called once after each state and diff; replaces the previous one */
    onSync(callback: () => void): void;
    /**
     * @template [Item=Entry<T>]
     * @param {(key: string, entry: Entry<T>) => Item} [by]
     * @returns {Item[]}
     */
    list<Item = Entry<T>>(by?: (key: string, entry: Entry<T>) => Item): Item[];
    /** Whether the state of the current join has not come yet. */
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
     * Applies a diff to `state` and returns it. If `state` has a prototype, changes and returns a copy instead.
     * @param {Presences} state
     * @param {Diff} diff
     * @param {OnJoin} [onJoin]
     * @param {OnLeave} [onLeave]
     */
    static syncDiff(state: Presences, { joins, leaves }: Diff, onJoin?: OnJoin, onLeave?: OnLeave): Record<string, any>;
    /**
     * @template [T=Entry]
     * @param {Presences} presences
     * @param {(key: string, entry: Entry) => T} [by]
     * @returns {T[]}
     */
    static list<T = Entry>(presences: Presences, by?: (key: string, entry: Entry) => T): T[];
}
