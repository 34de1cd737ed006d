import type { Channel, History } from "../wingbeat/channel.js";
import type { Session } from "./session.js";
export type TopicError = {
    reason?: string;
    [field: string]: any;
};
export type JoinOptions = {
    params?: any;
    history?: boolean | History;
    onJoin?: (response: any) => void;
};
export type Subscription<Options> = {
    topic: string | null | undefined;
    /**
     * the params without their token; undefined for a function
     */
    paramsText: string | undefined;
    /**
     * whether the params may have a token
     */
    hasToken: boolean;
    /**
     * those of the latest render that had this subscription
     */
    options: Options;
    /**
     * becomes false as soon as React commits a change, which may be long before effects run
     */
    isCurrent: boolean;
    channel?: Channel;
    /**
     * where the component's state stands in the history, while its effects are
     * disconnected, as in a hidden `<Activity>`
     */
    position?: boolean | History;
    /**
     * whether the latest call of `onLoad` has not succeeded
     */
    needsLoad?: boolean;
};
/** @import { Channel, History } from "../wingbeat/channel.js" */
/** @import { Session } from "./session.js" */
/**
 * The server's response to a rejected join, the reason `replaced` or `closed` for a channel that has ended,
 * or the reason `load_failed` with the error of `onLoad` as `cause`.
 * @typedef {{reason?: string, [field: string]: any}} TopicError
 */
/** @typedef {{params?: any, history?: boolean | History, onJoin?: (response: any) => void}} JoinOptions */
/**
 * A hook's use of one topic with one set of params. Another topic or other params get a new subscription, so a late
 * event or push never reaches the wrong topic.
 * @template Options
 * @typedef {object} Subscription
 * @property {string | null | undefined} topic
 * @property {string | undefined} paramsText the params without their token; undefined for a function
 * @property {boolean} hasToken whether the params may have a token
 * @property {Options} options those of the latest render that had this subscription
 * @property {boolean} isCurrent becomes false as soon as React commits a change, which may be long before effects run
 * @property {Channel} [channel]
 * @property {boolean | History} [position] where the component's state stands in the history, while its effects are
 *   disconnected, as in a hidden `<Activity>`
 * @property {boolean} [needsLoad] whether the latest call of `onLoad` has not succeeded
 */
/**
 * @template {JoinOptions} Options
 * @param {string | null | undefined} topic
 * @param {Options} options
 */
export declare function useSubscription<Options extends JoinOptions>(topic: string | null | undefined, options: Options): Subscription<Options>;
/**
 * Joins the topic of a subscription. Returns the channel, and a function that leaves it.
 * @param {Session} session
 * @param {() => Subscription<JoinOptions>} subscriptionOf returns the subscription whose token the next join sends
 * @param {(error: TopicError | null) => void} setError
 */
export declare function join(session: Session, subscriptionOf: () => Subscription<JoinOptions>, setError: (error: TopicError | null) => void): {
    channel: Channel<any>;
    leave: () => void;
};
/** The options whose handlers to call, if any. @template Options @param {Subscription<Options>} subscription */
export declare function latest<Options>({ isCurrent, options }: Subscription<Options>): Options | undefined;
