// One user's page: React in StrictMode, and a socket with default options behind a faulty proxy.

import { setTimeout as pause } from "node:timers/promises";

import { FaultyProxy } from "../../kit/proxy.js";
import { LIBRARIES } from "../../packages/package/react.js";
import { Composer, List, People } from "./components.js";
import { View } from "./view.js";

/** @typedef {import("./backend.js").Backend} Backend */
/** @typedef {{type: Function, view: View, isHidden?: boolean, isReopened?: boolean, state?: number}} Slot */

const { Activity, cachedToken, createElement: h, createRoot, LongPoll, Socket, SocketProvider, StrictMode } = LIBRARIES[19];

/** How many lines of its trace a failure prints. */
const TRACE_LINES = Number(process.env.CHURN_TRACE ?? 60);

export class Page {
  /** @type {Map<unknown, Slot>} the mounted components */
  slots = new Map();
  /** @type {Slot[]} the rows of a table, each with a topic of its own */
  rows = [];
  composer = {
    isHidden: false,
    /** @type {string[]} the IDs of the messages that the user has written */
    written: [],
    /** @type {string[]} those that the queue has reported as sent */
    sent: [],
    /** @type {unknown[]} */
    unsent: [],
    /** @type {((message: {id: string}) => void) | undefined} */
    add: undefined,
  };
  /** @type {Set<string>} the topics from which the user was removed. The client doesn't return to these by itself. */
  removals = new Set();
  /** Until this time, the backend fails the page's loads and token requests. */
  backendDownUntil = 0;
  /** The index of the node for the next connection. */
  node = 0;
  counts = { messages: 0, loads: 0, connections: 0 };
  /** @type {string[]} all that the page has sent to the server or its backend, except heartbeats */
  output = [];
  /** @type {string[]} */
  faults = [];
  /** @type {{topic: string, line: string}[]} */
  #trace = [];
  #mounts = 0;
  #root = createRoot(document.createElement("div"));
  #random;
  #usesLongPoll;

  /**
   * @param {import("node:test").TestContext} t
   * @param {Backend} backend
   * @param {string} user
   * @param {(limit: number) => number} random
   * @param {boolean} usesLongPoll
   */
  static async open(t, backend, user, random, usesLongPoll) {
    const proxy = await FaultyProxy.start(() => backend.nodes[page.node]?.address, t);
    /** @type {Page} */
    const page = new Page(backend, user, proxy, random, usesLongPoll);
    page.node = random(backend.nodes.length);
    page.render();
    return page;
  }

  /** @param {Backend} backend @param {string} user @param {FaultyProxy} proxy @param {(limit: number) => number} random @param {boolean} usesLongPoll */
  constructor(backend, user, proxy, random, usesLongPoll) {
    this.backend = backend;
    this.user = user;
    this.proxy = proxy;
    this.#random = random;
    this.#usesLongPoll = usesLongPoll;
  }

  /** Replaces the component in a slot. @param {unknown} key @param {Function} type @param {string} topic */
  mount(key, type, topic) {
    const view = new View(this, `${type.name} ${++this.#mounts}`, topic);
    this.trace(topic, `${view.name} mounts`);
    this.slots.set(key, { type, view });
  }

  /** Only one component of a topic sets the state, as the manual advises. @param {string} topic @param {number | undefined} state */
  setState(topic, state) {
    if (!this.slots.has(topic)) this.mount(topic, People, topic);
    Object.assign(/** @type {Slot} */ (this.slots.get(topic)), { state });
  }

  /** Shows the rows with these numbers. @param {number} first @param {number} length */
  showRows(first, length) {
    const shown = new Map(this.rows.map((row) => [row.view.topic, row]));
    const topics = Array.from({ length }, (_, index) => `row:${first + index}`);
    this.rows = topics.map((topic) => shown.get(topic) ?? { type: List, view: new View(this, `Row ${++this.#mounts}`, topic) });
  }

