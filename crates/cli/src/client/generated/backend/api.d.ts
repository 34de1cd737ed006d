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
     * Sends text to a new topic with a history, as the numbered pieces that `resumableFetch` reads.
     *
     * It always reads `chunks` to the end, even while Wingbeat is down, and buffers up to 16 MiB. It rejects afterwards
     * if the iterator has thrown, or if text was not delivered. An `AbortError` of the iterator is a normal end.
     * @param {string} topic
     * @param {AsyncIterable<string | Uint8Array> | Iterable<string | Uint8Array>
     *   | ReadableStream<string | Uint8Array>} chunks text, or bytes of UTF-8
     * @returns {Promise<void>}
     */
    stream(topic: string, chunks: AsyncIterable<string | Uint8Array> | Iterable<string | Uint8Array> | ReadableStream<string | Uint8Array>): Promise<void>;
}
