import { Push } from "./push.js";
import type { Given } from "./params.js";
export type State = "closed" | "joining" | "joined" | "errored" | "leaving";
export type Socket = import("./socket.js").Socket;
export type Topic = {
    /**
     * `{payload, ok, error}`: the payload of the join, and the payload of each possible reply, by
     * status
     */
    join?: any;
    /**
     * the same for each event of the client: `{say: {payload: {text: string}, ok: {id: number}}}`
     */
    push?: any;
    /**
     * the payload of each event from the server: `{said: {text: string}}`
     */
    on?: any;
    /**
     * the payload and the answer of each question from the server:
     * `{confirm: {payload: {text: string}, ok: boolean}}`
     */
    ask?: any;
    /**
     * the metas of the topic's presences
     */
    meta?: any;
    /**
     * the presence state that a client sets with `setPresence`
     */
    state?: any;
};
export type Route = [topics: string, messages: Topic];
export type Topics<R extends Route[]> = 0 extends 1 & R ? string : R[number][0];
export type Messages<R, N, T extends Topic> = 0 extends 1 & R ? T : R extends [infer First extends Route, ...infer Others] ? (N extends First[0] ? First[1] : Messages<Others, N, T>) : never;
export type ChannelOptions = {
    /**
     * by default, a channel gets the messages that it has missed if the topic has a
     * history; `false` opts out, and any other value is sent in the join's payload
     */
    history?: boolean | History;
};
export type ChannelArguments<R, P> = 0 extends 1 & R ? [params?: Given<P>, options?: ChannelOptions] : {} extends P ? [params?: Given<P>, options?: ChannelOptions] : [params: Given<P>, options?: ChannelOptions];
export type History = {
    /**
     * how many of the latest messages come with the first join, and with a join after a gap;
     * default: none
     */
    last?: number;
    /**
     * the newest position that the server has sent
     */
    at?: string;
    /**
     * the server's id for this client
     */
    self?: string;
};
export type HistoryEvents = {
    phx_history: {
        state?: "new" | "recovered" | "gap";
        missed?: number;
        at: string;
        kept?: false;
    };
};
export type OwnEvents = HistoryEvents & {
    presence_state: import("./presence.js").Presences;
    presence_diff: import("./presence.js").Diff;
    presence_count: {
        keys: number;
        metas: number;
    };
    wingbeat_dropped: {
        count: number;
    };
};
export type ClientEvent<P> = unknown extends P ? any : {
    [E in keyof P]: {
        from: string;
        event: E;
        payload: P[E] extends {
            payload?: infer V;
        } ? V : never;
    };
}[keyof P];
export type Events<T extends Topic> = T["on"] & Omit<OwnEvents & {
    client: ClientEvent<T["push"]>;
}, keyof T["on"]>;
export type Questions<T extends Topic> = unknown extends T["ask"] ? any : T["ask"];
export type Rest<P> = undefined extends P ? [payload?: P, timeout?: number] : [payload: P, timeout?: number];
/** @import { Given } from "./params.js" */
/** @typedef {"closed" | "joining" | "joined" | "errored" | "leaving"} State */
/** @typedef {import("./socket.js").Socket} Socket */
/**
 * The messages of a topic, for TypeScript. With this type, the channel's methods accept only the declared messages.
 * Without it, everything is `any`.
 * @typedef {object} Topic
 * @property {any} [join] `{payload, ok, error}`: the payload of the join, and the payload of each possible reply, by
 *   status
 * @property {any} [push] the same for each event of the client: `{say: {payload: {text: string}, ok: {id: number}}}`
 * @property {any} [on] the payload of each event from the server: `{said: {text: string}}`
 * @property {any} [ask] the payload and the answer of each question from the server:
 *   `{confirm: {payload: {text: string}, ok: boolean}}`
 * @property {any} [meta] the metas of the topic's presences
 * @property {any} [state] the presence state that a client sets with `setPresence`
 */
/** @typedef {[topics: string, messages: Topic]} Route the server generates this type for each of its channels */
/**
 * The topics that a socket can join. `0 extends 1 & R` is true only for `any`, which is a socket without routes.
 * @template {Route[]} R
 * @typedef {0 extends 1 & R ? string : R[number][0]} Topics
 */
/**
 * The messages of the topic `N`: those of the first route that matches it, or `T` for a socket without routes.
 * @template R, N
 * @template {Topic} T
 * @typedef {0 extends 1 & R ? T
 *   : R extends [infer First extends Route, ...infer Others] ? (N extends First[0] ? First[1] : Messages<Others, N, T>)
 *   : never} Messages
 */
