// A chat without a browser or an SDK: a backend with the real package, workers that a test steers, and tabs that use
// `wingbeat/stream` as the manual does. Each word names its worker, so text from two attempts cannot pass for one.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { PassThrough } from "node:stream";
import { WebSocket } from "ws";

import { AnswerFailed, Api, signToken } from "../../../js/backend-node.js";
import { resumableFetch, watchAnswers } from "../../../js/stream.js";
import { Socket } from "../../../js/wingbeat.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { eventually, PATIENCE } from "../../kit/wait.js";

/** @import { TestContext } from "node:test" */
/** @import { AnswerState } from "../../../js/stream.js" */
/** @import { AnswerCluster } from "./cluster.js" */
/** @typedef {{topic: string, answer: string}} Ticket */

export class Chat {
  topic = `answer:ann:${randomUUID()}`;
  /** @type {Ticket[]} */
  tickets = [];
  /** @type {Worker[]} */
  workers = [];
  /** @type {Tab[]} */
  tabs = [];
  /** @type {Map<string, Worker>} the worker whose text the database has, by answer */
  stored = new Map();
  /** @type {string[]} the bodies that were wrong */
  faults = [];
  #connections = 0;

  /** @param {TestContext} t @param {AnswerCluster} cluster */
  constructor(t, cluster) {
    this.t = t;
    this.cluster = cluster;
    this.api = new Api(cluster.env.WINGBEAT_URL, cluster.env.WINGBEAT_API_KEY, { timeoutMs: PATIENCE });
    t.after(() => this.close());
  }

