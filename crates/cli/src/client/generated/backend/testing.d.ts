import { BaseApi } from "./api.js";
export type ApiRequest = import("./transport.js").ApiRequest;
/** @typedef {import("./transport.js").ApiRequest} ApiRequest */
/** Has the methods of `Api`, and records what they send. It uses no network, and works with fake timers. */
export declare class FakeApi extends BaseApi {
    #private;
    /**
     * The messages that were sent, one for each topic, as clients would decode them.
     * @type {{ topic: string, event: string, payload: any }[]}
     */
    messages: {
        topic: string;
        event: string;
        payload: any;
    }[];
    /**
     * The other writes that succeeded. `route` is `kick`, `disconnect` or `revoke`.
     * @type {{ route: string, body: any }[]}
     */
    calls: {
        route: string;
        body: any;
    }[];
    /**
     * What `presence` returns, by topic.
     * @type {Record<string, Record<string, { metas: Record<string, any>[] }>>}
     */
    presences: Record<string, Record<string, {
        metas: Record<string, any>[];
    }>>;
    /**
     * The users that `online` returns.
     * @type {Set<import("./api.js").User> | import("./api.js").User[]}
     */
    onlineUsers: Set<import("./api.js").User> | import("./api.js").User[];
    /**
     * Needs no arguments, but takes those of `Api`, so that it can replace that class in a mocked module.
     * @param {string | URL} [_url]
     * @param {string} [_key]
     * @param {import("./api.js").ApiOptions} [options]
     */
    constructor(_url?: string | URL, _key?: string, options?: import("./api.js").ApiOptions);
    /**
     * Returns the text so far of the topic's latest answer and attempt, or an empty string.
     * @param {string} topic
     * @returns {string}
     */
    streamed(topic: string): string;
    /**
     * Returns how the topic's latest answer ended, or `null` if it is still running or there is none.
     * @param {string} topic
     * @returns {import("./api.js").Ending | null}
     */
    ending(topic: string): import("./api.js").Ending | null;
    /**
     * Makes calls fail at once, without retries. A call that fails records nothing.
     * @param {Error | null} [error] by default a `WingbeatError` with the code `connection`
     * @param {number | null} [times] how many calls fail; by default all, until `reset`
     */
    fail(error?: Error | null, times?: number | null): void;
    /** Forgets what was recorded and set, and ends a `fail`. */
    reset(): void;
}
