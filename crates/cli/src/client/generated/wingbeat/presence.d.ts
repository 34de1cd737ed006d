export type Channel = import("./channel.js").Channel;
export type Meta = {
    phx_ref: string;
    [name: string]: any;
};
export type Entry = {
    metas: Meta[];
    [name: string]: any;
};
export type Presences = Record<string, Entry>;
export type Diff = {
    joins: Presences;
    leaves: Presences;
};
export type OnJoin = (key: string, before: Entry | undefined, joined: Entry) => void;
export type OnLeave = (key: string, left: Entry, gone: Entry) => void;
/** Callbacks get the same objects that `state` has. A changed entry is replaced, never modified. */
export declare class Presence {
    channel: import("./channel.js").Channel<any>;
    /** The current presences by key; an object without a prototype. */
    state: Presences;
    /** @type {string | null} the ref of the join to which the latest state belongs */
    joinRef: string | null;
    /**
     * Create this before the channel joins.
     * @param {Channel} channel
     * @param {{events?: {state: string, diff: string}}} [options] other names of the two events
     */
    constructor(channel: Channel, { events }?: {
        events?: {
            state: string;
            diff: string;
        };
    });
    /** @param {OnJoin} callback replaces the previous one */
    onJoin(callback: OnJoin): void;
    /** @param {OnLeave} callback replaces the previous one */
    onLeave(callback: OnLeave): void;
    /** @param {() => void} callback called once after each state and diff; replaces the previous one */
    onSync(callback: () => void): void;
    /**
     * @template [T=Entry]
     * @param {(key: string, entry: Entry) => T} [by]
     */
    list<T = Entry>(by?: (key: string, entry: Entry) => T): T[];
    /** Whether the state of the current join has not come yet. */
    inPendingSyncState(): boolean;
    /**
     * Merges a complete new state from the server into `state`. Returns a new object.
     * @param {Presences} state
     * @param {Presences} newState
     * @param {OnJoin} [onJoin]
     * @param {OnLeave} [onLeave]
     */
    static syncState(state: Presences, newState: Presences, onJoin?: OnJoin, onLeave?: OnLeave): Presences;
    /**
     * Applies a diff to `state` and returns it. If `state` has a prototype, changes and returns a copy instead.
     * @param {Presences} state
     * @param {Diff} diff
     * @param {OnJoin} [onJoin]
     * @param {OnLeave} [onLeave]
     */
    static syncDiff(state: Presences, { joins, leaves }: Diff, onJoin?: OnJoin, onLeave?: OnLeave): Presences;
    /**
     * @template [T=Entry]
     * @param {Presences} presences
     * @param {(key: string, entry: Entry) => T} [by]
     * @returns {T[]}
     */
    static list<T = Entry>(presences: Presences, by?: (key: string, entry: Entry) => T): T[];
}
