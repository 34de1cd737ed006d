// The hook for a topic's presence list, and for the user's own state in it.

import { useEffect, useState } from "react";

import { Presence } from "../wingbeat.js";
import { useChannel } from "./channel.js";

/** @import { Topic } from "../wingbeat/channel.js" */
/** @import { Given } from "../wingbeat/params.js" */
/** @import { Meta } from "../wingbeat/presence.js" */
/** @import { TopicError } from "./channel.js" */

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

/** @type {PresentUser[]} */
const NOBODY = [];

/**
 * Joins a topic while the component is mounted, and renders the component when the topic's presence list changes.
 * @template {Topic} [T=any]
 * @param {string | null | undefined} topic without one, the hook joins nothing
 * @param {PresenceOptions<NoInfer<T>>} [options]
 * @returns {{users: PresentUser<T>[], error: TopicError | null}}
 */
export function usePresence(topic, { state, params } = {}) {
  // The list needs no history, because the server sends all of it after each join.
  const { subscription, error } = useChannel(topic, { params, history: false });

  const [list, setList] = useState(/** @type {{subscription: object, users: any[]} | null} */ (null));
  useEffect(() => {
    if (!subscription.channel) return;
    const presence = new Presence(subscription.channel);
    presence.onSync(() => setList({ subscription, users: presence.list((id, entry) => ({ ...entry, id })) }));
  }, [subscription]);

  const stateText = JSON.stringify(state);
  useEffect(() => {
    subscription.channel?.setPresence(stateText && JSON.parse(stateText));
  }, [subscription, stateText]);

  const isCurrent = list?.subscription === subscription && !error;
  return { users: isCurrent ? list.users : NOBODY, error };
}
