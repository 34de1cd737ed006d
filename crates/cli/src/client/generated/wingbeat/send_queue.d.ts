import { Push } from "./push.js";
export type Sending = {
    id: string;
    tries: number;
    crashes: number;
    push?: Push;
};
export type Unsent<M = any> = {
    message: M & {
        id: string;
    };
    status: "sending" | "retrying" | "rejected";
    /**
     * why the last attempt failed: the response of a push, `{status, body}` of an HTTP response, or
     * the error of `fetch`
     */
    error?: any;
};
export type SendQueueOptions<M = any> = {
    /**
     * called after each change of `unsent`, and soon after the
     * constructor if it has restored messages
     */
    onChange?: (unsent: readonly Unsent<M>[]) => void;
    /**
     * called when the server has confirmed a message
     */
    onSent?: (message: M & {
        id: string;
    }, reply: any) => void;
    /**
     * keeps the unsent messages in `sessionStorage`, so that they survive a reload. Include the
     * user's ID, so that the tab's next user doesn't send them.
     */
    storageKey?: string;
    /**
     * how many milliseconds an HTTP request may take before it is retried; default: 10,000
     */
    timeout?: number;
};
/**
 * The message that is being sent, and its attempts so far.
 * @typedef {{id: string, tries: number, crashes: number, push?: Push}} Sending
 */
/**
 * A message that the server has not confirmed.
 * @template [M=any]
 * @typedef {object} Unsent
 * @property {M & {id: string}} message
 * @property {"sending" | "retrying" | "rejected"} status
 * @property {any} [error] why the last attempt failed: the response of a push, `{status, body}` of an HTTP response, or
 *   the error of `fetch`
 */
/**
 * @template [M=any]
 * @typedef {object} SendQueueOptions
 * @property {(unsent: readonly Unsent<M>[]) => void} [onChange] called after each change of `unsent`, and soon after the
 *   constructor if it has restored messages
 * @property {(message: M & {id: string}, reply: any) => void} [onSent] called when the server has confirmed a message
 * @property {string} [storageKey] keeps the unsent messages in `sessionStorage`, so that they survive a reload. Include the
 *   user's ID, so that the tab's next user doesn't send them.
 * @property {number} [timeout] how many milliseconds an HTTP request may take before it is retried; default: 10,000
 */
/**
 * Gives each message an ID, and sends one at a time until the server confirms or rejects it. The server must reply to each
 * message, and must ignore an ID that it has seen from the same user.
 * @template {object} [M=any]
 */
export declare class SendQueue<M extends object = any> {
    /** @type {readonly Unsent<M>[]} the unconfirmed messages, oldest first; each change creates a new array */
    unsent: readonly Unsent<M>[];
    /**
     * @param {(message: M & {id: string}, signal: AbortSignal) => Push | Promise<Response>} send makes one attempt. Pass
     *   `signal` to `fetch`.
     * @param {SendQueueOptions<M>} [options]
     */
    constructor(send: (message: M & {
        id: string;
    }, signal: AbortSignal) => Push | Promise<Response>, options?: SendQueueOptions<M>);
    /**
     * Queues a message, and returns it with its `id`. An unsent message with the same `id` is replaced if it was rejected, and
     * is otherwise kept.
     * @param {M & {id?: string}} fields
     * @returns {M & {id: string}}
     */
    add(fields: M & {
        id?: string;
    }): M & {
        id: string;
    };
    /**
     * Forgets a message, because its broadcast has arrived or the user has discarded it. An attempt that is already on its
     * way may still reach the server.
     * @param {string} id
     */
    remove(id: string): void;
    /** Ends all attempts and callbacks. Stored messages remain for the next queue with the same `storageKey`. */
    stop(): void;
}