  write() {
    const { add, isHidden, written } = this.composer;
    if (!add || isHidden) return;
    const id = `${this.user} ${written.length}`;
    written.push(id);
    add({ id });
  }

  /** Opens the topics again that the page has lost in a removal, as a user would who has been added again. */
  reopenLost() {
    for (const [key, { type, view, state, isReopened }] of this.slots) {
      const isLost = view.error?.reason === "closed" || view.error?.right === "join";
      if (!isLost || isReopened || !this.removals.has(view.topic)) continue;
      this.mount(key, type, view.topic);
      Object.assign(/** @type {Slot} */ (this.slots.get(key)), { state, isReopened: true });
      this.render();
    }
  }

  render() {
    const activity = (/** @type {string} */ key, /** @type {boolean | undefined} */ isHidden, /** @type {unknown} */ child) =>
      h(Activity, { key, mode: isHidden ? "hidden" : "visible" }, child);
    const children = [
      ...Array.from(this.slots.values(), ({ type, view, isHidden, state }) => activity(view.name, isHidden, h(type, { view, state }))),
      activity("composer", this.composer.isHidden, h(Composer, { page: this })),
      ...this.rows.map(({ type, view }) => h(type, { key: view.name, view })),
    ];
    this.#root.render(h(StrictMode, null, h(SocketProvider, { user: this.user, createSocket: () => this.#createSocket() }, children)));
  }

  close() {
    this.#root.unmount();
  }

  /** Decides how the backend answers a request of this page. */
  request() {
    this.output.push("a request to the backend");
    return { delayMs: this.#random(4) === 0 ? this.#random(1000) : 5, isFailure: Date.now() < this.backendDownUntil };
  }

  /** @param {string} topic empty if the line concerns all topics @param {string} line */
  trace(topic, line) {
    this.#trace.push({ topic, line: `${new Date().toISOString().slice(14, -1)} ${line}` });
  }

  /** Returns a fault with the latest events of its topic. @param {string} topic @param {string} fault */
  describe(topic, fault) {
    const lines = this.#trace.filter((entry) => entry.topic === topic || entry.topic === "").slice(-TRACE_LINES);
    return [`${this.user}, ${topic}: ${fault}`, ...lines.map(({ line }) => `  ${line}`)].join("\n");
  }

  /** @param {string} topic @param {string} fault */
  fail(topic, fault) {
    if (this.faults.length === 0) this.faults.push(this.describe(topic, fault));
  }

  #createSocket() {
    const requestToken = async () => {
      const { delayMs, isFailure } = this.request();
      const token = this.backend.tokenOf(this.user);
      this.trace("", `requests a token${isFailure ? " in vain" : ""}`);
      await pause(delayMs);
      return isFailure ? new Response(null, { status: 503 }) : Response.json({ token, id: this.user });
    };
    const authToken = cachedToken(requestToken, { user: this.user, onLogout: () => this.fail("", "logs out") });
    const transport = this.#usesLongPoll ? LongPoll : undefined;
    const socket = new Socket(`ws://${this.proxy.address}/socket`, { authToken, transport, logger: this.#log });
    socket.onOpen(() => {
      this.counts.connections += 1;
      this.output.push("a new connection");
      this.trace("", "connects");
    });
    socket.onClose((/** @type {{code: number}} */ { code }) => {
      this.trace("", `is disconnected with ${code}`);
      if (code === 1008) this.fail("", "is disconnected for exceeding a limit");
    });
    return socket;
  }

  #log = (/** @type {string} */ kind, /** @type {string} */ message, /** @type {unknown} */ payload) => {
    if (kind !== "push" && kind !== "receive") return;
    const [topic = "", event] = message.split(" ");
    if (kind === "push" && event !== "heartbeat") this.output.push(message);
    this.trace(topic === "phoenix" ? "" : topic, `${kind} ${message} ${JSON.stringify(payload)?.slice(0, 200)}`);
  };
}
