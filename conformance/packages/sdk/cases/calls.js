// What each call does to real clients.

import assert from "node:assert/strict";

import { eventually } from "../../../kit/wait.js";
import { serve, sign, startBackend } from "../../../server/standalone/server.js";
import { special } from "../driver.js";
import { forward, Gateway, page, refuse } from "../gateway.js";

/** @typedef {import("../gateway.js").Answer} Answer */

/** In the server's order, and with all that a query or an object could mangle. */
const ODD_KEYS = ["1 + 1 = 2 & #3 %41", "__proto__", "a[b]", "constructor", "zoë/🐦?"];

/** Makes the server return pages of two entries. @type {Answer} */
function smallPages(exchange) {
  const url = new URL(exchange.url, "http://localhost");
  url.searchParams.set("limit", "2");
  exchange.url = url.pathname + url.search;
  return forward(exchange);
}

/** Lists each of `ODD_KEYS` in a topic. @param {import("../scene.js").Scene} scene @param {string} topic */
async function fillPresence({ api, connect, gateway }, topic) {
  for (const sub of ODD_KEYS) {
    const client = await connect(sign({ sub, info: { name: sub }, topics: { "*": ["presence"] } }));
    await client.join(topic);
  }
  await eventually("all are listed", async () => Object.keys(await api.call("presence", topic)).length === 5);
  gateway.requests.length = 0;
  gateway.otherwise = smallPages;
}

/** @type {import("../scene.js").Cases} */
export const CALLS = {
  async "broadcast delivers a payload unchanged, and an empty one by default"({ api, member, topic, received }) {
    const client = await member([topic]);
    const payload = { text: 'Zoë 🐦 "\\\n\u0000', list: [1, 2.5, null, true], nested: {} };
    await api.call("broadcast", topic, "news", payload);
    await api.call("broadcast", topic, "news");
    assert.deepEqual(await received(client), [payload, {}]);
  },

  async "broadcast takes a list or a set of topics, in one request"({ api, gateway, member, topic, received }) {
    const topics = [topic, `${topic}:2`];
    const client = await member(topics);
    await api.call("broadcast", topics, "news", { n: 1 });
    await api.call("broadcast", special.set(topics), "news", { n: 2 });
    for (const topic of topics) assert.deepEqual(await received(client, topic), [{ n: 1 }, { n: 2 }]);
    assert.equal(gateway.requests.length, 2);
  },

  async "batch keeps the order"({ api, member, topic, received }) {
    const client = await member([topic]);
    const payloads = Array.from({ length: 100 }, (_, n) => ({ n }));
    await api.call("batch", payloads.map((payload) => ({ topic, event: "news", payload })));
    assert.deepEqual(await received(client), payloads);
  },

  async "a body far above the server's limit is too_large"({ driver, server, topic }) {
    const api = await driver.open(server.url);
    const payload = { text: special.repeat("x", 2_000_000) };
    await assert.rejects(api.call("broadcast", topic, "news", payload), { code: "too_large", status: 413 });
  },

  async "an error has the server's code and message"({ api, gateway, topic }) {
    gateway.script = [refuse(400, "invalid")];
    const expected = { kind: "wingbeat", code: "invalid", status: 400, retryAfterMs: null, maybeDone: false };
    await assert.rejects(api.call("broadcast", topic, "news"), { ...expected, message: /the test's reason/ });
  },

  async "the URL can have a path, and end with a slash"({ driver, gateway, topic }) {
    gateway.otherwise = (exchange) => {
      exchange.url = exchange.url.replace(/^\/realtime\//, "/");
      return forward(exchange);
    };
    await (await driver.open(`${gateway.url}/realtime/`)).call("broadcast", topic, "news");
    assert.equal(gateway.requests[0]?.url, "/api/broadcast");
  },

  async "revoke logs out a list of users, with numbers as ids"({ api, connect, member }) {
    const clients = [await member([], "701"), await member([], "702")];
    await api.call("revoke", [701, "702"]);
    for (const client of clients) {
      await client.closed;
      await assert.rejects(connect(client.token), /403/);
    }
  },

  async "a string is one user, not a list of characters"({ api, member, topic, received }) {
    const revoked = await member([], "45");
    const other = await member([topic], "4");
    await api.call("revoke", "45");
    await revoked.closed;
    await received(other);
  },

  async "revokeTopics takes one topic or several, in one request"({ api, gateway, member, user, topic, received }) {
    const topics = [1, 2, 3, 4].map((n) => `${topic}:${n}`);
    const client = await member([topic, ...topics]);
    await api.call("revokeTopics", user, topics[0]);
    await api.call("revokeTopics", user, [topics[1]]);
    await api.call("revokeTopics", [user], topics.slice(2));
    assert.equal(gateway.requests.length, 3);
    for (const topic of topics) {
      await client.first(topic, "phx_close");
      assert.equal((await client.join(topic)).status, "error");
    }
    await received(client);
  },

  async "after disconnect, the token still works"({ api, connect, member, user }) {
    const client = await member([]);
    await api.call("disconnect", user);
    await client.closed;
    await connect(client.token);
  },

  async "after kick, the user can join again"({ api, member, user, topic }) {
    const client = await member([topic]);
    await api.call("kick", user, topic);
    await client.first(topic, "phx_close");
    assert.equal((await client.join(topic)).status, "ok");
  },

  async "topicInfo describes a topic with any name"({ api, member, user }) {
    const topic = `kept:${user} +&#%41ë`;
    await member([topic]);
    await api.call("broadcast", topic, "news");
    const { members, history } = await api.call("topicInfo", topic);
    assert.deepEqual([members, history.messages, history.last_event], [1, 1, "news"]);
  },

  async "userInfo lists the connections of a user, and takes any id"({ api, member, user, topic }) {
    await member([topic]);
    const { connections } = await api.call("userInfo", user);
    assert.deepEqual([connections.length, connections[0].transport, connections[0].topics], [1, "websocket", [topic]]);
    for (const other of [`${user}&x=1`, `${user}#ë`, 0]) assert.deepEqual(await api.call("userInfo", other), { connections: [] });
  },

  async "presence returns all pages, and repeats only the one that failed"(scene) {
    const topic = `${scene.topic} +&#%41ë`;
    assert.deepEqual(await scene.api.call("presence", topic), {});
    await fillPresence(scene, topic);
    scene.gateway.script = [smallPages, page(502)];
    const presences = Object.entries(await scene.api.call("presence", topic));
    assert.deepEqual(presences.map(([key, { metas }]) => [key, metas[0].name]), ODD_KEYS.map((key) => [key, key]));
    assert.equal(scene.gateway.requests.length, 4);
  },

  async "presence fails if a later page does"(scene) {
    await fillPresence(scene, scene.topic);
    scene.gateway.script = [smallPages, page(500)];
    await assert.rejects(scene.api.call("presence", scene.topic), { status: 500 });
  },

  async "online returns a set with all pages"({ t, driver, member }) {
    const node = await serve(t, "--allow inbox:{sub}", (await startBackend(t)).variables);
    const gateway = await Gateway.start(t, node);
    gateway.otherwise = smallPages;
    const api = await driver.open(gateway.url);
    assert.deepEqual(await api.call("online"), special.set([]));
    for (const id of ODD_KEYS) await member([], id, node);
    await eventually("all are online", async () => (await api.call("online")).value.length === ODD_KEYS.length);
    assert.deepEqual(await api.call("online"), special.set(ODD_KEYS));
  },

  async "online says so if the server does not track users"({ api }) {
    await assert.rejects(api.call("online"), { code: "not_found", status: 404, message: /--webhook/ });
  },
};
