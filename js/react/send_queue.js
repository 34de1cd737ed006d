// The hook for messages that must not get lost.

import { useEffect, useMemo, useState } from "react";

import { useSubscription } from "./channel.js";
import { useSession } from "./provider.js";
import { NOTHING, SharedQueue } from "./shared_queue.js";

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
export function useSendQueue(topic, event, options = {}) {
  if (typeof event !== "string") throw new TypeError(`expected a string as the event, found ${typeof event}`);
  const subscription = useSubscription(topic, { ...options, history: false });
  const session = useSession();
  const actions = useMemo(() => {
    const queue = () => {
      if (!session || !subscription.topic) throw new Error("expected a user and a topic before useSendQueue is used to send");
      return SharedQueue.of(session, subscription.topic, event);
    };
    return { add: (/** @type {M} */ fields) => queue().add(fields), remove: (/** @type {string} */ id) => queue().remove(id) };
  }, [session, subscription, event]);

  const [latest, setLatest] = useState(/** @type {{actions: object, unsent: readonly Unsent<M>[]} | null} */ (null));
  useEffect(() => {
    if (!session || !subscription.topic) return undefined;
    const queue = SharedQueue.of(session, subscription.topic, event);
    return queue.subscribe(subscription, (unsent) => setLatest(unsent.length > 0 ? { actions, unsent } : null));
  }, [session, subscription, event, actions]);

  return { unsent: latest?.actions === actions ? latest.unsent : NOTHING, ...actions };
}
