// Begins, finds, stops and streams the answers of one `Api`.

import { checkOptions, wrongType } from "./arguments.js";
import { newId, parseStates, UNKNOWN_ID } from "./lifecycle.js";
import { within } from "./pause.js";
import { PieceSender } from "./piece_sender.js";
import { HttpPoller } from "./poller.js";
import { Relay } from "./relay.js";
import * as requests from "./requests.js";
import { Body } from "../stream/body.js";

/** A client that falls this far behind a response is cut off. It can still read the answer from the topic. */
const MAX_UNREAD_BYTES = 4 * 1024 * 1024;

/** @typedef {import("./lifecycle.js").Ticket} Ticket */

export class Answers {
  #sender;
  #transport;
  #timeoutMs;
  /** @type {import("./relay.js").Carriers | undefined} */
  #shared;
  /** @type {Map<Relay, Promise<unknown>>} */
  #running = new Map();

  /**
   * @param {import("./sender.js").Sender} sender
   * @param {import("./transport.js").Transport} transport
   * @param {number} timeoutMs
   */
  constructor(sender, transport, timeoutMs) {
    this.#sender = sender;
    this.#transport = transport;
    this.#timeoutMs = timeoutMs;
  }

  /** @param {unknown} given @param {{ continues?: boolean }} options @returns {Promise<Ticket>} */
  async begin(given, options) {
    const topic = requests.ownTopic(given);
    checkOptions(options, ["continues"]);
    const { continues = false } = options;
    if (typeof continues !== "boolean") throw wrongType("continues as a boolean", continues);
    return this.#sender.converse(requests.answerStates([topic]), async (response, publish) => {
      const current = parseStates(response, 1)[0]?.answer ?? "";
      const answer = newId(current, this.#transport.newKey());
      const ask = continues ? { answer, continues: current || UNKNOWN_ID } : { answer };
      await publish(requests.piece(topic, ask));
      return { topic, ...ask };
    });
  }

  /** @param {unknown} given @returns {Promise<Ticket | null>} */
  async find(given) {
    const topic = requests.ownTopic(given);
    const [state] = parseStates(await this.#sender.read(requests.answerStates([topic])), 1);
    return state?.answer && !state.end ? { topic, answer: state.answer } : null;
  }

  /** @param {unknown} ticket @param {unknown} givenReason */
  async stop(ticket, givenReason) {
    const target = requests.target(ticket);
    const reason = requests.stopReason(givenReason);
    const hasEndedHere = this.#stopOwnWorkers(target, reason);
    try {
      await this.#publishStop(target, reason);
    } catch (error) {
      if (!hasEndedHere) throw error;
    }
  }

  /** @param {unknown} ticket @param {unknown} chunks @param {{ onEnd?: import("./relay.js").OnEnd }} options */
  async stream(ticket, chunks, options) {
    const target = requests.target(ticket);
    checkCallbacks(options, ["onEnd"]);
    const relay = new Relay(target, this.#carriers());
    return this.#track(relay, relay.run(chunks, options.onEnd));
  }

  /** @param {unknown} ticket @param {unknown} chunks @param {import("./api.js").RespondOptions} options */
  respond(ticket, chunks, options) {
    const target = requests.target(ticket);
    checkCallbacks(options, ["onEnd", "onError", "waitUntil"]);
    const { onEnd, onError = logError, waitUntil } = options;
    const body = new Body(MAX_UNREAD_BYTES);
    const relay = new Relay(target, this.#carriers());
    const done = this.#track(relay, relay.respond(chunks, body, onEnd)).then(() => {}, onError).catch(logError);
    waitUntil?.(done);
    return body.stream;
  }

  async close() {
    for (const relay of this.#running.keys()) relay.handleClose();
    await within(2 * this.#timeoutMs, Promise.allSettled(this.#running.values()));
  }

  /** @param {requests.Target} target @param {string} reason */
  #stopOwnWorkers(target, reason) {
    // An edge runtime forbids one request to abort the work of another.
    if (!this.#transport.isShareable && !this.#transport.poller) return false;
    return [...this.#running.keys()].map((relay) => relay.handleStop(target, reason)).includes(true);
  }

  /** @param {requests.Target} target @param {string} reason */
  #publishStop({ topic, answer }, reason) {
    const stop = (/** @type {string} */ answer) => requests.piece(topic, { answer, end: "stopped", reason });
    if (answer) return this.#sender.publish(stop(answer));
    return this.#sender.converse(requests.answerStates([topic]), async (response, publish) => {
      const [state] = parseStates(response, 1);
      // A failed answer is stopped too, because its job may still run or be retried.
      if (state?.answer && state.end !== "ok" && state.end !== "stopped") await publish(stop(state.answer));
    });
  }

  /** @param {Relay} relay @param {Promise<import("./lifecycle.js").Ending>} result */
  #track(relay, result) {
    this.#running.set(relay, result);
    return result.finally(() => this.#running.delete(relay));
  }

  #carriers() {
    const transport = this.#transport;
    const carriers = this.#shared ?? {
      sender: new PieceSender(this.#sender, this.#timeoutMs, !transport.poller),
      poller: transport.poller ?? new HttpPoller(this.#sender),
      random: () => transport.newKey(),
      timeoutMs: this.#timeoutMs,
    };
    if (transport.isShareable) this.#shared = carriers;
    return carriers;
  }
}

/** @param {object} options @param {string[]} names */
function checkCallbacks(options, names) {
  checkOptions(options, names);
  for (const [name, value] of Object.entries(options)) {
    if (value !== undefined && typeof value !== "function") throw wrongType(`${name} as a function`, value);
  }
}

/** @param {unknown} error */
function logError(error) {
  console.error("wingbeat: an answer has failed, or hasn't reached its topic:", error);
}
