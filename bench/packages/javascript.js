// Times the calls of one JavaScript library for `run.js`. The arguments are the library's name and the server's URL.

import { Agent, request } from "node:http";
import { createInterface } from "node:readline";
import { createSigner } from "fast-jwt";
import Pusher from "pusher";

import { Api, signToken } from "../../js/backend-node.js";

/** @typedef {Record<string, (...args: any[]) => unknown>} Calls */

const [library = "", url = ""] = process.argv.slice(2);
const SECRET = "the-secret-of-the-benchmark-has-32-bytes";

/** @returns {Calls} */
function wingbeat() {
  const api = new Api(url, SECRET, { timeoutMs: 60_000 });
  return {
    broadcast: (topic, event, payload) => api.broadcast(topic, event, payload),
    broadcastToMany: (topics, event, payload) => api.broadcast(topics, event, payload),
    batch: (messages) => api.batch(messages),
    sign: (user, options) => signToken(SECRET, user, options),
    disconnect: (user) => api.disconnect(user),
    kick: (user, topic) => api.kick(user, topic),
    revoke: (users) => api.revoke(users),
    revokeTopics: (users, topics) => api.revokeTopics(users, topics),
    presence: (topic) => api.presence(topic),
    online: () => api.online(),
    topicInfo: (topic) => api.topicInfo(topic),
    userInfo: (user) => api.userInfo(user),
    stream: (topic, chunks) => api.stream(topic, chunks),
  };
}

/** @returns {Calls} */
function pusher() {
  const { hostname: host, port } = new URL(url);
  const agent = new Agent({ keepAlive: true });
  const client = new Pusher({ appId: "1", key: "key", secret: SECRET, host, port, agent });
  // The library leaves the body to its caller, and frees the connection only when the body has been read.
  const read = async (/** @type {Promise<{ json(): unknown }>} */ response) => (await response).json();
  /** @param {{ topic: string, event: string, payload: object }} message */
  const toEvent = ({ topic, event, payload }) => ({ channel: topic, name: event, data: payload });
  return {
    broadcast: (topic, event, payload) => read(client.trigger(topic, event, payload)),
    broadcastToMany: (topics, event, payload) => read(client.trigger(topics, event, payload)),
    // The library replaces each event's data with its JSON, so every call needs new objects.
    batch: (messages) => read(client.triggerBatch(messages.map(toEvent))),
    disconnect: (user) => read(client.terminateUserConnections(user)),
    topicInfo: (topic) => read(client.get({ path: `/channels/${topic}` })),
  };
}

/** The least that a client can do: it has no checks, timeout, retries or idempotency key. @returns {Calls} */
function nodeHttp() {
  const { hostname: host, port } = new URL(url);
  const agent = new Agent({ keepAlive: true });
  const headers = { authorization: `Bearer ${SECRET}`, "content-type": "application/json" };
  const options = { agent, host, port, path: "/api/broadcast", method: "POST", headers };
  /** @param {object} body */
  const post = (body) =>
    new Promise((resolve, reject) => {
      const outgoing = request(options, (response) => {
        let text = "";
        response.on("data", (chunk) => {
          text += chunk.toString();
        });
        response.on("end", () => resolve(JSON.parse(text)));
      });
      outgoing.on("error", reject).end(JSON.stringify(body));
    });
  return { broadcast: (topic, event, payload) => post({ topic, event, payload }) };
}

/** @returns {Calls} */
function fastJwt() {
  const sign = createSigner({ key: SECRET, expiresIn: 600_000 });
  return { sign: (sub, { topics, info }) => sign({ sub, topics, info }) };
}

/** @type {Record<string, () => Calls>} */
const LIBRARIES = { "Node.js": wingbeat, pusher, "node:http": nodeHttp, "fast-jwt": fastJwt };
const calls = LIBRARIES[library]?.() ?? {};

/** @param {import("./run.js").Turn} turn @returns {Promise<number | null>} */
async function measure({ call, args, concurrency, milliseconds, minCalls }) {
  const makeCall = calls[call];
  if (!makeCall) return null;
  const end = performance.now() + milliseconds;
  let count = 0;
  const keepCalling = async () => {
    do {
      await makeCall(...args);
      count += 1;
    } while (count < minCalls || performance.now() < end);
  };
  const before = process.cpuUsage();
  await Promise.all(Array.from({ length: concurrency }, keepCalling));
  const { user, system } = process.cpuUsage(before);
  return (user + system) / count;
}

for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(await measure(JSON.parse(line))));
}
