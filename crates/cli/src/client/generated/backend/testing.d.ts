import { BaseApi } from "./api.js";
export type ApiRequest = import("./transport.js").ApiRequest;
/** @typedef {import("./transport.js").ApiRequest} ApiRequest */
/**
 * A fake `Api` for your tests, which records what your code sends.
 *
 * ```js
 * const api = new FakeApi();
 * await api.broadcast("inbox:7", "shipped", { order: 12 });
 * expect(api.messages).toEqual([{ topic: "inbox:7", event: "shipped", payload: { order: 12 } }]);
 * ```
 *
 * The fake has the same methods and argument checks as `Api`, uses no network, and works with fake timers. It manages
 * answers as the server does, so a test can begin, stop and retry them. Workers learn of a change immediately, and no
 * answer is ever `lost`.
 */
export declare class FakeApi extends BaseApi {
    #private;
    /**
     * The broadcasts so far, one for each topic, with the payload as a client would receive it. The pieces of a streamed
     * answer have the event `piece`.
     * @type {{ topic: string, event: string, payload: any }[]}
     */
    messages: {
        topic: string;
        event: string;
        payload: any;
    }[];
    /**
     * The kicks, disconnects and revocations so far, each with the `route` and `body` of its request. The route is
     * `kick`, `disconnect` or `revoke`.
     * @type {{ route: string, body: any }[]}
     */
    calls: {
        route: string;
        body: any;
    }[];
    /**
     * The list that `presence` returns for each topic. It's empty until you set it.
     * @type {Record<string, Record<string, { metas: Record<string, any>[] }>>}
     */
    presences: Record<string, Record<string, {
        metas: Record<string, any>[];
    }>>;
    /**
     * The users that `online` returns. It's empty until you set it.
     * @type {Set<import("./api.js").User> | import("./api.js").User[]}
     */
    onlineUsers: Set<import("./api.js").User> | import("./api.js").User[];
    /**
     * Creates a fake. It needs no arguments, but accepts those of `Api`, so it can replace that class in a mocked module.
     * @param {string | URL} [_url]
     * @param {string} [_key]
     * @param {import("./api.js").ApiOptions} [options]
     */
    constructor(_url?: string | URL, _key?: string, options?: import("./api.js").ApiOptions);
    /**
     * Returns the text so far of the topic's latest answer, or an empty string. After a retry, this is the text of the
     * latest attempt.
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
     * Makes calls fail immediately, without retries. A failed call isn't recorded.
     * @param {Error | null} [error] Default: a `WingbeatError` with the code `connection`.
     * @param {number | null} [times] How many calls fail. By default, every call fails until `reset`.
     */
    fail(error?: Error | null, times?: number | null): void;
    /** Clears all messages, calls, presences and online users, and stops failing. */
    reset(): void;
}
