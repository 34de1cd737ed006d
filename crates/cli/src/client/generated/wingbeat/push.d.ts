export type Channel = import("./channel.js").Channel;
export type ClientError = {
    source: "client";
    reason: "buffer_full" | "cannot_encode" | "channel_closed" | "params_error" | "user_changed";
    /**
     * the thrown error, if there is one
     */
    error?: unknown;
};
export type Answer = {
    status: string;
    response: any;
};
/** @template [E=any] the event as its `Topic` declares it: the payload, and the possible responses by status */
export declare class Push<E = any> {
    channel: import("./channel.js").Channel<any>;
    event: string;
    payload: any;
    /** How many milliseconds the push waits for its reply. */
    timeout: number;
    /** @type {string | null} identifies the message; null until it is sent */
    ref: string | null;
    /** @type {Answer | null} the reply; null until it comes */
    received: Answer | null;
    /**
     * Applications call `channel.push`, `join` or `leave` instead of this constructor.
     * @param {Channel} channel
     * @param {string} event
     * @param {any} payload
     * @param {number} timeout milliseconds
     */
    constructor(channel: Channel, event: string, payload: any, timeout: number);
    /**
     * Calls back with the response if the reply has this status: "ok", "error", any other status of the server, or
     * "timeout". If the reply is there already, calls back at once. After "timeout", the server may have handled the push.
     * That status comes early, with the reason `no_reply`, if the push was sent and its channel or connection has ended.
     * @template {Exclude<keyof E, "payload"> | "ok" | "error" | "timeout"} S
     * @param {S} status
     * @param {(response: S extends keyof E ? E[S] : any) => void} callback
     */
    receive<S extends Exclude<keyof E, "payload"> | "ok" | "error" | "timeout">(status: S, callback: (response: S extends keyof E ? E[S] : any) => void): this;
    /**
     * Returns a promise for the reply. It resolves with the response of "ok", and rejects with `{status, response}` for
     * any other status. For a join, it rejects with "timeout" after the join's timeout even without a connection, while the
     * channel keeps trying, and earlier if the channel closes.
     * @returns {Promise<"ok" extends keyof E ? E["ok"] : any>}
     */
    answer(): Promise<"ok" extends keyof E ? E["ok"] : any>;
    /**
     * Sends the message again, even if it has got a reply. Like a new push, it waits until the channel has joined.
     * If the socket's user has changed since the push was made, it gets "error" with the reason `user_changed`.
     * @param {number} timeout milliseconds
     */
    resend(timeout: number): void;
    /** Sends the message through the socket with a new ref. */
    send(): void;
    /**
     * Acts as if this reply had come. Tests of applications use it.
     * @param {string} status
     * @param {any} response
     */
    trigger(status: string, response: any): void;
}
