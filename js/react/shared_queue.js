// One `SendQueue` for all hooks with the same topic and event. Two queues with one key would overwrite each other's stored
// messages.

import { SendQueue } from "../wingbeat.js";
import { join, latest } from "./channel.js";

/** @import { Unsent } from "../wingbeat/send_queue.js" */
/** @import { Subscription } from "./channel.js" */
/** @import { QueueOptions } from "./send_queue.js" */
/** @import { Session } from "./session.js" */

/** @typedef {Subscription<QueueOptions<any>>} Sender */

/** @type {readonly Unsent[]} */
export const NOTHING = [];

export class SharedQueue {
  /** @type {Map<Sender, (unsent: readonly Unsent[]) => void>} */
  #senders = new Map();
  /** @type {SendQueue | undefined} exists while a component uses the queue */
  #queue;
  /** @type {ReturnType<typeof join> | undefined} */
  #joined;
  /** @type {any[]} the messages for the next start, which the storage may lack */
  #waiting = [];
  #session;
  #key;
  #event;

  /** @param {Session} session @param {string} topic @param {string} event @returns {SharedQueue} */
  static of(session, topic, event) {
    const key = `unsent:${JSON.stringify([session.user, topic, event])}`;
    return session.queues.get(key) ?? new SharedQueue(session, key, event);
  }

  /** @param {Session} session @param {string} key @param {string} event */
  constructor(session, key, event) {
    this.#session = session;
    this.#key = key;
    this.#event = event;
    session.queues.set(key, this);
  }

  /** Returns a function that unsubscribes. @param {Sender} sender @param {(unsent: readonly Unsent[]) => void} notify */
  subscribe(sender, notify) {
    this.#senders.set(sender, notify);
    // As with the other hooks, a component that mounts opens a topic again that the server has closed.
    if (!this.#joined || this.#joined.channel.isClosed()) this.#join(sender);
    const { unsent } = this.#queue ?? this.#start();
    notify(unsent);
    return () => {
      this.#senders.delete(sender);
      if (this.#senders.size === 0) this.#stop();
    };
  }

  /** A child's effect may add a message before the effect of its parent has subscribed. @param {object} fields */
  add(fields) {
    if (this.#queue) this.#queue.add(fields);
    else this.#waiting.push(fields);
  }

  /** @param {string} id */
  remove(id) {
    this.#queue?.remove(id);
  }

  /** @param {Sender} first */
  #join(first) {
    // A failed join needs no report of its own, because it shows in the status of each message.
    this.#joined = join(this.#session, () => this.#senders.keys().next().value ?? first, () => {});
  }

  #start() {
    const channel = () => /** @type {ReturnType<typeof join>} */ (this.#joined).channel;
    const queue = new SendQueue((message) => channel().push(this.#event, message), {
      storageKey: this.#key,
      onChange: (unsent) => {
        for (const notify of this.#senders.values()) notify(unsent);
      },
      onSent: (message, reply) => {
        for (const sender of this.#senders.keys()) latest(sender)?.onSent?.(message, reply);
      },
    });
    this.#queue = queue;
    for (const fields of this.#waiting.splice(0)) queue.add(fields);
    return queue;
  }

  #stop() {
    const queue = this.#queue;
    if (!queue) return;
    this.#queue = undefined;
    queue.stop();
    this.#joined?.leave();
    this.#joined = undefined;
    this.#waiting = queue.unsent.filter(({ status }) => status !== "rejected").map(({ message }) => message);
    if (this.#waiting.length === 0) this.#session.queues.delete(this.#key);
  }
}
