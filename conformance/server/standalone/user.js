// A client that never reconnects or rejoins by itself, and that keeps all messages, so that a test sees what is absent.

import { EventEmitter, once } from "node:events";
import { text } from "node:stream/consumers";
import { WebSocket } from "ws";

export class User {
  /** The messages that are no replies. @type {{ topic: string, event: string, payload: any }[]} */
  heard = [];
  #events = new EventEmitter().setMaxListeners(0);
  #refs = 0;

  /** @param {WebSocket} socket */
  constructor(socket) {
    this.socket = socket;
    /** The close code. @type {Promise<number>} */
    this.closed = new Promise((resolve) => socket.on("close", resolve));
    socket.on("message", (data) => {
      const [, ref, topic, event, payload] = JSON.parse(`${data}`);
      if (event === "phx_reply") this.#events.emit(ref, payload);
      else this.#events.emit("heard", this.heard.push({ topic, event, payload }));
    });
  }

  /**
   * Connects, or throws the status and the body of the refusal.
   * @param {{ address: string }} server
   * @param {string} [token]
   * @param {import("ws").ClientOptions} [options]
   * @returns {Promise<User>}
   */
  static connect({ address }, token, options) {
    const socket = new WebSocket(`ws://${address}/socket/websocket?vsn=2.0.0${token ? `&token=${token}` : ""}`, options);
    return new Promise((resolve, reject) => {
      socket.on("open", () => resolve(new User(socket))).on("error", reject);
      socket.on("unexpected-response", async (/** @type {unknown} */ _, /** @type {any} */ response) => {
        reject(new Error(`${response.statusCode} ${await text(response)}`));
      });
    });
  }

  /**
   * Returns the reply, with the fields of its response beside `status`.
   * @param {string} topic
   * @param {string} event
   * @param {unknown} payload
   */
  async push(topic, event, payload = {}) {
    const ref = `${++this.#refs}`;
    this.socket.send(JSON.stringify([null, ref, topic, event, payload]));
    const [{ status, response }] = await once(this.#events, ref);
    return { status, ...response };
  }

  /** @param {string} topic */
  join(topic, payload = {}) {
    return this.push(topic, "phx_join", payload);
  }

  /** Renews the socket. @param {string} token */
  renew(token) {
    return this.push("phoenix", "reauth", { auth_query: `token=${token}` });
  }

  /** The payloads of `event` so far. @param {string} topic @param {string} event */
  all(topic, event) {
    return this.heard.filter((it) => it.topic === topic && it.event === event).map(({ payload }) => payload);
  }

  /**
   * Returns the first payload of `event` that `fits`, which may already have come.
   * @param {string} topic
   * @param {string} event
   * @param {(payload: any) => unknown} fits
   */
  async first(topic, event, fits = () => true) {
    while (!this.all(topic, event).some(fits)) await once(this.#events, "heard");
    return this.all(topic, event).find(fits);
  }
}
