// One client for each transport, with the same few methods. None of them reconnects or sends heartbeats.

import { once } from "node:events";
import { get } from "node:http";

import { User } from "./user.js";

/**
 * @typedef {object} Visitor
 * @property {(topic: string, event: string, payload?: object) => unknown} [send] missing if the client can only receive
 * @property {() => unknown} stopReading
 * @property {() => unknown} vanish drops the connection without a word
 * @property {() => unknown} [close]
 */
/** @typedef {(server: { address: string }, token: string, topic: string) => Promise<Visitor>} Visit */

/** Each function connects, and joins `topic`. It throws if the connection is refused. @type {Record<string, Visit>} */
export const TRANSPORTS = {
  async websocket(server, token, topic) {
    const user = await User.connect(server, token);
    await user.join(topic);
    return {
      send: (topic, event, payload) => void user.push(topic, event, payload),
      stopReading: () => user.socket.pause(),
      vanish: () => user.socket.terminate(),
      close: () => user.socket.close(1000, "the client's own words"),
    };
  },

  async longpoll({ address }, token, topic) {
    const url = `http://${address}/socket/longpoll?vsn=2.0.0&token=`;
    /** @type {any} */
    const opened = await (await fetch(url + token)).json();
    if (!opened.token) throw new Error(`${opened.status}`);
    const session = url + encodeURIComponent(opened.token);
    let refs = 0;
    let isPolling = true;
    let posts = Promise.resolve();
    /** @type {string[]} */
    const lines = [];
    const post = async () => {
      const body = lines.splice(0, 100).join("\n");
      const headers = { "content-type": "application/x-ndjson" };
      if (body) await fetch(session, { method: "POST", headers, body }).then((response) => response.text(), String);
    };
    /** @type {NonNullable<Visitor["send"]>} */
    const send = (topic, event, payload = {}) => {
      lines.push(JSON.stringify([null, `${++refs}`, topic, event, payload]));
      posts = posts.then(post);
      return posts;
    };
    const poll = async () => {
      // Without the token of the user, a poll after the session's end opens no new session.
      while (isPolling) isPolling = [200, 204].includes(/** @type {any} */ (await (await fetch(session)).json()).status) && isPolling;
    };
    await send(topic, "phx_join");
    poll().catch(String);
    const stop = () => {
      isPolling = false;
    };
    return { send, stopReading: stop, vanish: stop };
  },

  async sse({ address }, token, topic) {
    const request = get(`http://${address}/socket/sse?${new URLSearchParams({ token, topic })}`, { agent: false });
    const [response] = await once(request, "response");
    request.on("error", String);
    response.on("error", String).resume();
    return { stopReading: () => response.pause(), vanish: () => request.destroy() };
  },
};
