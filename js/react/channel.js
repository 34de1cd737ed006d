// The part that `useTopic` and `usePresence` share: the subscription of a hook, and the channel that serves it.

import { useInsertionEffect, useMemo } from "react";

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
export function useSubscription(topic, options) {
  if (typeof (topic ?? "") !== "string") throw new TypeError(`expected a string or null as the topic, found ${typeof topic}`);
  const { params, history } = options;
  const paramsText = typeof params === "function" ? undefined : JSON.stringify({ ...params, token: undefined });
  const hasToken = !paramsText || params?.token !== undefined;
  const subscription = useMemo(
    () => /** @type {Subscription<Options>} */ ({ topic, paramsText, hasToken, options, isCurrent: false }),
    [topic, paramsText, hasToken, JSON.stringify(history)],
  );

  // Unlike a layout effect, this one causes no warning on a server, and stays while Suspense hides the component.
  useInsertionEffect(() => {
    subscription.options = options;
    subscription.isCurrent = true;
    return () => {
      subscription.isCurrent = false;
    };
  });
  return subscription;
}

/**
 * Joins the topic of a subscription. Returns the channel, and a function that leaves it.
 * @param {Session} session
 * @param {() => Subscription<JoinOptions>} subscriptionOf returns the subscription whose token the next join sends
 * @param {(error: TopicError | null) => void} setError
 */
export function join(session, subscriptionOf, setError) {
  const { topic, paramsText, hasToken, options, position } = subscriptionOf();
  const latestParams = (/** @type {boolean[]} */ ...skipCache) => {
    const { params } = subscriptionOf().options;
    return typeof params === "function" ? params(...skipCache) : params;
  };
  const history = position ?? options.history;
  const channel = session.socket().channel(String(topic), hasToken ? latestParams : options.params, { history });
  session.finishLeaves(channel.topic, paramsText);
  let isWanted = true;
  const report = (/** @type {TopicError | null} */ error) => isWanted && setError(error);
  const handleJoined = (/** @type {unknown} */ response) => {
    report(null);
    if (isWanted) latest(subscriptionOf())?.onJoin?.(response);
  };
  channel.onClose(() => report({ reason: channel.wasReplaced ? "replaced" : "closed" }));
  channel.join().receive("ok", handleJoined).receive("error", report);
  const leave = () => {
    isWanted = false;
    session.leaveSoon(channel, paramsText);
  };
  return { channel, leave };
}

/** The options whose handlers to call, if any. @template Options @param {Subscription<Options>} subscription */
export function latest({ isCurrent, options }) {
  return isCurrent ? options : undefined;
}
