import type { Topic } from "../wingbeat/channel.js";
import type { Given } from "../wingbeat/params.js";
import type { Meta } from "../wingbeat/presence.js";
import type { TopicError } from "./channel.js";
export type PresenceOptions<T extends Topic> = {
    /**
     * the user's own state, which others see as `phx_state` in the user's
     * meta; it is compared by its values
     */
    state?: Meta<T>["phx_state"] | null;
    /**
     * the payload of the join; an object is compared by its values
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
export declare function usePresence<T extends Topic = any>(topic: string | null | undefined, { state, params }?: PresenceOptions<NoInfer<T>>): {
    users: PresentUser<T>[];
    error: TopicError | null;
};
