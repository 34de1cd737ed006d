// The part that `useTopic` and `usePresence` share: a channel that is joined while the component is mounted.

import { useEffect, useInsertionEffect, useMemo, useState } from "react";

import { useSession } from "./provider.js";

/** @import { Channel, History } from "../wingbeat/channel.js" */

/**
 * The server's response to a rejected join, or the reason `replaced` or `closed` for a channel that has ended.
 * @typedef {{reason?: string, [field: string]: any}} TopicError
 */

/** @typedef {{params?: any, history?: boolean | History}} JoinOptions */

/**
 * A hook's use of one topic with one set of params. Another topic or other params get a new subscription, so a late
 * event or push never reaches the wrong topic.
 * @template Options
 * @typedef {object} Subscription
 * @property {Options} options those of the latest render that had this subscription
 * @property {boolean} isCurrent becomes false as soon as React commits a change, which may be long before effects run
 * @property {Channel} [channel]
 */

/**
 * @template {JoinOptions} Options
 * @param {string | null | undefined} topic
 * @param {Options} options
 */
export function useChannel(topic, options) {
  if (typeof (topic ?? "") !== "string") throw new TypeError(`expected a string or null as the topic, found ${typeof topic}`);
  const session = useSession();
  const { params, history } = options;
  const hasToken = typeof params === "function" || params?.token !== undefined;
  const key = JSON.stringify([topic, typeof params === "function" || { ...params, token: hasToken }, history]);
  const subscription = useMemo(() => /** @type {Subscription<Options>} */ ({ options, isCurrent: false }), [key]);
  const [failure, setFailure] = useState(/** @type {{subscription: object, error: TopicError} | null} */ (null));

  // Unlike a layout effect, this one causes no warning on a server, and stays while Suspense hides the component.
  useInsertionEffect(() => {
    subscription.options = options;
    subscription.isCurrent = true;
    return () => {
      subscription.isCurrent = false;
    };
  });

  // The topic, the params and `history` change only with the subscription.
  useEffect(() => {
    if (!session || !topic) return undefined;
    const latestParams = (/** @type {boolean[]} */ ...skipCache) => {
      const latest = subscription.options.params;
      return typeof latest === "function" ? latest(...skipCache) : latest;
    };
    const channel = session.socket().channel(topic, hasToken ? latestParams : params, { history });
    const fail = (/** @type {TopicError} */ error) => setFailure({ subscription, error });
    const onClose = channel.onClose(() => fail({ reason: channel.wasReplaced ? "replaced" : "closed" }));
    channel.join().receive("ok", () => setFailure(null)).receive("error", fail);
    subscription.channel = channel;
    return () => {
      subscription.channel = undefined;
      channel.off("phx_close", onClose);
      channel.leave();
    };
  }, [session, subscription]);

  return { subscription, error: failure?.subscription === subscription ? failure.error : null };
}
