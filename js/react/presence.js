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
 * @template {Topic} T
 * @typedef {object} PresenceOptions
 * @property {Meta<T>["phx_state"] | null} [state] the user's own state, which others see as `phx_state` in the user's
 *   meta; it is compared by its values
 * @property {Given<T["join"]["payload"]>} [params] the payload of the join; an object is compared by its values
 */

/**
 * A user in a presence list, with one meta for each tab or device.
 * @template {Topic} [T=any]
 * @typedef {{id: string, metas: Meta<T>[]}} PresentUser
 */

/**
 * Joins a topic while the component is mounted, and renders the component when the topic's presence list changes.
 * @template {Topic} [T=any]
 * @param {string | null | undefined} topic without one, the hook joins nothing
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
  }, [subscription, stateText]);

  return latest?.subscription === subscription ? latest.snapshot : NOBODY;
}
