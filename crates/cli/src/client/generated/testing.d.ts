export type Claims = import("./testing/rules.js").Claims;
export type Permission = import("./testing/rules.js").Permission;
/** @typedef {import("./testing/rules.js").Claims} Claims */
/** @typedef {import("./testing/rules.js").Permission} Permission */
/**
 * An in-memory server for a page's tests, which plays the standalone server, your backend and the other users.
 *
 * ```js
 * const server = new FakeServer();
 * const socket = new Socket("ws://test/socket", server.socketOptions({ sub: "7" }));
 * socket.connect();
 * socket.channel("inbox:7").join();
 * await server.joined("inbox:7");
 * server.broadcast("inbox:7", "notification", { text: "Hello" });
 * ```
 *
 * The fake uses no timers. Each method first handles whatever the page has sent so far, and the page's handlers have
 * run by the time it returns.
 */
export declare class FakeServer {
    #private;
    /**
     * Creates a server. Use a new one for each test.
     * @param {{history?: string[]}} [options] `history` lists the patterns of the topics that have history, like the
     *   `--history` option.
     */
    constructor({ history }?: {
        history?: string[];
    });
    /**
     * Returns the options that connect a `Socket` to this server. They remove the reconnect delay and replace the page's
     * `authToken`, so the page needs no backend.
     * @param {Claims} claims The claims of the user's token. Without `topics`, the user has every permission in every
     *   topic.
     * @returns {import("./wingbeat.js").SocketOptions}
     */
    socketOptions(claims: Claims): import("./wingbeat.js").SocketOptions;
    /**
     * Sends an event to a topic, as your backend does.
     * @param {string} topic
     * @param {string} event
     * @param {object} [payload]
     */
    broadcast(topic: string, event: string, payload?: object): void;
    /**
     * Pushes an event as another user. The page gets it as a `client` event.
     * @param {string} user
     * @param {string} topic
     * @param {string} event
     * @param {unknown} [payload]
     */
    pushAs(user: string, topic: string, event: string, payload?: unknown): void;
    /**
     * Adds another user to a topic's presence list, or replaces that user's meta.
     * @param {string} topic
     * @param {string} user
     * @param {object | null} meta the `info` of the user's token, and the user's state as `phx_state`; `null` removes the user
     */
    setPresence(topic: string, user: string, meta: object | null): void;
    /**
     * Discards a topic's history. Its members get a gap immediately, and disconnected members get one when they return.
     * @param {string} topic
     */
    gap(topic: string): void;
    /**
     * Changes a user's permissions in a topic, and revokes the user's tokens for it, as your backend does.
     *
     * The user's clients rejoin after a little more than a second, so use `joined` to wait for them. Without any
     * permission, that join is rejected, and their channels close.
     * @param {string | number} user
     * @param {string} topic
     * @param {Permission[]} [permissions] The permissions that the user's next token grants in the topic. Default: none.
     */
    revoke(user: string | number, topic: string, permissions?: Permission[]): void;
    /** Drops all connections. Clients can't connect again until `reconnect`. */
    disconnect(): void;
    /** Lets clients connect again. Clients reconnect from a timer, so use `joined` to wait for them. */
    reconnect(): void;
    /**
     * Returns a promise that resolves when a client is in the topic and has received all messages so far.
     * @param {string} topic
     * @returns {Promise<void>}
     */
    joined(topic: string): Promise<void>;
    /**
     * Returns a topic's presence list by user, with the state that the page has set.
     * @param {string} topic
     * @returns {Record<string, {metas: Record<string, any>[]}>}
     */
    presence(topic: string): Record<string, {
        metas: Record<string, any>[];
    }>;
    /**
     * The pushes that the server has accepted, the oldest first.
     * @returns {{topic: string, event: string, payload: any}[]}
     */
    get pushes(): {
        topic: string;
        event: string;
        payload: any;
    }[];
    /** The topics that a client is in. @returns {string[]} */
    get topics(): string[];
}
