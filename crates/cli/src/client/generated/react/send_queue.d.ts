import type { Given } from "../wingbeat/params.js";
import type { Unsent } from "../wingbeat/send_queue.js";
export type QueueOptions<M> = {
    /**
     * Runs when the server confirms a message.
     */
    onSent?: (message: M & {
        id: string;
    }, reply: any) => void;
    /**
     * The join payload. An object is compared by its values.
     */
    params?: Given<any>;
};
/** @import { Given } from "../wingbeat/params.js" */
/** @import { Unsent } from "../wingbeat/send_queue.js" */
/**
 * The options of `useSendQueue`.
 * @template M
 * @typedef {object} QueueOptions
 * @property {(message: M & {id: string}, reply: any) => void} [onSent] Runs when the server confirms a message.
 * @property {Given<any>} [params] The join payload. An object is compared by its values.
 */
/**
 * Pushes messages to a topic through a `SendQueue`, and rerenders the component when the unsent messages change.
 *
 * ```js
 * const { unsent, add } = useSendQueue("chat:1", "say");
 * add({ text: "Hello" }); // pushes {id, text}
 * ```
 *
 * Components with the same topic and event share one queue, which sends while any of them is mounted. It keeps each
 * user's unsent messages in `sessionStorage`, and continues with them at the next mount. `add` and `remove` work like
 * the methods of `SendQueue`, but return nothing. They throw if there is no user or no topic.
 * @template {object} [M=any] the fields of a message
 * @param {string | null | undefined} topic If this is `null` or `undefined`, the hook joins nothing.
 * @param {string} event The event of each push.
 * @param {QueueOptions<M>} [options]
 * @returns {{unsent: readonly Unsent<M>[], add: (fields: M & {id?: string}) => void, remove: (id: string) => void}}
 */
export declare function useSendQueue<M extends object = any>(topic: string | null | undefined, event: string, options?: QueueOptions<M>): {
    unsent: readonly Unsent<M>[];
    add: (fields: M & {
        id?: string;
    }) => void;
    remove: (id: string) => void;
};
