import { Push } from "./push.js";
export type Sending = {
    id: string;
    tries: number;
    crashes: number;
    timeouts: number;
    push?: Push;
};
export type Unsent<M = any> = {
    message: M & {
        id: string;
    };
    status: "sending" | "retrying" | "rejected";
    /**
     * Why the last attempt failed. This is the response of a push, the `{status, body}` of an HTTP
     * response, or the error from `fetch`.
     */
    error?: any;
};
export type SendQueueOptions<M = any> = {
    /**
     * Runs whenever `unsent` changes. If the constructor
     * restores stored messages, it also runs shortly afterward.
     */
    onChange?: (unsent: readonly Unsent<M>[]) => void;
    /**
     * Runs when the server confirms a message, with
     * the response of the push or the parsed body.
     */
    onSent?: (message: M & {
        id: string;
    }, reply: any) => void;
    /**
     * Keeps unsent messages in `sessionStorage`, so that they survive a reload or a
     * move to another page with the same key. Include the user's ID in the key, so that the tab's next user doesn't send
     * them, and remove the item on logout.
     */
    storageKey?: string;
    /**
     * How many milliseconds a message's first HTTP request may take before it's retried.
     * Default: 10,000. A push has its own timeout. Either one doubles after each attempt that runs out of time.
     */
    timeout?: number;
};
/**
 * The message that is being sent, and its attempts so far.
 * @typedef {{id: string, tries: number, crashes: number, timeouts: number, push?: Push}} Sending
 */
/**
 * A message that the server has not confirmed.
 * @template [M=any]
 * @typedef {object} Unsent
 * @property {M & {id: string}} message
 * @property {"sending" | "retrying" | "rejected"} status
 * @property {any} [error] Why the last attempt failed. This is the response of a push, the `{status, body}` of an HTTP
 *   response, or the error from `fetch`.
 */
/**
 * The options of a `SendQueue`.
 * @template [M=any]
 * @typedef {object} SendQueueOptions
 * @property {(unsent: readonly Unsent<M>[]) => void} [onChange] Runs whenever `unsent` changes. If the constructor
 *   restores stored messages, it also runs shortly afterward.
 * @property {(message: M & {id: string}, reply: any) => void} [onSent] Runs when the server confirms a message, with
 *   the response of the push or the parsed body.
 * @property {string} [storageKey] Keeps unsent messages in `sessionStorage`, so that they survive a reload or a
 *   move to another page with the same key. Include the user's ID in the key, so that the tab's next user doesn't send
 *   them, and remove the item on logout.
 * @property {number} [timeout] How many milliseconds a message's first HTTP request may take before it's retried.
 *   Default: 10,000. A push has its own timeout. Either one doubles after each attempt that runs out of time.
 */
/**
 * Gives each message an ID, and retries it until the server confirms or rejects it.
 *
 * ```js
 * const queue = new SendQueue((message) => channel.push("say", message), { onChange: showUnsent });
 * queue.add({ text: "Hello" }); // sends {id, text}
 * ```
 *
 * The queue sends one message at a time, so messages stay in order. The server must reply to every attempt, and must
 * ignore an ID that it has already seen from the same user.
 * @template {object} [M=any]
 */
export declare class SendQueue<M extends object = any> {
    /** @type {readonly Unsent<M>[]} the unconfirmed messages, oldest first; each change creates a new array */
    unsent: readonly Unsent<M>[];
    /**
     * Creates a queue.
     * @param {(message: M & {id: string}, signal: AbortSignal) => Push | Promise<Response>} send Makes one attempt to
     *   send a message, and returns the result of `channel.push` or `fetch`. Pass `signal` to `fetch`.
     * @param {SendQueueOptions<M>} [options]
     */
    constructor(send: (message: M & {
        id: string;
    }, signal: AbortSignal) => Push | Promise<Response>, options?: SendQueueOptions<M>);
    /**
     * Queues a message, and returns it with its `id`.
     *
     * To retry a rejected message, add it again. Adding a message whose `id` is still being sent has no effect.
     * @param {M & {id?: string}} fields
     * @returns {M & {id: string}}
     */
    add(fields: M & {
        id?: string;
    }): M & {
        id: string;
    };
    /**
     * Forgets a message, for example because its broadcast has arrived or the user has discarded it. An attempt that has
     * already started may still reach the server.
     * @param {string} id
     */
    remove(id: string): void;
    /**
     * Ends all retries and callbacks. Call this method on logout, or when the user leaves the topic.
     *
     * A stopped queue can't start again. Stored messages remain for the next queue with the same `storageKey`.
     */
    stop(): void;
}
