import type { Topic } from "../wingbeat/channel.js";
import type { Given } from "../wingbeat/params.js";
import type { Meta } from "../wingbeat/presence.js";
import type { TopicError } from "./channel.js";
export type PresenceOptions<T extends Topic> = {
    /**
     * The user's own state, which others see in the meta's `phx_state`
     * field. It's compared by its values.
     */
    state?: Meta<T>["phx_state"] | null;
    /**
     * The join payload. An object is compared by its values.
     */
    params?: Given<T["join"]["payload"]>;
};
export type PresentUser<T extends Topic = any> = {
    id: string;
    metas: Meta<T>[];
};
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
export declare function usePresence<T extends Topic = any>(topic: string | null | undefined, { state, params }?: PresenceOptions<NoInfer<T>>): {
    users: PresentUser<T>[];
    error: TopicError | null;
};
