// An HTTP proxy in front of the real server. It keeps each request, and a test can answer in the server's place.

import { EventEmitter, once } from "node:events";
import { createServer, request as send } from "node:http";
import { buffer } from "node:stream/consumers";
import { setTimeout as pause } from "node:timers/promises";

/**
 * @typedef {object} Exchange
 * @property {string} url
 * @property {import("node:http").IncomingHttpHeaders} headers
 * @property {string} body
 * @property {any} json
 * @property {number} at when it came, by `performance.now()`
 * @property {import("node:http").ServerResponse} response
 * @property {() => Promise<{ status: number, headers: object, body: Buffer }>} ask sends the request to the server
 */
/** @typedef {(exchange: Exchange) => void} Answer */

/** Passes the request on, and the response back. @type {Answer} */
export async function forward({ ask, response }) {
  const { status, headers, body } = await ask();
  response.writeHead(status, { ...headers }).end(body);
}

/** Never answers. @type {Answer} */
export const hang = () => {};

/** Passes the request on after a pause. @param {number} milliseconds @returns {Answer} */
export function slowly(milliseconds) {
  return (exchange) => pause(milliseconds).then(() => forward(exchange));
}

/** Answers with a proxy's error page. Like some real ones, it quotes the request. @param {number} status */
export function page(status, moreHeaders = {}) {
  return (/** @type {Exchange} */ { response, headers }) => {
    response.writeHead(status, { "content-type": "text/html", ...moreHeaders });
    response.end(`<html><h1>${status}</h1><pre>${JSON.stringify(headers)}</pre></html>`);
  };
}

/** Answers with an error in the API's format. @param {number} status @param {string} error */
export function refuse(status, error, moreHeaders = {}, details = {}) {
  return (/** @type {Exchange} */ { response }) => {
    response.writeHead(status, { "content-type": "application/json", ...moreHeaders });
    response.end(JSON.stringify({ error, field: null, message: "the test's reason", ...details }));
  };
}

/** Lets the server carry out the request, and then gives another answer. @param {Answer} answer @returns {Answer} */
export function afterDelivery(answer) {
  return async (exchange) => {
    await exchange.ask();
    answer(exchange);
  };
}

export class Gateway {
  url = "";
  /** @type {Exchange[]} */
  requests = [];
  /** The answers to the next requests. @type {Answer[]} */
  script = [];
  /** The answer when the script is empty. @type {Answer} */
  otherwise = forward;
  /** The reads of answers' states, which stay out of `requests` and `script`. @type {Exchange[]} */
  polls = [];
  /** @type {Answer} */
  onPoll = forward;
  #events = new EventEmitter().setMaxListeners(0);

  /** @param {import("node:test").TestContext} t @param {{ url: string }} server */
  static async start(t, server) {
    const gateway = new Gateway();
    const listener = createServer((request, response) => {
      gateway.#handle(server.url, request, response).catch(() => response.destroy());
    });
    // A test decides when a connection closes.
    listener.keepAliveTimeout = 0;
    await once(listener.listen(0, "127.0.0.1"), "listening");
    t.after(() => listener.close().closeAllConnections());
    gateway.url = `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (listener.address()).port}`;
    return gateway;
  }

  /** Waits until this many requests have come. @param {number} count */
  async untilRequests(count) {
    while (this.requests.length < count) await once(this.#events, "request");
  }

  /** Waits until a worker has handled the response to a poll that starts after this call. */
  async untilPolled() {
    const count = this.polls.length + 2;
    while (this.polls.length < count) await once(this.#events, "request");
  }

  /**
   * @param {string} target
   * @param {import("node:http").IncomingMessage} request
   * @param {import("node:http").ServerResponse} response
   */
  async #handle(target, request, response) {
    const { method, headers, url = "" } = request;
    const body = `${await buffer(request)}`;
    const json = body ? JSON.parse(body) : undefined;
    /** @type {Exchange} */
    const exchange = {
      url,
      headers,
      body,
      json,
      at: performance.now(),
      response,
      async ask() {
        const [answer] = await once(send(target + exchange.url, { method, headers }).end(body), "response");
        return { status: answer.statusCode, headers: answer.headers, body: await buffer(answer) };
      },
    };
    const isPoll = url.endsWith("/api/answers");
    (isPoll ? this.polls : this.requests).push(exchange);
    this.#events.emit("request");
    await (isPoll ? this.onPoll : (this.script.shift() ?? this.otherwise))(exchange);
  }
}
