export type ApiOptions = {
    /**
     * How many milliseconds a whole call may take, including its retries. The default is
     * 5,000, and the maximum is 60,000.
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
export type AnswerSource = Chunks | ((signal: AbortSignal) => Chunks | null | Promise<Chunks | null>);
export type RespondOptions = {
    /**
     * Stores the answer. It finishes before the body ends, and before other
     * pages see the ending.
     */
    onEnd?: (ending: Ending) => unknown;
    /**
     * Receives the error that `stream` would reject with. By default, the
     * error is logged with `console.error`.
     */
    onError?: (error: unknown) => unknown;
    /**
     * Receives a promise that resolves when all work is done.
     * On a serverless platform, pass the function that keeps a request alive, such as `after` in Next.js.
     */
    waitUntil?: (work: Promise<unknown>) => unknown;
};
export type Presences = Record<string, {
    metas: ({
        phx_ref: string;
    } & Record<string, any>)[];
}>;
export type TopicInfo = {
    /**
     * The number of joined clients on all nodes.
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
     * The nodes that didn't respond, whose members aren't counted.
     */
    unanswered?: string[];
};
export type UserConnection = {
    node: string;
    transport: "websocket" | "longpoll" | "sse";
    /**
     * When the client connected, in Unix seconds.
     */
    connected_at: number;
    /**
     * When the token expires, in Unix seconds.
     */
    expires_at: number | null;
    /**
     * The number of bytes that the server hasn't been able to send yet.
     */
    waiting_bytes: number;
    /**
     * The topics that the client has joined.
     */
    topics: string[];
};
export type UserInfo = {
    connections: UserConnection[];
    /**
     * Set if connections or topics were omitted because the response would be too large.
     */
    truncated?: true;
    /**
     * The nodes that didn't respond, whose connections are missing.
     */
    unanswered?: string[];
};
/**
 * The options of an `Api`.
 * @typedef {object} ApiOptions
 * @property {number} [timeoutMs] How many milliseconds a whole call may take, including its retries. The default is
 *   5,000, and the maximum is 60,000.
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
/** @typedef {Chunks | ((signal: AbortSignal) => Chunks | null | Promise<Chunks | null>)} AnswerSource */
/**
 * The options of `Api.respond`.
 * @typedef {object} RespondOptions
 * @property {(ending: Ending) => unknown} [onEnd] Stores the answer. It finishes before the body ends, and before other
 *   pages see the ending.
 * @property {(error: unknown) => unknown} [onError] Receives the error that `stream` would reject with. By default, the
 *   error is logged with `console.error`.
 * @property {(work: Promise<unknown>) => unknown} [waitUntil] Receives a promise that resolves when all work is done.
 *   On a serverless platform, pass the function that keeps a request alive, such as `after` in Next.js.
 */
/** @typedef {Record<string, { metas: ({ phx_ref: string } & Record<string, any>)[] }>} Presences */
/**
 * The result of `Api.topicInfo`.
 * @typedef {object} TopicInfo
 * @property {number} members The number of joined clients on all nodes.
 * @property {{ messages: number, last_event: string | null, last_at_ms: number | null, max_messages: number,
 *   max_age_ms: number } | null} history
 * @property {string[]} [unanswered] The nodes that didn't respond, whose members aren't counted.
 */
/**
 * One of a user's connections.
 * @typedef {object} UserConnection
 * @property {string} node
 * @property {"websocket" | "longpoll" | "sse"} transport
 * @property {number} connected_at When the client connected, in Unix seconds.
 * @property {number | null} expires_at When the token expires, in Unix seconds.
 * @property {number} waiting_bytes The number of bytes that the server hasn't been able to send yet.
 * @property {string[]} topics The topics that the client has joined.
 */
/**
 * The result of `Api.userInfo`.
 * @typedef {object} UserInfo
 * @property {UserConnection[]} connections
 * @property {true} [truncated] Set if connections or topics were omitted because the response would be too large.
 * @property {string[]} [unanswered] The nodes that didn't respond, whose connections are missing.
 */
