import type { Unsent } from "../wingbeat/send_queue.js";
import type { Subscription } from "./channel.js";
import type { QueueOptions } from "./send_queue.js";
import type { Session } from "./session.js";
export type Sender = Subscription<QueueOptions<any>>;
/** @import { Unsent } from "../wingbeat/send_queue.js" */
/** @import { Subscription } from "./channel.js" */
/** @import { QueueOptions } from "./send_queue.js" */
/** @import { Session } from "./session.js" */
/** @typedef {Subscription<QueueOptions<any>>} Sender */
/** @type {readonly Unsent[]} */
export declare const NOTHING: readonly Unsent[];
export declare class SharedQueue {
    #private;
    /** @param {Session} session @param {string} topic @param {string} event @returns {SharedQueue} */
    static of(session: Session, topic: string, event: string): SharedQueue;
    /** @param {Session} session @param {string} key @param {string} event */
    constructor(session: Session, key: string, event: string);
    /** Returns a function that unsubscribes. @param {Sender} sender @param {(unsent: readonly Unsent[]) => void} notify */
    subscribe(sender: Sender, notify: (unsent: readonly Unsent[]) => void): () => void;
    /** A child's effect may add a message before the effect of its parent has subscribed. @param {object} fields */
    add(fields: object): void;
    /** @param {string} id */
    remove(id: string): void;
}
