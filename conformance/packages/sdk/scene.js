// What one case works with: an `Api` of the package under test, the gateway in front of the server, and clients.

import { randomUUID } from "node:crypto";

import { api as callDirectly, sign } from "../../server/standalone/server.js";
import { User } from "../../server/standalone/user.js";
import { Gateway } from "./gateway.js";

/** @typedef {import("../../kit/program.js").Program} Server */
/** @typedef {Awaited<ReturnType<typeof setUp>>} Scene */
/** @typedef {Record<string, (scene: Scene) => Promise<void>>} Cases by their names */

/**
 * Cases share the server, so each has topics and users of its own.
 * @param {import("node:test").TestContext} t
 * @param {import("./driver.js").Driver} driver
 * @param {Server} server
 */
export async function setUp(t, driver, server) {
  const gateway = await Gateway.start(t, server);
  const user = randomUUID();

  /** Connects with a token. @param {string} token */
  async function connect(token, node = server) {
    const client = await User.connect(node, token);
    // On a busy machine, a case can outlast the minute after which the server closes a silent connection.
    const heartbeats = setInterval(() => client.push("phoenix", "heartbeat"), 20_000);
    t.after(() => {
      clearInterval(heartbeats);
      client.socket.terminate();
    });
    return client;
  }

  /** Connects a user, and joins the topics. @param {string[]} topics */
  async function member(topics, sub = `${user}`, node = server) {
    const token = sign({ sub, topics: { "*": ["join"] } });
    const client = await connect(token, node);
    for (const topic of topics) {
      const reply = await client.join(topic);
      if (reply.status !== "ok") throw new Error(`expected to join ${topic}, got ${JSON.stringify(reply)}`);
    }
    return Object.assign(client, { token });
  }

  /** Returns the payloads of all that was sent so far, which a last message marks. @param {User} client */
  async function received(client, topic = `room:${user}`, event = "news") {
    const mark = randomUUID();
    await callDirectly(server, "broadcast", { topic, event: mark });
    await client.first(topic, mark);
    return client.all(topic, event);
  }

  /** Returns a function that lists the pieces sent to a topic from now on. @param {string} topic */
  async function recordPieces(topic) {
    const client = await member([topic]);
    return () => received(client, topic, "piece");
  }

  const api = await driver.open(gateway.url);
  /** All that `api` has sent. @returns {Promise<unknown[]>} */
  const sent = async () => gateway.requests.map(({ url, body }) => `${url} ${body}`);
  const topics = { topic: `room:${user}`, chat: `kept:${user}` };
  return { t, driver, server, gateway, api, sent, user, ...topics, connect, member, received, recordPieces };
}

/** Returns the same cases with the package's fake in place of its `Api`. @param {Cases} cases @returns {Cases} */
export function withFake(cases) {
  const entries = Object.entries(cases).map(([rule, run]) => {
    /** @param {Scene} scene */
    async function runWithFake(scene) {
      const api = await scene.driver.openFake();
      const sent = async () => [...(await api.control("messages")), ...(await api.control("calls"))];
      const recordPieces = async (/** @type {string} */ topic) => async () => {
        /** @type {{ topic: string, payload: any }[]} */
        const messages = await api.control("messages");
        return messages.filter((message) => message.topic === topic).map(({ payload }) => payload);
      };
      await run({ ...scene, api, sent, recordPieces });
    }
    return [`the fake: ${rule}`, runWithFake];
  });
  return Object.fromEntries(entries);
}