/** The methods of `Api` and `FakeApi`, which differ only in their transport. */
export declare class BaseApi {
    #private;
    /** @param {import("./transport.js").Transport} transport @param {ApiOptions} [options] */
    constructor(transport: import("./transport.js").Transport, options?: ApiOptions);
    /**
     * Sends a message to all members of one topic, or of each topic in a list of up to 1,000.
     *
     * The call succeeds even if no one has joined. A payload that JSON can't represent, such as one that contains `NaN`,
     * a `Set` or an `Error`, causes an error before anything is sent.
     * @param {Topics} topics
     * @param {string} event
     * @param {object | null} [payload]
     * @returns {Promise<void>}
     */
    broadcast(topics: Topics, event: string, payload?: object | null): Promise<void>;
    /**
     * Sends up to 1,000 messages in order. The server sends either all of them or none.
     *
     * A batch is never split, so keep it under the server's limit of 512 KiB.
     * @param {readonly Message[]} messages
     * @returns {Promise<void>}
     */
    batch(messages: readonly Message[]): Promise<void>;
    /**
     * Logs out one of a user's sessions by closing its connections and revoking its tokens.
     *
     * Pass the same `session` as to `signToken`, and end the session in your backend first. The call also revokes the
     * session's tokens that are signed within the next minute, and the user's existing tokens that have no session. The
     * user's other sessions stay connected.
     * @param {User} user
     * @param {string | number | bigint} session
     * @returns {Promise<void>}
     */
    revokeSession(user: User, session: string | number | bigint): Promise<void>;
    /**
     * Logs users out everywhere by closing their connections and revoking all their existing tokens.
     *
     * The call accepts one user or a list of up to 1,000. An empty list does nothing.
     * @param {Users} users
     * @param {never[]} nothing Passing a session or a topic here is an error. Use `revokeSession` or `revokeTopics`.
     * @returns {Promise<void>}
     */
    revoke(users: Users, ...nothing: never[]): Promise<void>;
    /**
     * Removes users from topics, and revokes their existing tokens for those topics.
     *
     * The users stay connected and remain in their other topics. The call accepts up to 1,000 user-topic pairs. An empty
     * list does nothing.
     * @param {Users} users
     * @param {Topics} topics
     * @returns {Promise<void>}
     */
    revokeTopics(users: Users, topics: Topics): Promise<void>;
    /**
     * Closes a user's connections. The clients reconnect with the same token.
     * @param {User} user
     * @returns {Promise<void>}
     */
    disconnect(user: User): Promise<void>;
    /**
     * Removes a user from a topic. The user can rejoin with the same token, which `revokeTopics` prevents.
     * @param {User} user
     * @param {string} topic
     * @returns {Promise<void>}
     */
    kick(user: User, topic: string): Promise<void>;
    /**
     * Returns a topic's presence list by user ID. Each user's `metas` list has one entry per client.
     * @param {string} topic
     * @returns {Promise<Presences>}
     */
    presence(topic: string): Promise<Presences>;
    /**
     * Returns the IDs of all users who are online. This method requires the server's `--webhook` option.
     * @returns {Promise<Set<string>>}
     */
    online(): Promise<Set<string>>;
    /**
     * Returns a topic's member count across all nodes, and details of its history.
     * @param {string} topic
     * @returns {Promise<TopicInfo>}
     */
    topicInfo(topic: string): Promise<TopicInfo>;
    /**
     * Returns a user's connections on all nodes, each with its topics.
     * @param {User} user
     * @returns {Promise<UserInfo>}
     */
    userInfo(user: User): Promise<UserInfo>;
    /**
     * Begins an AI answer in a chat's topic, and ends any answer that is running there.
     *
     * Returns a ticket, which is plain JSON. Return it to the page, and pass all of it to the job that calls `stream`.
     * @param {string} topic A topic with history. Use the same topic for all answers in a chat.
     * @param {{ continues?: boolean }} [options] Set `continues` if the answer adds to the previous answer's message,
     *   such as after a tool approval.
     * @returns {Promise<Ticket>}
     */
    beginAnswer(topic: string, options?: {
        continues?: boolean;
    }): Promise<Ticket>;
    /**
     * Returns a ticket that lets a page read the topic's running answer, or `null` if no answer is running.
     * @param {string} topic
     * @returns {Promise<Ticket | null>}
     */
    findAnswer(topic: string): Promise<Ticket | null>;
    /**
     * Stops a topic's latest answer, or the answer of a ticket, no matter which process is streaming it.
     *
     * Stop is final, so a job that starts late or is retried does nothing. Stopping a complete answer has no effect.
     *
     * If this `Api` is streaming the answer, the call stops it immediately, and succeeds even if Wingbeat is unreachable.
     * On edge runtimes, every Stop goes through Wingbeat.
     * @param {Ticket | string} ticket
     * @param {string} [reason] The reason that pages and `onEnd` receive, in up to 256 bytes. Default: `user`.
     * @returns {Promise<void>}
     */
    stopAnswer(ticket: Ticket | string, reason?: string): Promise<void>;
    /**
     * Returns an AI answer as the body of a response, and mirrors it into a topic for reloads and other tabs.
     *
     * ```js
     * const body = api.respond("answer:7:chat-1", chunks, { onEnd: save });
     * return new Response(body, { headers: { "content-type": "text/event-stream" } });
     * ```
     *
     * The call starts reading `chunks` immediately, and the body works even while Wingbeat is unreachable. The answer
     * keeps running if the client leaves. If the client leaves 4 MiB unread, only its body fails.
     *
     * An answer ends as it does with `stream`. However it ends, the body closes after `onEnd`, so report a failure in
     * your own text. The body fails instead if `onEnd` throws.
     *
     * Because the call doesn't check the answer's state first, use `stream` for jobs that may be delivered twice.
     * @param {Ticket | string} ticket A topic, in which the call begins a new answer, or a ticket.
     * @param {AnswerSource} chunks Strings or UTF-8 bytes, or a function that takes an `AbortSignal` and returns them.
     * @param {RespondOptions} [options] `onEnd` is skipped only if another call with the same ticket has replaced this
     *   one, or has already completed the answer.
     * @returns {ReadableStream<Uint8Array>}
     */
    respond(ticket: Ticket | string, chunks: AnswerSource, options?: RespondOptions): ReadableStream<Uint8Array>;
    /**
     * Streams an AI answer to pages while it's generated, and returns how it ended.
     *
     * ```js
     * const ticket = await api.beginAnswer("answer:7:chat-1");
     * const ending = await api.stream(ticket, chunks, { onEnd: save });
     * ```
     *
     * Pages read the answer with `resumableFetch`. `onEnd` receives the ending before pages do, so store the answer
     * there.
     *
     * ## How an answer ends
     *
     * | cause | `end` | `reason` | the call |
     * |---|---|---|---|
     * | `chunks` ends normally. | `ok` | none | resolves |
     * | `stopAnswer` | `stopped` | the Stop's reason | resolves |
     * | A newer answer begins. | `stopped` | `superseded` | resolves |
     * | A retry of the same ticket starts, or another attempt completes. | `failed` | `superseded` | resolves, and skips `onEnd` |
     * | `chunks` throws `new AnswerFailed("quota")`. | `failed` | `quota` | rejects with it |
     * | `chunks` throws another error. | `failed` | `error` | rejects with it |
     * | An `AbortError`, or the timeout of an `AbortSignal` | `failed` | `cancelled` | rejects with it |
     * | `close` | `failed` | `cancelled` | rejects with a `WingbeatError` |
     *
     * If the worker is killed, pages see the answer as `failed` with the reason `lost` after 60 seconds.
     *
     * If `onEnd` throws, the call rejects with that error, and an answer that would have been `ok` fails. If the ticket's
     * answer is already stopped, complete or superseded, the call returns that ending without reading `chunks` or calling
     * `onEnd`.
     *
     * ## How a worker stops
     *
     * The call checks the answer's state before it starts, four times per second while it streams, and before `onEnd`.
     * When it has to quit, it closes `chunks` immediately. If `chunks` is a function, the call instead aborts its signal
     * and keeps reading for up to a second, so that your SDK can report its partial message.
     *
     * If the call can't read the state, such as during an outage, it keeps streaming, and a Stop takes effect later. The
     * first check waits up to `timeoutMs` with a ticket, or 250 ms with a topic, and the last one a second. A worker that
     * is cut off can therefore call `onEnd` after another attempt has finished, so don't let `onEnd` overwrite an answer
     * that is stored as `ok`.
     *
     * ## Delays and outages
     *
     * Text that follows a pause is sent immediately, and steady text every 100 ms. All answers of an `Api` share their
     * requests, and slow down to stay under 5,000 pieces per second, which is half of the server's rate limit. Edge
     * runtimes don't allow shared requests, so each answer there makes about 14 requests per second.
     *
     * While Wingbeat is unreachable, the call keeps reading `chunks` and buffers up to 16 MiB. It retries after every
     * failure except a 400, 403 or 413, which the text itself may have caused. If it can't deliver the text, it lets
     * `chunks` and `onEnd` finish, and then rejects with a `WingbeatError`.
     * @param {Ticket | string} ticket The result of `beginAnswer`. If you pass a topic instead, the call begins a new
     *   answer in that topic.
     * @param {AnswerSource} chunks Strings or UTF-8 bytes, or a function that takes an `AbortSignal` and returns them.
     * @param {{ onEnd?: (ending: Ending) => unknown }} [options] `onEnd` is skipped if `chunks` was never read, or if
     *   another attempt has replaced this one.
     * @returns {Promise<Ending>}
     */
    stream(ticket: Ticket | string, chunks: AnswerSource, options?: {
        onEnd?: (ending: Ending) => unknown;
    }): Promise<Ending>;
    /**
     * Fails the answers that are still streaming. Call this method when your process shuts down, so that `onEnd` can
     * store their partial text.
     *
     * The call waits up to twice the timeout for the answers' `onEnd` callbacks and last pieces. You can keep using the
     * `Api` afterward.
     * @returns {Promise<void>}
     */
    close(): Promise<void>;
}
