import type { Events, History, LoadReason, Topic } from "../wingbeat/channel.js";
import type { Given } from "../wingbeat/params.js";
import type { TopicError } from "./channel.js";
export type TopicOptions<T extends Topic> = {
    /**
     * The handler for each event.
     */
    on?: { [E in keyof Events<T>]?: (payload: Events<T>[E]) => void; };
    /**
     * Runs whenever the component must load its
     * data: after the first join, after a gap, and after every rejoin of a topic without history. A rejected promise is
     * retried as with `channel.onLoad`, and the hook returns an `error` with the reason `load_failed` until a load succeeds.
     */
    onLoad?: (reason: LoadReason, signal: AbortSignal) => unknown;
    /**
     * Receives the response of each successful join, such as a
     * room's snapshot.
     */
    onJoin?: (response: T["join"]["ok"]) => void;
    /**
     * The join payload. An object is compared by its values.
     */
    params?: Given<T["join"]["payload"]>;
    /**
     * The same as the `history` option of `socket.channel`.
     */
    history?: boolean | History;
};
export type PushFunction<T extends Topic> = <E extends keyof T["push"] & string>(event: E, ...rest: undefined extends T["push"][E]["payload"] ? [payload?: T["push"][E]["payload"]] : [payload: T["push"][E]["payload"]]) => Promise<T["push"][E]["ok"]>;
export type Failure = {
    subscription: object;
    error: TopicError;
} | null;
/** @import { Events, History, LoadReason, Topic } from "../wingbeat/channel.js" */
/** @import { Given } from "../wingbeat/params.js" */
/** @import { Subscription, TopicError } from "./channel.js" */
/**
 * The options of `useTopic`.
 * @template {Topic} T
 * @typedef {object} TopicOptions
 * @property {{[E in keyof Events<T>]?: (payload: Events<T>[E]) => void}} [on] The handler for each event.
 * @property {(reason: LoadReason, signal: AbortSignal) => unknown} [onLoad] Runs whenever the component must load its
 *   data: after the first join, after a gap, and after every rejoin of a topic without history. A rejected promise is
 *   retried as with `channel.onLoad`, and the hook returns an `error` with the reason `load_failed` until a load succeeds.
 * @property {(response: T["join"]["ok"]) => void} [onJoin] Receives the response of each successful join, such as a
 *   room's snapshot.
 * @property {Given<T["join"]["payload"]>} [params] The join payload. An object is compared by its values.
 * @property {boolean | History} [history] The same as the `history` option of `socket.channel`.
 */
/**
 * Sends an event, and returns a promise that resolves to the `ok` response or rejects with `{status, response}`. You
 * can ignore the promise without causing an unhandled rejection.
 * @template {Topic} T
 * @typedef {<E extends keyof T["push"] & string>(
 *   event: E,
 *   ...rest: undefined extends T["push"][E]["payload"] ? [payload?: T["push"][E]["payload"]] : [payload: T["push"][E]["payload"]]
 * ) => Promise<T["push"][E]["ok"]>} PushFunction
 */
/** @typedef {{subscription: object, error: TopicError} | null} Failure */
/**
 * Joins a topic while the component is mounted.
 *
 * ```js
 * const { push, error } = useTopic("chat:1", { on: { said: ({ text }) => setLatest(text) } });
 * ```
 *
 * The hook always calls the handlers of the latest render, and rerenders the component only when `error` changes.
 *
 * The hook leaves and rejoins when the topic or the values in `params` or `history` change, except for a new `token` in
 * `params`. `push` changes only then. If one render replaces a component with another that uses the same topic and
 * params, as in a route change, the user stays in the topic, unless `params` is a function.
 *
 * A component that `<Activity>` hides leaves the topic. When it's shown again, it continues from its position in the
 * topic's history, as after a reconnect.
 * @template {Topic} [T=any]
 * @param {string | null | undefined} topic If this is `null` or `undefined`, the hook joins nothing.
 * @param {TopicOptions<NoInfer<T>>} [options]
 * @returns {{push: PushFunction<T>, error: TopicError | null}}
 */
export declare function useTopic<T extends Topic = any>(topic: string | null | undefined, options?: TopicOptions<NoInfer<T>>): {
    push: PushFunction<T>;
    error: TopicError | null;
};
