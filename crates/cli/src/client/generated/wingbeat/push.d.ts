export type Channel = import("./channel.js").Channel;
export type ClientError = {
    source: "client";
    reason: "buffer_full" | "cannot_encode" | "channel_closed" | "params_error" | "user_changed";
    /**
     * The exception that was thrown, if any.
     */
    error?: unknown;
};
export type Answer = {
    status: string;
    response: any;
};
/**
 * A message to the server that expects a reply. A channel's `join`, `leave` and `push` methods each return one.
 *
 * ```js
 * try {
 *   const { id } = await channel.push("say", { text: "Hello" }).answer();
 * } catch ({ status, response }) {
 *   console.log(status, response.reason);
 * }
 * ```
 *
 * After the status `"timeout"`, the server may or may not have handled the push. If the channel or connection closes
 * after a push is sent but before its reply arrives, the push immediately fails with `"timeout"` and the reason
 * `no_reply`. If the channel fails with `phx_error`, the timeout is reported when the channel rejoins.
 *
 * If the client can't send a push, the status is `"error"` and the response is a `ClientError`.
 * @template [E=any] the event as its `Topic` declares it: the payload, and the possible responses by status
 */
export declare class Push<E = any> {
    channel: import("./channel.js").Channel<any>;
    event: string;
    payload: any;
    /** How many milliseconds the push waits for its reply. */
    timeout: number;
    /** @type {string | null} The message's ID, or `null` until the message is sent. */
    ref: string | null;
    /** @type {Answer | null} The reply, or `null` until it arrives. */
    received: Answer | null;
    /**
     * Use a channel's `push`, `join` or `leave` method instead of this constructor.
     * @param {Channel} channel
     * @param {string} event
     * @param {any} payload
     * @param {number} timeout milliseconds
     */
    constructor(channel: Channel, event: string, payload: any, timeout: number);
    /**
     * Runs the callback with the response if the push completes with the given status.
     *
     * The status can be `"ok"`, `"error"`, `"timeout"` or any other status that the server sends. If the reply has
     * already arrived, the callback runs immediately. For a join, the callback can run after every attempt.
     * @template {Exclude<keyof E, "payload"> | "ok" | "error" | "timeout"} S
     * @param {S} status
     * @param {(response: S extends keyof E ? E[S] : any) => void} callback
     */
    receive<S extends Exclude<keyof E, "payload"> | "ok" | "error" | "timeout">(status: S, callback: (response: S extends keyof E ? E[S] : any) => void): this;
    /**
     * Returns a promise that resolves to the `ok` response, or rejects with `{ status, response }` for any other status.
     * Always handle the rejection, because an unhandled one terminates Node.js.
     *
     * For a join, the promise also rejects with `"timeout"` if the channel closes first, or if the join times out while
     * the socket is disconnected. In the latter case, the channel keeps trying to join. In Node.js, waiting for this
     * timeout doesn't keep the process alive.
     * @returns {Promise<"ok" extends keyof E ? E["ok"] : any>}
     */
    answer(): Promise<"ok" extends keyof E ? E["ok"] : any>;
    /**
     * Sends the push again, even if it has already received a reply.
     *
     * Like a new push, it waits until the channel has joined. If the socket's user has changed since the push was made,
     * it fails with the reason `user_changed`. Even if this attempt fails, the server may have handled an earlier one.
     * @param {number} timeout How long to wait for the reply, in milliseconds.
     */
    resend(timeout: number): void;
    /** Sends the message through the socket with a new ref. */
    send(): void;
    /**
     * Acts as if this reply had come from the server. This is useful in tests.
     * @param {string} status
     * @param {any} response
     */
    trigger(status: string, response: any): void;
}
