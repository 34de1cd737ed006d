// Minimal clients for the three transports. Each has joined its topics when it is returned, and never reconnects.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { Agent, request } from "node:http";
import { createInterface } from "node:readline";
import { json } from "node:stream/consumers";

/**
 * @typedef {object} Login
 * @property {string} token
 * @property {string[]} topics
 * @property {(event: string, payload: any) => void} [onMessage]
 * @property {object} [history] what each join asks of the history; server-sent events ignore it
 * @typedef {(server: { address: string }, login: Login) => Promise<{ close: () => void }>} Transport
 */

/** The messages that join the topics. @param {Login} login */
const joins = ({ topics, history = {} }) => topics.map((topic) => JSON.stringify(["1", "1", topic, "phx_join", { phx_history: history }]));

/** Checks the replies that a client gets, and passes its other messages on. @param {Login} login */
function receiver({ topics, onMessage }) {
  const events = new EventEmitter();
  const joined = once(events, "joined");
  let replies = 0;
  /** @param {string} event @param {any} payload */
  const receive = (event, payload) => {
    if (event !== "phx_reply") return onMessage?.(event, payload);
    assert.equal(payload.status, "ok", JSON.stringify(payload));
    if (++replies === topics.length) events.emit("joined");
  };
  /** @param {string} text a message of the channel protocol */
  const receiveText = (text) => {
    const [, , , event, payload] = JSON.parse(text);
    receive(event, payload);
  };
  return { joined, receive, receiveText };
}

/** @param {{ address: string }} server @param {Login} login */
export async function webSocket({ address }, login) {
  const { joined, receiveText } = receiver(login);
  const socket = new WebSocket(`ws://${address}/socket/websocket?vsn=2.0.0&token=${login.token}`);
  socket.addEventListener("message", ({ data }) => receiveText(data));
  await once(socket, "open");
  for (const join of joins(login)) socket.send(join);
  await joined;
  return socket;
}

/** @type {Transport} */
export async function serverSentEvents({ address }, login) {
  const { joined, receive } = receiver(login);
  const query = login.topics.map((topic) => `&topic=${topic}`).join("");
  const [response] = await once(request(`http://${address}/socket/sse?token=${login.token}${query}`, { agent: false }).end(), "response");
  assert.equal(response.statusCode, 200);
  createInterface({ input: response }).on("line", (line) => {
    if (!line.startsWith("data: ")) return;
    const { event, payload } = JSON.parse(line.slice("data: ".length));
    receive(event, payload);
  });
  await joined;
  return { close: () => response.destroy() };
}

/** Confirms messages with a cursor, as Wingbeat's browser client does, and keeps its connection open. @type {Transport} */
export async function longPolling({ address }, login) {
  const { joined, receiveText } = receiver(login);
  const agent = new Agent({ keepAlive: true });
  /** @param {string} query @param {string} [body] @returns {Promise<any>} */
  const call = async (query, body) => {
    const options = body ? { agent, method: "POST", headers: { "content-type": "application/x-ndjson" } } : { agent };
    const [response] = await once(request(`http://${address}/socket/longpoll?vsn=2.0.0&${query}`, options).end(body), "response");
    return json(response);
  };
  const { token } = await call(`token=${login.token}`);
  assert.deepEqual(await call(`token=${token}`, joins(login).join("\n")), { status: 200 });
  let isClosed = false;
  const keepPolling = async () => {
    for (let cursor = 0; !isClosed; ) {
      const response = await call(`token=${token}&_wingbeat_cursor=${cursor}`);
      assert.ok([200, 204].includes(response.status), `a poll has the status ${response.status}`);
      cursor = response.cursor;
      for (const text of response.messages) receiveText(text);
    }
  };
  keepPolling().catch((error) => assert.ok(isClosed, error));
  await joined;
  return {
    close() {
      isClosed = true;
      agent.destroy();
    },
  };
}
