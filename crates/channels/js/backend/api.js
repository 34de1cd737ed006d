// The calls of the HTTP API.

import { checkObject, checkOptions, oneOrMany, text, toJson, topicName, userId, wrongType } from "./arguments.js";
import { Call } from "./call.js";
import { WingbeatError } from "./error.js";
import { Failure } from "./failure.js";
import { Relay } from "./relay.js";
import { Server } from "./server.js";

/** The server forgets an idempotency key after two minutes, and a retry may itself have to wait for the broker. */
const MAX_TIMEOUT_MS = 60_000;

/**
 * While the server hangs, calls wait only a tenth of their timeout. Each tenth call waits the whole timeout, so that a
 * server that is merely slow gets a success, too.
 */
const HANG_DIVISOR = 10;

/** How many topics are revoked at once on a node that takes only one per request. Each request takes up to a second. */
const MAX_CONCURRENT_REVOCATIONS = 250;

/** @typedef {string | number | bigint} User the `sub` of the user's token */
/** @typedef {User | readonly User[] | ReadonlySet<User>} Users */
/** @typedef {string | readonly string[] | ReadonlySet<string>} Topics */
/** @typedef {{ topic: string, event: string, payload?: object | null }} Message */
/** @typedef {Record<string, { metas: ({ phx_ref: string } & Record<string, any>)[] }>} Presences */
/**
 * @typedef {object} TopicInfo
 * @property {number} members the joined clients on all nodes
 * @property {{ messages: number, last_event: string | null, last_at_ms: number | null, max_messages: number,
 *   max_age_ms: number } | null} history
 * @property {string[]} [unanswered] the nodes whose members are not counted
 */
/**
 * @typedef {object} UserConnection
 * @property {string} node
 * @property {"websocket" | "longpoll" | "sse"} transport
 * @property {number} connected_at in seconds since 1970
 * @property {number | null} expires_at when the token expires, in seconds since 1970
 * @property {number} waiting_bytes the bytes that the server has not yet been able to send
 * @property {string[]} topics the joined topics
 */
/**
 * @typedef {object} UserInfo
 * @property {UserConnection[]} connections
 * @property {true} [truncated] set if connections or topics were left out, because the answer would be too large
 * @property {string[]} [unanswered] the nodes whose connections are missing
 */

/**
 * A client of the HTTP API. Create one, and share it.
 *
 * A call repeats its request after a failed connection, 408, 429, 502, 503 or 504, until `timeoutMs` has passed. Then
 * it rejects with a `WingbeatError`, and later calls make only one attempt until one of them succeeds. While the server
 * hangs, most of them also wait only a tenth of `timeoutMs`.
 */
export class Api {
  #server;
  #timeoutMs;
  /** Whether a call has run out of time since the last success. Retries would then only hold up the application. */
  #isDown = false;
  /** @type {{ requests: number } | undefined} set if the last call got no response in time */
  #hang;

