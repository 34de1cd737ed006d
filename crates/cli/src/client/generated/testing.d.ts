export type Claims = import("./testing/rules.js").Claims;
/** @typedef {import("./testing/rules.js").Claims} Claims */
/**
 * Plays the standalone server, your backend and the other users. It has no timers. Each member first handles what the
 * page has sent so far, and returns when the page's handlers have run.
 */
export declare class FakeServer {
    #private;
    /** @param {{history?: string[]}} [options] `history` has the patterns of the topics with history, as `--history` does */
    constructor({ history }?: {
        history?: string[];
    });
    /**
     * Returns the options with which a `Socket` connects to this server, and reconnects without a delay. They replace the
     * page's `authToken`, so the page needs no backend.
     * @param {Claims} claims those of the user's token; without `topics`, the user has all permissions in all topics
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
     * Loses a topic's history. Its members get a gap, and so do clients that were in it and return.
     * @param {string} topic
     */
    gap(topic: string): void;
    /** Drops all connections. Clients can't connect again until `reconnect`. */
    disconnect(): void;
    /** Lets clients connect again. A client does so from a timer, so wait for it with `joined`. */
    reconnect(): void;
    /**
     * Resolves when a client is in the topic and has got all messages so far.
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
