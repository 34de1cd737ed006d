// The hook for a topic's presence list, and for the user's own state in it.

import { useEffect, useRef, useState } from "react";

import { useSubscription } from "./channel.js";
import { NOBODY, PresenceList } from "./presence_list.js";
import { useSession } from "./provider.js";

/** @import { Topic } from "../wingbeat/channel.js" */
/** @import { Given } from "../wingbeat/params.js" */
/** @import { Meta } from "../wingbeat/presence.js" */
/** @import { TopicError } from "./channel.js" */
/** @import { Snapshot } from "./presence_list.js" */

/**
 * The options of `usePresence`.
 * @template {Topic} T
 * @typedef {object} PresenceOptions
 * @property {Meta<T>["phx_state"] | null} [state] The user's own state, which others see in the meta's `phx_state`
 *   field. It's compared by its values.
 * @property {Given<T["join"]["payload"]>} [params] The join payload. An object is compared by its values.
 */

/**
 * A user in a presence list, with one meta for each tab or device.
 * @template {Topic} [T=any]
 * @typedef {{id: string, metas: Meta<T>[]}} PresentUser
 */

/**
 * Returns a topic's presence list, and rerenders the component when the list changes.
 *
 * ```js
 * const { users } = usePresence("board:1", { state: { ticket: 12 } });
 * ```
 *
 * Like `useTopic`, the hook joins the topic while the component is mounted. The list keeps its last value while the
 * client is offline.
 * @template {Topic} [T=any]
 * @param {string | null | undefined} topic If this is `null` or `undefined`, the hook joins nothing.
 * @param {PresenceOptions<NoInfer<T>>} [options]
 * @returns {{users: PresentUser<T>[], error: TopicError | null}}
 */
export function usePresence(topic, { state, params } = {}) {
  // The list needs no history, because the server sends all of it after each join.
  const subscription = useSubscription(topic, { params, history: false });
  const session = useSession();
  const list = useRef(/** @type {PresenceList | undefined} */ (undefined));
  const [latest, setLatest] = useState(/** @type {{subscription: object, snapshot: Snapshot} | null} */ (null));
  useEffect(() => {
    list.current = session && subscription.topic ? PresenceList.of(session, subscription) : undefined;
    return list.current?.subscribe(subscription, (snapshot) => setLatest(snapshot === NOBODY ? null : { subscription, snapshot }));
  }, [session, subscription]);

  const stateText = JSON.stringify(state);
  useEffect(() => {
    list.current?.setState(subscription, stateText && JSON.parse(stateText));
  }, [session, subscription, stateText]);

  return latest?.subscription === subscription ? latest.snapshot : NOBODY;
}
