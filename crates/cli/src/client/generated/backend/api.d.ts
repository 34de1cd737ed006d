export type ApiOptions = {
    /**
     * covers a whole call, from when its turn comes; default 5,000, at most 60,000
     */
    timeoutMs?: number;
};
export type User = string | number | bigint;
export type Users = User | readonly User[] | ReadonlySet<User>;
export type Topics = string | readonly string[] | ReadonlySet<string>;
export type Message = {
    topic: string;
    event: string;
    payload?: object | null;
};
export type Ticket = import("./lifecycle.js").Ticket;
export type Ending = import("./lifecycle.js").Ending;
export type Chunks = AsyncIterable<string | Uint8Array> | Iterable<string | Uint8Array> | ReadableStream<string | Uint8Array>;
export type Presences = Record<string, {
    metas: ({
        phx_ref: string;
    } & Record<string, any>)[];
}>;
export type TopicInfo = {
    /**
     * the joined clients on all nodes
     */
    members: number;
    history: {
        messages: number;
        last_event: string | null;
        last_at_ms: number | null;
        max_messages: number;
        max_age_ms: number;
    } | null;
    /**
     * the nodes whose members are not counted
     */
    unanswered?: string[];
};
export type UserConnection = {
    node: string;
    transport: "websocket" | "longpoll" | "sse";
    /**
     * in seconds since 1970
     */
    connected_at: number;
    /**
     * when the token expires, in seconds since 1970
     */
    expires_at: number | null;
    /**
     * the bytes that the server has not yet been able to send
     */
    waiting_bytes: number;
    /**
     * the joined topics
     */
    topics: string[];
};
export type UserInfo = {
    connections: UserConnection[];
    /**
     * set if connections or topics were left out, because the answer would be too large
     */
    truncated?: true;
    /**
     * the nodes whose connections are missing
     */
    unanswered?: string[];
};
/**
 * @typedef {object} ApiOptions
 * @property {number} [timeoutMs] covers a whole call, from when its turn comes; default 5,000, at most 60,000
 */
/** @typedef {string | number | bigint} User the `sub` of the user's token */
/** @typedef {User | readonly User[] | ReadonlySet<User>} Users */
/** @typedef {string | readonly string[] | ReadonlySet<string>} Topics */
/** @typedef {{ topic: string, event: string, payload?: object | null }} Message */
/** @typedef {import("./lifecycle.js").Ticket} Ticket */
/** @typedef {import("./lifecycle.js").Ending} Ending */
/**
 * Text, or bytes of UTF-8.
 * @typedef {AsyncIterable<string | Uint8Array> | Iterable<string | Uint8Array>
 *   | ReadableStream<string | Uint8Array>} Chunks
 */
/** @typedef {Record<string, { metas: ({ phx_ref: string } & Record<string, any>)[] }>} Presences */
/**
 * @typedef {object} TopicInfo
 * @property {number} members the joined clients on all nodes
 * @property {{ messages: number, last_event: string | null, last_at_ms: number | null, max_messages: number,
 *   max_age_ms: number } | null} history
 * @property {string[]} [unanswered] the nodes whose members are not counted
 */
/**
 * @typedef {object} UserConnection
 * @property {string} node
 * @property {"websocket" | "longpoll" | "sse"} transport
 * @property {number} connected_at in seconds since 1970
 * @property {number | null} expires_at when the token expires, in seconds since 1970
 * @property {number} waiting_bytes the bytes that the server has not yet been able to send
 * @property {string[]} topics the joined topics
 */
/**
 * @typedef {object} UserInfo
 * @property {UserConnection[]} connections
 * @property {true} [truncated] set if connections or topics were left out, because the answer would be too large
 * @property {string[]} [unanswered] the nodes whose connections are missing
 */