  /**
   * @param {string | URL} url the server, without `/api`, such as `http://127.0.0.1:4000`
   * @param {string} key one of the server's API keys
   * @param {{ timeoutMs?: number }} [options] `timeoutMs` covers a whole call; default 5,000, at most 60,000
   */
  constructor(url, key, options = {}) {
    checkOptions(options, ["timeoutMs"]);
    const { timeoutMs = 5000 } = options;
    if (typeof timeoutMs !== "number") throw wrongType("timeoutMs as a number", timeoutMs);
    if (!(timeoutMs > 0 && timeoutMs <= MAX_TIMEOUT_MS)) {
      throw new RangeError(`expected timeoutMs above 0 and up to ${MAX_TIMEOUT_MS}, found ${timeoutMs}`);
    }
    this.#server = new Server(url, key);
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Sends a message to the members of one topic or of several.
   * @param {Topics} topics
   * @param {string} event
   * @param {object | null} [payload]
   * @returns {Promise<void>}
   */
  async broadcast(topics, event, payload) {
    const names = oneOrMany(topics, topicName);
    const body = toJson({ ...topicFields(names), event: text("an event", event), payload });
    if (names.length === 0) return;
    await this.#send({ route: "broadcast", body, idempotencyKey: crypto.randomUUID() });
  }

  /**
   * Sends up to 1,000 messages in order: all of them, or none.
   * @param {readonly Message[]} messages
   * @returns {Promise<void>}
   */
  async batch(messages) {
    if (!Array.isArray(messages)) throw wrongType("the messages as an array", messages);
    for (const message of messages) checkObject("each message", message);
    if (messages.length === 0) return;
    await this.#send({ route: "batch", body: toJson({ messages }), idempotencyKey: crypto.randomUUID() });
  }

  /**
   * Logs users out: closes their connections, and refuses the tokens that were issued until now.
   * @param {Users} users
   * @param {never[]} nothing a topic here is an error, because it would not limit the revocation
   * @returns {Promise<void>}
   */
  async revoke(users, ...nothing) {
    if (nothing.length > 0) throw new TypeError("expected only users, found a second argument; use revokeTopics");
    const ids = oneOrMany(users, userId);
    if (ids.length === 0) return;
    await this.#send({ route: "revoke", body: toJson({ ids }) });
  }

  /**
   * Removes users from topics, where the tokens that were issued until now no longer give any permission. Their
   * connections and other topics stay. A call takes up to 1,000 pairs of user and topic.
   * @param {Users} users
   * @param {Topics} topics
   * @returns {Promise<void>}
   */
  async revokeTopics(users, topics) {
    const ids = oneOrMany(users, userId);
    const names = oneOrMany(topics, topicName);
    if (ids.length === 0 || names.length === 0) return;
    await this.#run(async (call) => {
      try {
        await call.send({ route: "revoke", body: toJson({ ids, ...topicFields(names) }) });
      } catch (error) {
        const isOldNode = error instanceof Failure && error.field === "topics" && /unknown field/.test(error.message);
        if (!isOldNode) throw error;
        await revokeEachTopic(call, ids, names);
      }
    });
  }

  /**
   * Closes a user's connections. The clients reconnect.
   * @param {User} user
   * @returns {Promise<void>}
   */
  async disconnect(user) {
    await this.#send({ route: "disconnect", body: toJson({ id: userId(user) }) });
  }

  /**
   * Removes a user from a topic. The user can join again with the same token.
   * @param {User} user
   * @param {string} topic
   * @returns {Promise<void>}
   */
  async kick(user, topic) {
    await this.#send({ route: "kick", body: toJson({ id: userId(user), topic: topicName(topic) }) });
  }

  /**
   * Lists the presences of a topic by their key.
   * @param {string} topic
   * @returns {Promise<Presences>}
   */
  async presence(topic) {
    const pages = await this.#list("presence", { topic: topicName(topic) });
    // Unlike an assignment, `fromEntries` also keeps the key `__proto__`.
    return Object.fromEntries(pages.flatMap((page) => Object.entries(page.presences)));
  }

  /**
   * Lists the ids of the users who are online. The server needs `--webhook` to track them.
   * @returns {Promise<Set<string>>}
   */
  async online() {
    const pages = await this.#list("online", {});
    return new Set(pages.flatMap((page) => page.users));
  }

  /**
   * Counts the members of a topic on all nodes, and describes its history.
   * @param {string} topic
   * @returns {Promise<TopicInfo>}
   */
  async topicInfo(topic) {
    return this.#send({ route: `topic?${new URLSearchParams({ topic: topicName(topic) })}` });
  }

  /**
   * Lists the connections of a user on all nodes, with their topics.
   * @param {User} user
   * @returns {Promise<UserInfo>}
   */
  async userInfo(user) {
    return this.#send({ route: `user?${new URLSearchParams({ id: userId(user) })}` });
  }

  /**
   * Sends text to a new topic with a history, as the numbered pieces that `resumableFetch` reads.
   *
   * It always reads `chunks` to the end, even while Wingbeat is down, and buffers up to 16 MiB. It rejects afterwards
   * if the iterator has thrown, or if text was not delivered. An `AbortError` of the iterator is a normal end.
   * @param {string} topic
   * @param {AsyncIterable<string | Uint8Array> | Iterable<string | Uint8Array>
   *   | ReadableStream<string | Uint8Array>} chunks text, or bytes of UTF-8
   * @returns {Promise<void>}
   */
  async stream(topic, chunks) {
    // A stream holds up no request of the application, so it retries even during an outage.
    const relay = new Relay(topicName(topic), this.#server, this.#timeoutMs);
    try {
      await relay.run(/** @type {AsyncIterable<unknown>} */ (chunks));
    } catch (error) {
      throw publicError(error, relay.maybeDone);
    }
  }

  /** Returns all pages of a list. @param {string} route @param {Record<string, string>} parameters */
  #list(route, parameters) {
    return this.#run(async (call) => {
      const query = new URLSearchParams(parameters);
      const pages = [];
      for (;;) {
        const page = await call.send({ route: `${route}?${query}` });
        pages.push(page);
        if (typeof page.next !== "string") return pages;
        query.set("after", page.next);
      }
    });
  }

  /** @param {import("./server.js").ApiRequest} request */
  #send(request) {
    return this.#run((call) => call.send(request));
  }

  /**
   * @template T
   * @param {(call: Call) => Promise<T>} sendRequests
   */
  async #run(sendRequests) {
    const wasDown = this.#isDown;
    const repeats = (/** @type {Failure} */ failure) => failure.isTransient && !wasDown;
    const attemptMs = () => this.#takeAttemptMs();
    const call = new Call(this.#server, { timeoutMs: this.#timeoutMs, repeats, attemptMs });
    try {
      const result = await sendRequests(call);
      this.#isDown = false;
      this.#hang = undefined;
      return result;
    } catch (error) {
      if (error instanceof Failure && error.isTransient) this.#isDown = true;
      const isHang = error instanceof Failure && error.code === "timeout" && error.status === undefined;
      this.#hang = isHang ? (this.#hang ?? { requests: 0 }) : undefined;
      throw publicError(error, call.maybeDone);
    }
  }

  #takeAttemptMs() {
    if (!this.#hang) return this.#timeoutMs;
    this.#hang.requests += 1;
    return this.#hang.requests % HANG_DIVISOR === 0 ? this.#timeoutMs : this.#timeoutMs / HANG_DIVISOR;
  }
}

/** Every release takes one topic as `topic`. @param {string[]} topics */
function topicFields(topics) {
  return topics.length === 1 ? { topic: topics[0] } : { topics };
}

/**
 * Tries every topic, and then throws the first failure.
 * @param {Call} call
 * @param {string[]} ids
 * @param {string[]} topics
 */
async function revokeEachTopic(call, ids, topics) {
  const results = [];
  for (let start = 0; start < topics.length; start += MAX_CONCURRENT_REVOCATIONS) {
    const group = topics.slice(start, start + MAX_CONCURRENT_REVOCATIONS);
    const requests = group.map((topic) => call.send({ route: "revoke", body: toJson({ ids, topic }) }));
    results.push(...(await Promise.allSettled(requests)));
  }
  const failed = results.find((result) => result.status === "rejected");
  if (failed) throw failed.reason;
}

/** @param {unknown} error @param {boolean} maybeDone */
function publicError(error, maybeDone) {
  if (!(error instanceof Failure)) return error;
  const { code, status, retryAfterMs, cause } = error;
  return new WingbeatError(error.message, { code, status, retryAfterMs, maybeDone, cause });
}
