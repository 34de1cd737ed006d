// The operations that the benchmark measures. Each checks what its clients receive.

import assert from "node:assert/strict";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

import { PATIENCE } from "../../conformance/kit/wait.js";
import { api, inFlight, now, sign } from "../../conformance/server/standalone/server.js";
import { longPolling, serverSentEvents, webSocket } from "./transports.js";

/**
 * @typedef {import("../../conformance/kit/program.js").Program} Server
 * @typedef {{ name: string, connect: import("./transports.js").Transport, hasStateFile?: boolean }} Variant
 * @typedef {{ close: () => void }} Client
 *
 * @typedef {object} Load
 * @property {() => Promise<number>} run takes one turn, and returns its number of operations
 * @property {() => Promise<void>} [reset] runs before each turn, and is not measured
 * @property {Client[]} clients
 *
 * @typedef {object} Row
 * @property {string} name
 * @property {string} unit what the sizes count
 * @property {[number, number]} sizes
 * @property {Variant[]} variants the others are compared with the first
 * @property {(server: Server, size: number, variant: Variant) => Promise<Load>} prepare
 */

const WEBSOCKET = { name: "WebSocket", connect: webSocket };
const TRANSPORTS = [WEBSOCKET, { name: "server-sent events", connect: serverSentEvents }, { name: "long polling", connect: longPolling }];
const STORES = [
  { name: "in memory", connect: webSocket },
  { name: "with a state file", connect: webSocket, hasStateFile: true },
];

/** The clients that take part in one turn. */
const CLIENTS = 200;
/** The clients that connect at the same time. */
const CONNECTING = 50;
/** The broadcasts or the changes of a presence state in one turn. */
const MESSAGES = 5;
const REVOCATIONS = 50;
/** The time between two calls that revoke. It is long enough that most calls get their own write to the state file. */
const REVOCATION_PAUSE_MS = 10;
const IDS_PER_CALL = 1_000;

/** Counts the messages that clients receive. */
class Arrivals {
  #missing = 0;
  #resolve = () => {};

  /** Resolves after `count` more messages. @param {number} count @returns {Promise<void>} */
  expect(count) {
    this.#missing = count;
    return new Promise((resolve, reject) => {
      this.#resolve = resolve;
      setTimeout(() => reject(new Error(`expected ${count} messages, but ${this.#missing} are missing`)), PATIENCE).unref();
    });
  }

