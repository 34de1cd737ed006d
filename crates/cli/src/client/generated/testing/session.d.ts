import type { Link } from "./network.js";
import type { Claims, Permission } from "./rules.js";
import type { FakeTopic } from "./topic.js";
export type User = {
    sub: string;
    info: object;
    /**
     * the permissions by pattern
     */
    topics: Record<string, Permission[]>;
    /**
     * by topic; after a revocation, they replace those of `topics`
     */
    changedPermissions: Map<string, Permission[]>;
};
export type RecordedPush = {
    topic: string;
    event: string;
    payload: any;
};
export type ClientMessage = RecordedPush & {
    joinRef: string | null;
    ref: string | null;
};
export type Rejection = {
    reason: string;
    topic?: string;
    right?: Permission;
    patterns?: string[];
};
export declare class Session {
    #private;
    /** Checks a test's claims, and adds the defaults. @param {Claims} claims @returns {User} */
    static userOf(claims: Claims): User;
    /**
     * @param {Link} link
     * @param {User} user
     * @param {(name: string) => FakeTopic} topicOf
     * @param {RecordedPush[]} pushes gets the accepted pushes
     */
    constructor(link: Link, user: User, topicOf: (name: string) => FakeTopic, pushes: RecordedPush[]);
    /** @param {string | ArrayBuffer} frame */
    handleFrame(frame: string | ArrayBuffer): void;
    handleClose(): void;
}