/**
 * @typedef {object} ChannelOptions
 * @property {boolean | History} [history] by default, a channel gets the messages that it has missed if the topic has a
 *   history; `false` opts out, and any other value is sent in the join's payload
 */
/**
 * The arguments of `socket.channel` after the topic. `params` is required if the join's payload `P` has required
 * fields.
 * @template R, P
 * @typedef {0 extends 1 & R ? [params?: Given<P>, options?: ChannelOptions]
 *   : {} extends P ? [params?: Given<P>, options?: ChannelOptions]
 *   : [params: Given<P>, options?: ChannelOptions]} ChannelArguments
 */
/**
 * A channel's request to its topic's history, if the server keeps one.
 * @typedef {object} History
 * @property {number} [last] how many of the latest messages come with the first join, and with a join after a gap;
 *   default: none
 * @property {string} [at] the newest position that the server has sent
 * @property {string} [self] the server's id for this client
 */
/**
 * The event that a channel gets after each join of a topic with a history, before the messages that it has missed. `gap` means
 * that it has missed more than the server keeps, so the application has to load its data again. `kept` is `false` if the
 * channel has a `history` option and the topic has no history.
 * @typedef {{phx_history: {state?: "new" | "recovered" | "gap", missed?: number, at: string, kept?: false}}} HistoryEvents
 */
/**
 * The events that the server itself sends on any topic.
 * @typedef {HistoryEvents & {
 *   presence_state: import("./presence.js").Presences,
 *   presence_diff: import("./presence.js").Diff,
 *   presence_count: {keys: number, metas: number},
 *   wingbeat_dropped: {count: number},
 * }} OwnEvents
 */
/**
 * The `client` event, with which the standalone server relays the push of another client.
 * @template P the pushes of the topic
 * @typedef {unknown extends P ? any
 *   : {[E in keyof P]: {from: string, event: E, payload: P[E] extends {payload?: infer V} ? V : never}}[keyof P]} ClientEvent
 */
/**
 * The payloads of all events of a topic. If the topic declares an event that the server itself sends, the topic's
 * declaration is used.
 * @template {Topic} T
 * @typedef {T["on"] & Omit<OwnEvents & {client: ClientEvent<T["push"]>}, keyof T["on"]>} Events
 */
/**
 * The questions of a topic. If the topic declares no questions, every question is allowed.
 * @template {Topic} T
 * @typedef {unknown extends T["ask"] ? any : T["ask"]} Questions
 */
/**
 * The arguments of `push` after the event: a payload, which may be optional, and how many milliseconds to wait for the
 * reply.
 * @template P
 * @typedef {undefined extends P ? [payload?: P, timeout?: number] : [payload: P, timeout?: number]} Rest
 */
