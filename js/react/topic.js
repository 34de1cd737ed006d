// The hook for a topic's events and pushes.

import { useCallback, useEffect, useState } from "react";

import { join, latest, useSubscription } from "./channel.js";
import { useSession } from "./provider.js";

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
export function useTopic(topic, options = {}) {
  const subscription = useSubscription(topic, /** @type {TopicOptions<any>} */ (options));
  const session = useSession();
  const [failure, setFailure] = useState(/** @type {Failure} */ (null));
  const [loadFailure, setLoadFailure] = useState(/** @type {Failure} */ (null));
  useEffect(() => {
    if (!session || !subscription.topic) return undefined;
    const { channel, leave } = join(session, () => subscription, (error) => setFailure(error && { subscription, error }));
    subscription.channel = channel;
    return () => {
      // The component may keep its state. Without its data, it must start over, because only that brings a load.
      subscription.position = subscription.needsLoad ? undefined : channel.history;
      leave();
    };
  }, [session, subscription]);

  const eventsText = JSON.stringify(Object.keys(options.on ?? {}));
  useEffect(() => {
    const { channel } = subscription;
    if (!channel) return undefined;
    /** @type {string[]} */
    const events = JSON.parse(eventsText);
    const handle = (/** @type {string} */ event, /** @type {unknown} */ payload) => {
      // An event before the reply to the join was meant for an earlier join of the topic.
      if (channel.isJoined()) latest(subscription)?.on?.[event]?.(payload);
    };
    const refs = events.map((event) => channel.on(event, (payload) => handle(event, payload)));
    return () => {
      for (const [index, event] of events.entries()) channel.off(event, refs[index]);
    };
  }, [session, subscription, eventsText]);

  // Add no callback unless the component has one, because the client logs a gap that no callback gets.
  const loadsData = Boolean(options.onLoad);
  useEffect(() => {
    const { channel } = subscription;
    if (!channel || !loadsData) return undefined;
    const report = (/** @type {TopicError | null} */ error) => setLoadFailure(error && { subscription, error });
    const ref = channel.onLoad((reason, signal) => load(subscription, reason, signal, report));
    return () => channel.off("phx_load", ref);
  }, [session, subscription, loadsData]);

  const push = useCallback(
    (/** @type {string} */ event, /** @type {unknown} */ payload) => {
      const sent = send(subscription, event, payload);
      return lazily(async () => {
        const push = await sent;
        if (!push) throw { status: "error", response: { source: "client", reason: "channel_closed" } };
        return push.answer();
      });
    },
    [subscription],
  );
  const error = [failure, loadsData ? loadFailure : null].find((it) => it?.subscription === subscription)?.error ?? null;
  return { push: /** @type {any} */ (push), error };
}

/**
 * Calls the component's `onLoad`, and reports its result.
 * @param {Subscription<TopicOptions<any>>} subscription
 * @param {LoadReason} reason
 * @param {AbortSignal} signal
 * @param {(error: TopicError | null) => void} report
 */
function load(subscription, reason, signal, report) {
  subscription.needsLoad = true;
  const handleSuccess = () => {
    if (signal.aborted) return;
    subscription.needsLoad = false;
    report(null);
  };
  const handleError = (/** @type {unknown} */ cause) => {
    if (!signal.aborted) report({ reason: "load_failed", cause });
    throw cause;
  };
  return Promise.resolve(latest(subscription)?.onLoad?.(reason, signal)).then(handleSuccess, handleError);
}

/** @param {Subscription<unknown>} subscription @param {string} event @param {unknown} payload */
async function send(subscription, event, payload) {
  // A child's effect runs before the effect that joins, but in the same task.
  if (!subscription.channel || subscription.channel.isClosed() || subscription.channel.isLeaving()) await undefined;
  return subscription.channel?.push(event, payload);
}

/**
 * A promise that starts only when someone uses it. A component that mounts has to wait for the replies that are awaited,
 * and a push such as `typing` may never get one.
 * @param {() => Promise<unknown>} start
 */
function lazily(start) {
  /** @type {any} */
  let promise;
  const forward = (/** @type {string} */ method) => (/** @type {unknown[]} */ ...callbacks) => {
    promise ??= start();
    return promise[method](...callbacks);
  };
  return Object.fromEntries(["then", "catch", "finally"].map((method) => [method, forward(method)]));
}
