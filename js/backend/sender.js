// Runs each call in the queue of its kind, so that no kind holds up another.

import { Call } from "./call.js";
import { publicError } from "./failure.js";
import { Outage } from "./outage.js";
import { Queue } from "./queue.js";

const MAX_CALLS = 32;

/** A revocation waits up to a second in the server, so more of them run at once. */
const MAX_REMOVALS = 128;

/** @typedef {import("./transport.js").ApiRequest} ApiRequest */
/** @typedef {import("./failure.js").Failure} Failure */

/** @param {Failure} failure */
const isTransient = (failure) => failure.isTransient;

export class Sender {
  #link;
  #ordinary;
  #removals;
  #pieces;
  #polls;

  /** @param {import("./transport.js").Transport} transport @param {number} timeoutMs */
  constructor(transport, timeoutMs) {
    this.#link = { transport, timeoutMs, outage: new Outage(transport, timeoutMs) };
    this.#ordinary = { queue: new Queue(MAX_CALLS, timeoutMs), repeats: isTransient };
    // A removal that fails leaves a user with access.
    const queue = new Queue(MAX_REMOVALS, timeoutMs);
    this.#removals = { queue, repeats: isTransient, isPatient: true, isRemoval: true };
    this.#pieces = new Queue(MAX_CALLS, timeoutMs);
    this.#polls = new Queue(MAX_CALLS, timeoutMs);
  }

  /** Sends messages, with one idempotency key for all attempts. @param {ApiRequest | undefined} request */
  publish(request) {
    if (!request) return undefined;
    return this.#run(this.#ordinary, request, (call) => this.#sendWithKey(call, request));
  }

  /**
   * Reads, and lets `reply` publish within the same call.
   * @template T
   * @param {ApiRequest} request
   * @param {(response: any, publish: (request: ApiRequest) => Promise<unknown>) => Promise<T>} reply
   */
  converse(request, reply) {
    // The call as a whole is a write.
    return this.#run(this.#ordinary, { ...request, isRead: false }, async (call) => {
      return reply(await call.send(request), (next) => this.#sendWithKey(call, next));
    });
  }

  /** @param {ApiRequest | undefined} request */
  remove(request) {
    return request && this.#run(this.#removals, request, (call) => call.send(request));
  }

  /** @param {ApiRequest} request */
  read(request) {
    return this.#run(this.#ordinary, request, (call) => call.send(request));
  }

  /** Returns all pages of a list. @param {ApiRequest} request */
  list(request) {
    const { route } = request;
    return this.#run(this.#ordinary, request, async (call) => {
      const pages = [await call.send(request)];
      while (typeof pages.at(-1).next === "string") {
        const after = new URLSearchParams({ after: pages.at(-1).next });
        pages.push(await call.send({ route: `${route}${route.includes("?") ? "&" : "?"}${after}` }));
      }
      return pages;
    });
  }

  /**
   * Sends a batch of pieces, and returns what became of it.
   * @param {ApiRequest} request
   * @returns {Promise<{ error: unknown, maybeDone: boolean, wasSent: boolean }>}
   */
  async sendPieces(request) {
    const { call, response } = this.#sendInBackground(this.#pieces, request);
    const error = await response.then(() => undefined, (error) => error);
    return { error, maybeDone: call.maybeDone, wasSent: call.wasSent };
  }

  /** Returns the states of answers, or throws a `Failure`. @param {ApiRequest} request */
  poll(request) {
    return this.#sendInBackground(this.#polls, request).response;
  }

  /** @param {Call} call @param {ApiRequest} request */
  #sendWithKey(call, { route, body }) {
    return call.send({ route, body, idempotencyKey: this.#link.transport.newKey() });
  }

  /**
   * The caller does its own retries. It holds up no request of the application, so no outage shortens its timeout.
   * @param {Queue} queue
   * @param {ApiRequest} request
   */
  #sendInBackground(queue, request) {
    const call = new Call(this.#link, { queue, repeats: () => false, isPatient: true });
    const send = async () => {
      await queue.enter(call);
      call.begin();
      return call.send(request);
    };
    return { call, response: send().finally(() => queue.leave(call)) };
  }

  /**
   * @template T
   * @param {import("./call.js").CallRules} rules
   * @param {ApiRequest} request the call's first one
   * @param {(call: Call) => Promise<T>} sendRequests
   */
  async #run(rules, request, sendRequests) {
    const announcement = this.#link.transport.announce?.(request);
    if (announcement) await announcement;
    const call = new Call(this.#link, rules);
    try {
      // This waits even if a place is free, so the time in which the application starts other calls does not count.
      await rules.queue.enter(call);
      call.begin();
      return await sendRequests(call);
    } catch (error) {
      throw publicError(error, call);
    } finally {
      rules.queue.leave(call);
    }
  }
}