/** The methods of `Api` and `FakeApi`, which differ only in their transport. */
export declare class BaseApi {
    #private;
    /** @param {import("./transport.js").Transport} transport @param {ApiOptions} [options] */
    constructor(transport: import("./transport.js").Transport, options?: ApiOptions);
    /**
     * Sends a message to the members of one topic or of several.
     * @param {Topics} topics
     * @param {string} event
     * @param {object | null} [payload]
     * @returns {Promise<void>}
     */
    broadcast(topics: Topics, event: string, payload?: object | null): Promise<void>;
    /**
     * Sends up to 1,000 messages in order: all of them, or none.
     * @param {readonly Message[]} messages
     * @returns {Promise<void>}
     */
    batch(messages: readonly Message[]): Promise<void>;
    /**
     * Logs users out: closes their connections, and rejects the tokens that were issued until now.
     * @param {Users} users
     * @param {never[]} nothing a topic here is an error, because it would not limit the revocation
     * @returns {Promise<void>}
     */
    revoke(users: Users, ...nothing: never[]): Promise<void>;
    /**
     * Removes users from topics, where the tokens that were issued until now no longer give any permission. Their
     * connections and other topics stay. A call takes up to 1,000 pairs of user and topic.
     * @param {Users} users
     * @param {Topics} topics
     * @returns {Promise<void>}
     */
    revokeTopics(users: Users, topics: Topics): Promise<void>;
    /**
     * Closes a user's connections. The clients reconnect.
     * @param {User} user
     * @returns {Promise<void>}
     */
    disconnect(user: User): Promise<void>;
    /**
     * Removes a user from a topic. The user can join again with the same token.
     * @param {User} user
     * @param {string} topic
     * @returns {Promise<void>}
     */
    kick(user: User, topic: string): Promise<void>;
    /**
     * Lists the presences of a topic by their key.
     * @param {string} topic
     * @returns {Promise<Presences>}
     */
    presence(topic: string): Promise<Presences>;
    /**
     * Lists the ids of the users who are online. The server needs `--webhook` to track them.
     * @returns {Promise<Set<string>>}
     */
    online(): Promise<Set<string>>;
    /**
     * Counts the members of a topic on all nodes, and describes its history.
     * @param {string} topic
     * @returns {Promise<TopicInfo>}
     */
    topicInfo(topic: string): Promise<TopicInfo>;
    /**
     * Lists the connections of a user on all nodes, with their topics.
     * @param {User} user
     * @returns {Promise<UserInfo>}
     */
    userInfo(user: User): Promise<UserInfo>;
    /**
     * Begins an answer in a chat's topic, which ends any running one. Returns its ticket, for `stream` and pages.
     * @param {string} topic a topic with a history; use the same one for all answers of a chat
     * @param {{ continues?: boolean }} [options] `continues` says that the answer adds to the message of the previous
     *   one, such as after a tool's approval
     * @returns {Promise<Ticket>}
     */
    beginAnswer(topic: string, options?: {
        continues?: boolean;
    }): Promise<Ticket>;
    /**
     * Returns a ticket with which a page can read the topic's running answer, or `null` if no answer is running.
     * @param {string} topic
     * @returns {Promise<Ticket | null>}
     */
    findAnswer(topic: string): Promise<Ticket | null>;
    /**
     * Stops a topic's latest answer, or the answer of a ticket, in whichever process it runs. Stop is final: a job that
     * starts later, or is retried, does nothing. It has no effect on a complete answer.
     * @param {Ticket | string} ticket
     * @param {string} [reason] for pages and `onEnd`; up to 256 bytes, and `user` by default
     * @returns {Promise<void>}
     */
    stopAnswer(ticket: Ticket | string, reason?: string): Promise<void>;
    /**
     * Sends an answer while it is produced, for pages that read it with `resumableFetch`. Returns how it ended.
     *
     * The answer is `ok` only if `chunks` ends normally. If it throws, the answer fails and the call rejects with that
     * error. Pages learn only the reason `error` or `cancelled`, or that of an `AnswerFailed`.
     *
     * A Stop, a newer answer, a retry of the same ticket and `close` abort the signal of a `chunks` function, which then
     * has a second to end. Any other `chunks` is closed at once. Neither is read if the ticket's answer is already
     * stopped, complete or superseded.
     *
     * While Wingbeat is down, it keeps reading and buffers up to 16 MiB. If text was not delivered, it rejects with a
     * `WingbeatError` after `chunks` has ended and `onEnd` has run.
     * @param {Ticket | string} ticket the result of `beginAnswer`; a topic instead begins a new answer in that topic
     * @param {Chunks | ((signal: AbortSignal) => Chunks | null | Promise<Chunks | null>)} chunks
     * @param {{ onEnd?: (ending: Ending) => unknown }} [options] `onEnd` gets the ending before pages do, so store the
     *   answer there. It is skipped if `chunks` was never read, or a retry has replaced this attempt. If it throws, the
     *   answer is not `ok`.
     * @returns {Promise<Ending>}
     */
    stream(ticket: Ticket | string, chunks: Chunks | ((signal: AbortSignal) => Chunks | null | Promise<Chunks | null>), options?: {
        onEnd?: (ending: Ending) => unknown;
    }): Promise<Ending>;
    /**
     * Fails the answers that are still streaming, such as before a deploy ends the process. It waits up to twice the
     * timeout for their `onEnd` and their last pieces. Later calls still work.
     * @returns {Promise<void>}
     */
    close(): Promise<void>;
}