  /** Returns a link of its own, whose connections go to the nodes in turn. */
  link() {
    const { nodes } = this.cluster;
    return FaultyProxy.start(() => nodes[this.#connections++ % nodes.length]?.port, this.t);
  }

  async openTab() {
    const tab = new Tab(this, await this.link());
    this.tabs.push(tab);
    return tab;
  }

  /** Runs the job of a ticket. Returns once the server has seen the attempt, or the worker has quit. @param {Ticket} ticket */
  async run(ticket) {
    const before = await this.state();
    const worker = new Worker(this, await this.link(), ticket);
    this.workers.push(worker);
    await eventually("the worker starts or quits", async () => {
      const state = await this.state();
      const earlier = before?.answer === ticket.answer ? before.attempt : "";
      if (worker.hasCalledModel && state?.answer === ticket.answer && state.attempt > earlier) worker.attempt = state.attempt;
      return worker.attempt || worker.hasQuit;
    });
    return worker;
  }

  /** @returns {Promise<AnswerState | null>} */
  async state() {
    const { WINGBEAT_URL, WINGBEAT_API_KEY } = this.cluster.env;
    const request = { method: "POST", headers: { authorization: `Bearer ${WINGBEAT_API_KEY}` } };
    const body = JSON.stringify({ topics: [this.topic] });
    const { answers } = await eventually("a node returns the state", async () => {
      const response = await fetch(`${WINGBEAT_URL}/api/answers`, { ...request, body });
      return response.ok && /** @type {any} */ (await response.json());
    });
    return answers[0];
  }

  /** Waits until all tabs show this text and this ending. @param {string} text @param {string | null} end */
  async untilAllShow(text, end, /** @type {string | null} */ reason = null) {
    await eventually("all tabs show the answer", () => {
      for (const { text: shown, state } of this.tabs) assert.deepEqual([shown, state?.end, state?.reason], [text, end, reason]);
      return true;
    });
    assert.deepEqual(this.faults, []);
  }

  close() {
    for (const tab of this.tabs.splice(0)) tab.unload();
    for (const worker of this.workers) worker.kill();
  }
}

export class Worker {
  /** All that the worker has taken from its model. */
  text = "";
  attempt = "";
  hasCalledModel = false;
  hasQuit = false;
  isKilled = false;
  isCutOff = false;
  #model = new PassThrough({ objectMode: true });
  #words = 0;

  /** @param {Chat} chat @param {FaultyProxy} link @param {Ticket} ticket */
  constructor(chat, link, ticket) {
    this.link = link;
    this.ticket = ticket;
    this.number = chat.workers.length;
    const api = new Api(`http://${link.address}`, chat.cluster.env.WINGBEAT_API_KEY);
    const onEnd = () => {
      const isFenced = Number(chat.stored.get(ticket.answer)?.number) > this.number;
      if (!this.isKilled && !isFenced) chat.stored.set(ticket.answer, this);
    };
    this.quit = api
      .stream(ticket, (/** @type {AbortSignal} */ signal) => this.#ask(signal), { onEnd })
      .catch((/** @type {Error} */ error) => error)
      .finally(() => (this.hasQuit = true));
  }

  /** Returns all words so far, which the worker may not have taken yet. @param {number} count */
  write(count) {
    const word = (/** @type {number} */ index) => `${this.number}.${index} `;
    for (const end = this.#words + count; this.#words < end; this.#words += 1) this.#model.write(word(this.#words));
    return Array.from({ length: this.#words }, (_, index) => word(index)).join("");
  }

  /** @param {"ok" | "failed"} end */
  finish(end = "ok") {
    this.#model.write({ end });
  }

  cutOff() {
    this.isCutOff = true;
    this.link.refuse();
  }

  reconnect() {
    if (this.isKilled) return;
    this.isCutOff = false;
    this.link.restore();
  }

  /** To everyone else, a worker that can neither send nor store is dead. */
  kill() {
    this.isKilled = true;
    this.cutOff();
  }

  /** @param {AbortSignal} signal */
  async *#ask(signal) {
    this.hasCalledModel = true;
    signal.addEventListener("abort", () => this.finish());
    for await (const output of this.#model.iterator({ destroyOnReturn: false })) {
      if (output.end === "failed") throw new AnswerFailed("quota");
      if (output.end) return;
      this.text += output;
      yield output;
    }
  }
}

export class Tab {
  text = "";
  /** @type {AnswerState | null | undefined} */
  state;
  /** @type {string[]} the codes with which bodies have failed */
  errors = [];
  unload = () => {};
  #reading = new AbortController();
  #chat;

  /** @param {Chat} chat @param {FaultyProxy} link */
  constructor(chat, link) {
    this.#chat = chat;
    this.link = link;
    this.socket = this.#load();
  }

  reload() {
    this.unload();
    this.text = "";
    this.state = undefined;
    this.socket = this.#load();
  }

  /** Returns the ticket, whose job the test runs when it likes. */
  async ask() {
    const beginning = this.#chat.api.beginAnswer(this.#chat.topic);
    this.#read("POST", beginning);
    const ticket = await beginning;
    this.#chat.tickets.push(ticket);
    return ticket;
  }

  #load() {
    const chat = this.#chat;
    const authToken = () => signToken(chat.cluster.env.WINGBEAT_JWT_SECRET, "ann");
    const options = { authToken, transport: /** @type {any} */ (WebSocket), reconnectAfterMs: () => 20, rejoinAfterMs: () => 20 };
    const socket = new Socket(`ws://${this.link.address}/socket`, options);
    socket.connect();
    const stop = watchAnswers(socket, chat.topic, (state) => {
      this.state = state;
      this.text = chat.stored.get(state?.answer ?? "")?.text ?? "";
      if (state && !state.end) this.#read("GET", chat.api.findAnswer(chat.topic));
    });
    this.unload = () => {
      stop();
      this.#reading.abort();
      socket.disconnect();
    };
    return socket;
  }

  /** @param {string} method @param {Promise<Ticket | null>} finding */
  async #read(method, finding) {
    this.#reading.abort();
    this.#reading = new AbortController();
    const { signal } = this.#reading;
    const fetch = async () => {
      const ticket = await finding;
      return ticket ? Response.json(ticket, { status: 202 }) : new Response(null, { status: 204 });
    };
    let text = "";
    let isWhole = false;
    try {
      const { body } = await resumableFetch(this.socket, { fetch })("/chat", { method, signal });
      if (!body) return;
      const { state } = this;
      for await (const bytes of body) {
        text += Buffer.from(bytes);
        // As in a page, the stored chat that a later report loads replaces the text of the stream.
        if (this.state === state && !signal.aborted) this.text = text;
      }
      isWhole = true;
    } catch (error) {
      if (error !== signal.reason) this.errors.push(/** @type {any} */ (error).code);
    }
    const isOf = (/** @type {Worker} */ worker) => (isWhole ? worker.text === text : worker.text.startsWith(text));
    if (text && !this.#chat.workers.some(isOf)) this.#chat.faults.push(text);
  }
}