/** @template {Topic} [T=any] */
export declare class Channel<T extends Topic = any> {
    topic: string;
    /** `params()` returns the payload of the join. */
    params: any;
    socket: import("./socket.js").Socket<any>;
    /** How many milliseconds a push of this channel waits for its reply by default. */
    timeout: number;
    /** Whether a join of the same topic with other params has closed this channel. */
    wasReplaced: boolean;
    /**
     * Applications call `socket.channel(topic, params)` instead of this constructor.
     * @param {string} topic
     * @param {Given<any>} params the payload of the join
     * @param {Socket} socket
     */
    constructor(topic: string, params: Given<any>, socket: Socket);
    /** @returns {State} */
    get state(): State;
    set state(state: State);
    /**
     * The `history` option, and once the server has sent them, the channel's latest `at` and `self`.
     * @returns {History | boolean | undefined}
     */
    get history(): History | boolean | undefined;
    set history(history: History | boolean | undefined);
    /**
     * Joins the topic. Call this once per instance: from then on the channel rejoins by itself, also after a rejection,
     * until `leave`. The callbacks of the returned push run for the reply to each join.
     *
     * Channels with the same topic and params, apart from `token`, share one join. With other params, this channel replaces
     * the earlier ones.
     * @param {number} [timeout] milliseconds
     * @returns {Push<T["join"]>}
     */
    join(timeout?: number): Push<T["join"]>;
    /**
     * Leaves the topic for good. From now on, only replies are delivered. The status is "ok" when the server has
     * confirmed the leave or the connection has ended, or at once if the server does not know the channel or other channels
     * still share its join. Pushes that wait for a running join are sent first.
     * @param {number} [timeout] milliseconds
     * @returns {Push}
     */
    leave(timeout?: number): Push;
    /**
     * Sends an event. Before the channel has joined, and while the connection is down, the event is buffered. If it
     * times out in the buffer, it is never sent. When a buffered event is sent, its timeout starts again. If the buffer
     * is full, the push gets "error" at once, with the reason `buffer_full`.
     * @template {keyof T["push"] & string} E
     * @param {E} event
     * @param {Rest<T["push"][E]["payload"]>} rest the payload, and how many milliseconds to wait for the reply
     * @returns {Push<T["push"][E]>}
     */
    push<E extends keyof T["push"] & string>(event: E, ...[payload, timeout]: Rest<T["push"][E]["payload"]>): Push<T["push"][E]>;
    /**
     * Sets this client's state in the topic's presence list, on the standalone server. Others see it as `phx_state` in the
     * meta. The client sends it once joined and after each rejoin, and combines quick changes. If channels share a join,
     * the state that was set last applies. Throws if the state is not JSON.
     * @param {(unknown extends T["state"] ? any : T["state"]) | null | undefined} state `null` clears the state, and
     *   `undefined` withdraws that of this channel
     */
    setPresence(state: (unknown extends T["state"] ? any : T["state"]) | null | undefined): void;
    /**
     * @template {keyof Events<T> & string} E
     * @param {E} event
     * @param {(payload: Events<T>[E], ref?: string | null, joinRef?: string | null) => void} callback
     * @returns {number} the number that `off` takes to remove this callback
     */
    on<E extends keyof Events<T> & string>(event: E, callback: (payload: Events<T>[E], ref?: string | null, joinRef?: string | null) => void): number;
    /**
     * @param {string} event
     * @param {number} [ref] as `on` returned it; without it, all callbacks of the event are removed
     */
    off(event: string, ref?: number): void;
    /**
     * Sets the handler for the server's question `event`, in place of an earlier one. The server gets what the handler
     * returns, which may be any JSON or a promise of it. If the handler throws, or there is none, the server gets an error.
     * Set the handler before `join`, because a question can follow the reply at once.
     * @template {keyof Questions<T> & string} E
     * @param {E} event
     * @param {(payload: Questions<T>[E]["payload"]) => Questions<T>[E]["ok"] | PromiseLike<Questions<T>[E]["ok"]>} [handler]
     *   without it, the earlier handler is removed
     */
    answer<E extends keyof Questions<T> & string>(event: E, handler?: (payload: Questions<T>[E]["payload"]) => Questions<T>[E]["ok"] | PromiseLike<Questions<T>[E]["ok"]>): void;
    /**
     * Calls back whenever the page must load its data: after the first "join", after a "gap", and after a "rejoin" that
     * cannot recover missed messages, as in a topic without a history.
     * @param {(reason: "join" | "gap" | "rejoin") => void} callback
     * @returns {number} the number with which `off("phx_load", ref)` removes this callback
     */
    onLoad(callback: (reason: "join" | "gap" | "rejoin") => void): number;
    /**
     * @param {(payload: any, ref?: string | null, joinRef?: string | null) => void} callback called after `leave`, or
     *   when the server closes the channel
     */
    onClose(callback: (payload: any, ref?: string | null, joinRef?: string | null) => void): number;
    /**
     * @param {(reason: any) => void} callback gets the payload from the server, or `{source: "transport", reason}` with
     *   one of "heartbeat_timeout", "connection_closed", "connection_error"
     */
    onError(callback: (reason: any) => void): number;
    /**
     * You can replace this method. It gets every message before the callbacks, and returns the payload, changed or not.
     * @param {string} _event
     * @param {any} payload
     * @param {string | null} _ref
     * @param {string | null} [_joinRef]
     * @returns {any}
     */
    onMessage(_event: string, payload: any, _ref: string | null, _joinRef?: string | null): any;
    /**
     * Whether a message is for this channel and its latest join. You can replace this method to drop more messages.
     * @param {string} topic
     * @param {string} _event
     * @param {any} _payload
     * @param {string | null} [joinRef]
     */
    isMember(topic: string, _event: string, _payload: any, joinRef?: string | null): boolean;
    /**
     * Acts as if this event had come from the server.
     * @param {string} event
     * @param {any} [payload]
     * @param {any} [ref]
     * @param {string | null} [joinRef]
     * @returns {void}
     */
    trigger(event: string, payload?: any, ref?: any, joinRef?: string | null): void;
    isClosed(): boolean;
    isJoining(): boolean;
    isJoined(): boolean;
    isErrored(): boolean;
    isLeaving(): boolean;
    /** Whether the channel is joined and connected, so that a new push is sent at once and not buffered. */
    canPush(): boolean;
    /** The ref of the latest join that was sent. Every message that this channel sends carries it as `join_ref`. */
    joinRef(): string | null;
}
