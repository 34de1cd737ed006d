import type { History } from "./history.js";
export type Member = {
    joinRef: string | null;
    user: string;
    permissions: Set<import("./rules.js").Permission>;
    deliver: (frame: string) => void;
    /**
     * ends the join
     */
    revoke: () => void;
};
export type HistoryRequest = {
    at?: string;
    self?: string;
    last?: number;
};
export type Meta = Record<string, any> & {
    phx_ref: string;
};
/** @import { History } from "./history.js" */
/**
 * One join of a client.
 * @typedef {object} Member
 * @property {string | null} joinRef
 * @property {string} user
 * @property {Set<import("./rules.js").Permission>} permissions
 * @property {(frame: string) => void} deliver
 * @property {() => void} revoke ends the join
 */
/** @typedef {{at?: string, self?: string, last?: number}} HistoryRequest */
/** @typedef {Record<string, any> & {phx_ref: string}} Meta */
export declare class FakeTopic {
    #private;
    name: string;
    history: History | undefined;
    /** @param {string} name @param {History | undefined} history */
    constructor(name: string, history: History | undefined);
    hasMembers(): boolean;
    /** @returns {Promise<void>} */
    whenJoined(): Promise<void>;
    /** @param {Member} member */
    add(member: Member): void;
    /** @param {Member} member */
    remove(member: Member): void;
    /** @param {string} user */
    revoke(user: string): void;
    /** Sends an event to one member. @param {Member} member @param {string} event @param {unknown} payload */
    push(member: Member, event: string, payload: unknown): void;
    /** @param {string} event @param {object} payload */
    broadcast(event: string, payload: object): void;
    /** @param {{from: string, event: string, payload: unknown}} push @param {Member} [sender] */
    relay(push: {
        from: string;
        event: string;
        payload: unknown;
    }, sender?: Member): void;
    /** Sends `phx_history` and the messages that it announces. @param {Member} member @param {HistoryRequest} request */
    catchUp(member: Member, { at, self, last }: HistoryRequest): void;
    loseHistory(): void;
    /** Sets or removes the meta of one owner. @param {unknown} owner @param {string} user @param {object | null} fields */
    track(owner: unknown, user: string, fields: object | null): void;
    presences(): Record<string, {
        metas: Meta[];
    }>;
}
