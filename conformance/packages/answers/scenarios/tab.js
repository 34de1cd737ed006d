// A tab that runs `useLiveChat` in jsdom, with connections that a test can break.

import { JSDOM } from "jsdom";

import { signToken } from "../../../../js/backend-node.js";
import { FaultyProxy } from "../../../kit/proxy.js";
import { eventually } from "../../../kit/wait.js";
import { bundle } from "./sdks.js";
import { SECRET } from "./site.js";

/** @import { Program } from "../../../kit/program.js" */
/** @import { Site } from "./site.js" */

/**
 * @typedef {object} TabOptions
 * @property {Program} [backend] by default the site's first one, whose node differs from the socket's
 * @property {"connected" | "blocked" | "none"} [socket] without one, an idle tab never learns of a change
 * @property {string} [user]
 * @property {(ai: any) => object} [hook] returns more options for `useLiveChat`, given the SDK's exports
 */

const { window } = new JSDOM("", { url: "http://127.0.0.1/" });
Object.assign(globalThis, { window, document: window.document });

/** @param {any} message @returns {string} */
export const textOf = (message) => message?.parts.map((/** @type {any} */ part) => part.text ?? "").join("") ?? "";

/** @param {any[]} messages @returns {any[]} */
export const toolsOf = (messages) => messages.flatMap(({ parts }) => parts).filter(({ toolCallId }) => toolCallId);

export class Tab {
  /** @type {any} what the hook has returned in the latest render */
  chat;
  /** @type {any[][]} the messages of each render */
  renders = [];
  /** @type {string[]} the texts that `onError` has received */
  errors = [];
  /** @type {boolean[]} `isAbort` of each call of `onFinish` */
  finishes = [];
  /** @type {string[]} the method and status of each request, such as "POST 409" */
  requests = [];
  /** @type {Record<string, (send: () => Promise<Response>) => Promise<Response>>} by method; may delay or fail a request */
  intercept = {};
  isClosed = false;
  element = window.document.body.appendChild(window.document.createElement("div"));
  #root;
  #options;

  /** @param {any} page @param {Program} backend @param {FaultyProxy} posts @param {FaultyProxy} sockets @param {any} options */
  constructor(page, backend, posts, sockets, options) {
    /** Gets the next requests. */
    this.backend = backend;
    /** Carries the POSTs. */
    this.posts = posts;
    /** Carries the socket. */
    this.sockets = sockets;
    posts.target = () => this.backend.port;
    this.#root = page.mount(this.element);
    this.#options = options;
  }

  /** Opens a tab, which shows nothing yet. @param {Site} site @param {TabOptions} options */
  static async open(site, { backend = site.backends[0], socket: link = "connected", user = "ann", hook }) {
    const page = await import(await bundle("page.jsx", site.stack.sdk));
    const posts = await FaultyProxy.start(0);
    const sockets = await FaultyProxy.start(site.wingbeat.addresses[backend === site.backends[1] ? 0 : 1] ?? 0);
    if (link === "blocked") sockets.refuse();
    const authToken = await signToken(SECRET, user);
    const socket = link === "none" ? null : new page.Socket(`ws://${sockets.address}/socket`, { authToken });
    socket?.connect();
    return new Tab(page, /** @type {Program} */ (backend), posts, sockets, { socket, ...hook?.(page.ai) });
  }

  /** The text of the last message, if that is the assistant's. */
  get text() {
    return answerOf(this.chat.messages);
  }

  /** The distinct texts that the last message has had, in order. */
  get texts() {
    return this.renders.map(answerOf).filter((text, at, all) => text !== all[at - 1]);
  }

  /** Renders a chat. @param {string} id @param {object} [more] options for `useLiveChat` */
  show(id, more) {
    let isRendered = false;
    this.#root.render({
      topic: `answer:ann:${id}`,
      api: `/${id}`,
      fetch: (/** @type {string} */ path, /** @type {RequestInit} */ init) => this.#fetch(path, init),
      onError: (/** @type {Error} */ error) => this.errors.push(error.message),
      onFinish: (/** @type {{ isAbort: boolean }} */ { isAbort }) => this.finishes.push(isAbort),
      onRender: (/** @type {any} */ chat) => {
        isRendered = true;
        this.chat = chat;
        this.renders.push(structuredClone(chat.messages));
      },
      ...this.#options,
      ...more,
    });
    return this.until("it has loaded the chat", (chat) => isRendered && !chat.isLoading);
  }

  /** @param {string} [text] @param {object} [more] */
  ask(text = "Why?", more = {}) {
    this.chat.sendMessage({ text, ...more });
  }

  /** Decides the first open approval. @param {boolean} approved */
  decide(approved) {
    const { approval } = toolsOf(this.chat.messages).find(({ state }) => state === "approval-requested");
    return this.chat.addToolApprovalResponse({ id: approval.id, approved });
  }

  /** @param {string} expected @param {(chat: any) => unknown} holds */
  until(expected, holds) {
    return eventually(`in the tab, ${expected}`, () => holds(this.chat));
  }

  /** Waits until a running answer has this text. @param {string} text */
  untilShows(text) {
    return this.until(`a running answer is "${text}"`, ({ isAnswering }) => isAnswering && this.text === text);
  }

  /** Returns the errors, which then no longer fail the test. */
  takeErrors() {
    return this.errors.splice(0);
  }

  close() {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#root.unmount();
    this.element.remove();
    this.#options.socket?.disconnect();
    this.posts.close();
    this.sockets.close();
  }

  /** @param {string} path @param {RequestInit} init */
  #fetch(path, init) {
    const { method = "GET" } = init;
    const send = async () => {
      // A connection that the test has broken must not carry the next request.
      const headers = { ...init.headers, connection: "close" };
      const response = await fetch(`http://${(method === "POST" ? this.posts : this.backend).address}${path}`, { ...init, headers });
      this.requests.push(`${method} ${response.status}`);
      return response;
    };
    return this.intercept[method]?.(send) ?? send();
  }
}

/** @param {any[]} messages */
function answerOf(messages) {
  return messages.at(-1)?.role === "assistant" ? textOf(messages.at(-1)) : "";
}