  add() {
    assert.ok(this.#missing > 0, "a client has received one message too many");
    if (--this.#missing === 0) this.#resolve();
  }
}

/** @template T @param {number} count @param {(index: number) => Promise<T>} connect */
async function connectAll(count, connect) {
  /** @type {T[]} */
  const clients = [];
  await inFlight(CONNECTING, count, async (index) => {
    clients[index] = await connect(index);
  });
  return clients;
}

/** Closes the clients, and empties the list. @param {Client[]} clients */
export async function closeAll(clients) {
  for (const client of clients.splice(0)) client.close();
}

/** A payload of about `bytes`. It has many quotes, which long polling has to escape. @param {number} bytes */
const orders = (bytes) => Array.from({ length: bytes / 50 }, (_, id) => ({ id: 1_000 + id, name: "A blue teapot", state: "paid" }));

/** @type {Row["prepare"]} */
async function deliveries(server, bytes, { connect }) {
  const message = { topic: "inbox:all", event: "note", payload: { serial: 0, orders: orders(bytes) } };
  const arrivals = new Arrivals();
  /** @param {string} event @param {any} payload */
  const onMessage = (event, payload) => {
    if (event !== message.event) return;
    assert.equal(payload.serial, message.payload.serial);
    assert.deepEqual(payload.orders.at(-1), message.payload.orders.at(-1));
    arrivals.add();
  };
  const clients = await connectAll(CLIENTS, (sub) => connect(server, { token: sign({ sub }), topics: [message.topic], onMessage }));
  const run = async () => {
    for (let sent = 0; sent < MESSAGES; sent++) {
      message.payload.serial++;
      await Promise.all([arrivals.expect(CLIENTS), api(server, "broadcast", message)]);
    }
    return MESSAGES * CLIENTS;
  };
  return { clients, run };
}

/** @type {Row["prepare"]} */
async function connects(server, topicCount, { connect }) {
  /** @type {Client[]} */
  const clients = [];
  let users = 0;
  const connectNext = () => {
    const sub = users++;
    return connect(server, { token: sign({ sub }), topics: Array.from({ length: topicCount }, (_, index) => `inbox:${sub}:${index}`) });
  };
  return { clients, reset: () => closeAll(clients), run: async () => clients.push(...(await connectAll(CLIENTS, connectNext))) };
}

/** @type {Row["prepare"]} */
async function presenceStates(server, members) {
  const arrivals = new Arrivals();
  let serial = 0;
  /** @param {string} event @param {any} payload */
  const onMessage = (event, payload) => {
    // During the warm-up, a member may still be waiting for its first list, which then has the change. A diff may
    // also have both the join and the change.
    const users = event === "presence_diff" ? payload.joins : payload;
    if (users[serial % members]?.metas.at(-1).phx_state?.serial === serial) arrivals.add();
  };
  const clients = await connectAll(members, (sub) => webSocket(server, { token: sign({ sub }), topics: ["team:all"], onMessage }));
  const run = async () => {
    for (let sent = 0; sent < MESSAGES; sent++) {
      serial++;
      clients[serial % members]?.send(JSON.stringify(["1", "2", "team:all", "phx_presence", { state: { serial } }]));
      await arrivals.expect(members);
    }
    return MESSAGES * members;
  };
  return { clients, run };
}

/** @type {Row["prepare"]} */
async function catchUps(server, missed, { connect }) {
  /** @type {Client[]} */
  const clients = [];
  const arrivals = new Arrivals();
  let turn = 0;
  // Each turn has new topics, because clients share the frames of a message that is replayed often.
  const topicOf = (/** @type {number} */ sub) => `inbox:${turn}:${sub}`;
  const reset = async () => {
    await closeAll(clients);
    turn++;
    for (let serial = 0; serial < missed; serial++) {
      const payload = { serial, orders: orders(200) };
      const messages = Array.from({ length: CLIENTS }, (_, sub) => ({ topic: topicOf(sub), event: "note", payload }));
      await api(server, "batch", { messages });
    }
  };
  const catchUp = (/** @type {number} */ sub) => {
    let next = 0;
    /** @param {string} event @param {any} payload */
    const onMessage = (event, payload) => {
      if (event !== "note") return;
      assert.equal(payload.serial, next++);
      arrivals.add();
    };
    return connect(server, { token: sign({ sub }), topics: [topicOf(sub)], history: { last: missed }, onMessage });
  };
  const run = async () => {
    const arrived = arrivals.expect(CLIENTS * missed);
    clients.push(...(await connectAll(CLIENTS, catchUp)));
    await arrived;
    return CLIENTS;
  };
  return { clients, reset, run };
}

/** Connects `count` users who do nothing, and revokes twenty times as many others. @param {Server} server @param {number} count */
async function populate(server, count) {
  const calls = Math.ceil((20 * count) / IDS_PER_CALL);
  const ids = (/** @type {number} */ call) => Array.from({ length: IDS_PER_CALL }, (_, index) => `former-${call}-${index}`);
  await inFlight(CONNECTING, calls, (call) => api(server, "revoke", { ids: ids(call) }));
  return connectAll(count, (index) => webSocket(server, { token: sign({ sub: `other-${index}` }), topics: [`inbox:other-${index}`] }));
}

/** @param {{ session?: string }} scope @returns {Row["prepare"]} */
const revocations = (scope) => async (server, others) => {
  /** @type {WebSocket[]} */
  let sockets = [];
  let turn = 0;
  const userOf = (/** @type {number} */ index) => `${turn}-${index}`;
  const reset = async () => {
    turn++;
    const tokenOf = (/** @type {number} */ index) => sign({ sub: userOf(index), sid: scope.session, iat: now() - 1 });
    sockets = await connectAll(REVOCATIONS, (index) => webSocket(server, { token: tokenOf(index), topics: [`inbox:${userOf(index)}`] }));
  };
  /** @param {WebSocket} socket @param {number} index */
  const revoke = async (socket, index) => {
    await sleep(index * REVOCATION_PAUSE_MS);
    const [, response] = await Promise.all([once(socket, "close"), api(server, "revoke", { id: userOf(index), ...scope })]);
    assert.deepEqual(response, {});
  };
  return { clients: await populate(server, others), reset, run: async () => (await Promise.all(sockets.map(revoke))).length };
};

/** @type {Row["prepare"]} */
async function idleSecond(server, others) {
  const clients = await populate(server, others);
  return { clients, run: () => sleep(1_000, 1) };
}

/** @type {Row[]} */
export const ROWS = [
  { name: "delivery of a broadcast", unit: "bytes", sizes: [200, 20_000], variants: TRANSPORTS, prepare: deliveries },
  { name: "connect and join", unit: "topics", sizes: [1, 16], variants: TRANSPORTS, prepare: connects },
  { name: "delivery of a presence state", unit: "members", sizes: [20, 1_000], variants: [WEBSOCKET], prepare: presenceStates },
  { name: "connect and catch up", unit: "messages", sizes: [1, 100], variants: [WEBSOCKET], prepare: catchUps },
  { name: "revoke a user", unit: "users", sizes: [50, 2_500], variants: STORES, prepare: revocations({}) },
  { name: "revoke a session", unit: "users", sizes: [50, 2_500], variants: STORES, prepare: revocations({ session: "5f2c9b7e" }) },
  { name: "idle second", unit: "users", sizes: [50, 2_500], variants: STORES, prepare: idleSecond },
];
