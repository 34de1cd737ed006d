import type { JoinOptions, Subscription, TopicError } from "./channel.js";
import type { Session } from "./session.js";
export type Reader = Subscription<JoinOptions>;
export type Snapshot = {
    users: any[];
    error: TopicError | null;
};
/** @import { JoinOptions, Subscription, TopicError } from "./channel.js" */
/** @import { Session } from "./session.js" */
/** @typedef {Subscription<JoinOptions>} Reader */
/** @typedef {{users: any[], error: TopicError | null}} Snapshot */
/** @type {Snapshot} */
export declare const NOBODY: Snapshot;
export declare class PresenceList {
    #private;
    /** Finds or starts the list for a reader. @param {Session} session @param {Reader} reader @returns {PresenceList} */
    static of(session: Session, reader: Reader): PresenceList;
    /** @param {Session} session @param {Reader} first */
    constructor(session: Session, first: Reader);
    /** Returns a function that unsubscribes. @param {Reader} reader @param {(snapshot: Snapshot) => void} notify */
    subscribe(reader: Reader, notify: (snapshot: Snapshot) => void): () => void;
    /** @param {Reader} reader @param {unknown} state undefined withdraws the reader's state */
    setState(reader: Reader, state: unknown): void;
}
