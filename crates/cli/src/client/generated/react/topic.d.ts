import type { Events, History, Topic } from "../wingbeat/channel.js";
import type { Given } from "../wingbeat/params.js";
import type { TopicError } from "./channel.js";
export type TopicOptions<T extends Topic> = {
    /**
     * the handlers, by event
     */
    on?: { [E in keyof Events<T>]?: (payload: Events<T>[E]) => void; };
    /**
     * called whenever the component must load its data: after the first join, after a gap,
     * and after a rejoin of a topic without history
     */
    onLoad?: () => void;
    /**
     * gets each reply to a join, such as a room's snapshot
     */
    onJoin?: (response: T["join"]["ok"]) => void;
    /**
     * the payload of the join; an object is compared by its values
     */
    params?: Given<T["join"]["payload"]>;
    /**
     * as for `socket.channel`
     */
    history?: boolean | History;
};
export type PushFunction<T extends Topic> = <E extends keyof T["push"] & string>(event: E, ...rest: undefined extends T["push"][E]["payload"] ? [payload?: T["push"][E]["payload"]] : [payload: T["push"][E]["payload"]]) => Promise<T["push"][E]["ok"]>;
/** @import { Events, History, Topic } from "../wingbeat/channel.js" */
/** @import { Given } from "../wingbeat/params.js" */
/** @import { Subscription, TopicError } from "./channel.js" */
/**
 * @template {Topic} T
 * @typedef {object} TopicOptions
 * @property {{[E in keyof Events<T>]?: (payload: Events<T>[E]) => void}} [on] the handlers, by event
 * @property {() => void} [onLoad] called whenever the component must load its data: after the first join, after a gap,
 *   and after a rejoin of a topic without history
 * @property {(response: T["join"]["ok"]) => void} [onJoin] gets each reply to a join, such as a room's snapshot
 * @property {Given<T["join"]["payload"]>} [params] the payload of the join; an object is compared by its values
 * @property {boolean | History} [history] as for `socket.channel`
 */
/**
 * Sends an event. Returns the `ok` response, or rejects with `{status, response}`. A rejection that the caller ignores
 * is not reported as unhandled.
 * @template {Topic} T
 * @typedef {<E extends keyof T["push"] & string>(
 *   event: E,
 *   ...rest: undefined extends T["push"][E]["payload"] ? [payload?: T["push"][E]["payload"]] : [payload: T["push"][E]["payload"]]
 * ) => Promise<T["push"][E]["ok"]>} PushFunction
 */
/**
 * Joins a topic while the component is mounted. It calls the handlers of the latest render, and renders the component
 * only when `error` changes.
 * @template {Topic} [T=any]
 * @param {string | null | undefined} topic without one, the hook joins nothing
 * @param {TopicOptions<NoInfer<T>>} [options]
 * @returns {{push: PushFunction<T>, error: TopicError | null}}
 */
export declare function useTopic<T extends Topic = any>(topic: string | null | undefined, options?: TopicOptions<NoInfer<T>>): {
    push: PushFunction<T>;
    error: TopicError | null;
};
