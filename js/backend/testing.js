// A stand-in for `Api` in an application's tests: the real methods and checks, with a server in memory below them.
//
//   import { FakeApi } from "wingbeat/backend/testing";
//   const api = new FakeApi();
//   await shipOrder(api, 12);
//   expect(api.messages).toEqual([{ topic: "inbox:7", event: "shipped", payload: { order: 12 } }]);

import { BaseApi } from "./api.js";
import { wrongType } from "./arguments.js";
import { WingbeatError } from "./error.js";
import { isPiece, stateAfter } from "./fake_state.js";

/** @typedef {import("./transport.js").ApiRequest} ApiRequest */

/**
 * A fake `Api` for your tests, which records what your code sends.
 *
 * ```js
 * const api = new FakeApi();
 * await api.broadcast("inbox:7", "shipped", { order: 12 });
 * expect(api.messages).toEqual([{ topic: "inbox:7", event: "shipped", payload: { order: 12 } }]);
 * ```
 *
 * The fake has the same methods and argument checks as `Api`, uses no network, and works with fake timers. It manages
 * answers as the server does, so a test can begin, stop and retry them. Workers learn of a change immediately, and no
 * answer is ever `lost`.
 */
export class FakeApi extends BaseApi {
  /**
   * The broadcasts so far, one for each topic, with the payload as a client would receive it. The pieces of a streamed
   * answer have the event `piece`.
   * @type {{ topic: string, event: string, payload: any }[]}
   */
  messages = [];
  /**
   * The kicks, disconnects and revocations so far, each with the `route` and `body` of its request. The route is
   * `kick`, `disconnect` or `revoke`.
   * @type {{ route: string, body: any }[]}
   */
  calls = [];
  /**
   * The list that `presence` returns for each topic. It's empty until you set it.
   * @type {Record<string, Record<string, { metas: Record<string, any>[] }>>}
   */
  presences = {};
  /**
   * The users that `online` returns. It's empty until you set it.
   * @type {Set<import("./api.js").User> | import("./api.js").User[]}
   */
  onlineUsers = new Set();
  /** @type {{ error: unknown, times: number } | undefined} */
  #failure;
  /** @type {Set<import("./poller.js").Watcher>} */
  #watchers = new Set();

  /**
   * Creates a fake. It needs no arguments, but accepts those of `Api`, so it can replace that class in a mocked module.
   * @param {string | URL} [_url]
   * @param {string} [_key]
   * @param {import("./api.js").ApiOptions} [options]
   */
  constructor(_url, _key, options) {
    /** @type {import("./transport.js").Transport["start"]} */
    const start = (request, report) => {
      const outcome = this.#respond(request);
      Promise.resolve(outcome).then(report);
      return { isSent: true, abort() {} };
    };
    /** @type {import("./poller.js").Poller} */
    const poller = {
      read: async (topic) => this.#state(topic),
      watch: (watcher) => void this.#watchers.add(watcher),
      unwatch: (watcher) => void this.#watchers.delete(watcher),
    };
    let keys = 0;
    super({ start, poller, newKey: () => (keys++).toString(16).padStart(8, "0") }, options);
  }

  /**
   * Returns the text so far of the topic's latest answer, or an empty string. After a retry, this is the text of the
   * latest attempt.
   * @param {string} topic
   * @returns {string}
   */
  streamed(topic) {
    const pieces = this.#pieces(topic);
    const state = stateAfter(pieces);
    const latest = pieces.filter((it) => (it.answer ?? "") === state?.answer && (it.attempt ?? "") === state?.attempt);
    return latest.map(({ text }) => text).join("");
  }

  /**
   * Returns how the topic's latest answer ended, or `null` if it is still running or there is none.
   * @param {string} topic
   * @returns {import("./api.js").Ending | null}
   */
  ending(topic) {
    const state = this.#state(topic);
    return state?.end ? { end: state.end, reason: state.reason } : null;
  }

  /**
   * Makes calls fail immediately, without retries. A failed call isn't recorded.
   * @param {Error | null} [error] Default: a `WingbeatError` with the code `connection`.
   * @param {number | null} [times] How many calls fail. By default, every call fails until `reset`.
   */
  fail(error, times) {
    if (typeof (error ?? {}) !== "object") throw wrongType("an Error as the first argument", error);
    if (typeof (times ?? 0) !== "number") throw wrongType("times as a number", times);
    if ((times ?? 0) < 0) throw new RangeError(`expected times of 0 or more, found ${times}`);
    const details = { code: "connection" };
    this.#failure = {
      error: error ?? new WingbeatError("FakeApi was told to fail", details),
      times: times ?? Number.POSITIVE_INFINITY,
    };
  }

  /** Clears all messages, calls, presences and online users, and stops failing. */
  reset() {
    this.messages = [];
    this.calls = [];
    this.presences = {};
    this.onlineUsers = new Set();
    this.#failure = undefined;
  }

  /** @param {ApiRequest} request @returns {import("./transport.js").Outcome} */
  #respond({ route, body }) {
    if (this.#failure && this.#failure.times > 0) {
      this.#failure.times -= 1;
      return { error: this.#failure.error };
    }
    if (body === undefined) return { json: JSON.parse(JSON.stringify(this.#read(route))) };
    if (route === "answers") return { json: { answers: JSON.parse(body).topics.map(this.#state, this) } };
    this.#write(route, JSON.parse(body));
    return { json: {} };
  }

  /** @param {string} route @param {any} body */
  #write(route, body) {
    if (route !== "broadcast" && route !== "batch") {
      this.calls.push({ route, body });
      return;
    }
    for (const { topic, topics = [topic], event, payload = {} } of body.messages ?? [body]) {
      for (const topic of topics) this.#record({ topic, event, payload });
    }
  }

  /** @param {{ topic: string, event: string, payload: any }} message */
  #record(message) {
    this.messages.push(message);
    // Only an ask, a Stop or a first piece can end another attempt.
    if (message.event !== "piece" || message.payload.n) return;
    for (const watcher of this.#watchers) {
      if (watcher.topic === message.topic) watcher.handleState(this.#state(message.topic));
    }
  }

  /** @param {string} topic */
  #pieces(topic) {
    const messages = this.messages.filter((message) => message.topic === topic && message.event === "piece");
    return messages.map(({ payload }) => payload).filter(isPiece);
  }

  /** @param {string} topic */
  #state(topic) {
    return stateAfter(this.#pieces(topic));
  }

  /** @param {string} route */
  #read(route) {
    const [path, query] = route.split("?");
    if (path === "online") return { users: Array.from(this.onlineUsers, String) };
    if (path === "user") return { connections: [] };
    if (path === "topic") return { members: 0, history: null };
    const topic = new URLSearchParams(query).get("topic") ?? "";
    return { presences: Object.hasOwn(this.presences, topic) ? this.presences[topic] : {} };
  }
}
