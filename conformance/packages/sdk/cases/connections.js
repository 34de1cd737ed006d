// A call survives a connection that stays open, but carries nothing.

import assert from "node:assert/strict";

import { FaultyProxy } from "../../../kit/proxy.js";
import { forward } from "../gateway.js";

/** @typedef {import("../scene.js").Cases} Cases */

/** An attempt gets half of this time, which leaves the retry enough even on a busy machine. */
const TIMEOUT_MS = 10_000;

/**
 * Returns an `Api` with a number of idle connections that a firewall has forgotten.
 * @param {import("../scene.js").Scene} scene
 * @param {number} length
 */
async function withDeadConnections({ t, driver, gateway, topic }, length) {
  const proxy = await FaultyProxy.start(gateway.url, t);
  const api = await driver.open(proxy.reroute(gateway.url), { timeoutMs: TIMEOUT_MS });
  const total = gateway.requests.length + length;
  gateway.otherwise = (exchange) => gateway.untilRequests(total).then(() => forward(exchange));
  await Promise.all(Array.from({ length }, () => api.call("broadcast", topic, "first")));
  proxy.forget();
  return api;
}

/** @type {Cases} */
export const CONNECTIONS = {
  async "each kind of call survives a dead connection"(scene) {
    const { user, topic } = scene;
    const client = await scene.member([topic]);
    const sending = await withDeadConnections(scene, 1);
    const reading = await withDeadConnections(scene, 1);
    const removing = await withDeadConnections(scene, 1);
    const stream = (await withDeadConnections(scene, 1)).stream(topic);
    await Promise.all([
      sending.call("broadcast", topic, "news"),
      reading.call("presence", topic),
      removing.call("kick", user, `${topic}:other`),
      stream.end(),
      stream.result,
    ]);
    assert.deepEqual(await scene.received(client), [{}]);
    assert.equal(client.all(topic, "piece").at(-1).end, "ok");
  },

  async "a response that never comes doubles nothing"({ driver, gateway, member, topic, received }) {
    const client = await member([topic]);
    const api = await driver.open(gateway.url, { timeoutMs: TIMEOUT_MS });
    gateway.script = [({ ask }) => ask()];
    await api.call("broadcast", topic, "news");
    assert.deepEqual(await received(client), [{}]);
  },
};

/** `fetch` neither lets its caller choose a connection, nor says how far a request came. @type {Cases} */
export const OWN_CONNECTIONS = {
  async "the retry uses a new connection, because the other idle ones are dead, too"(scene) {
    const client = await scene.member([scene.topic]);
    const api = await withDeadConnections(scene, 4);
    await api.call("broadcast", scene.topic, "news");
    assert.deepEqual(await scene.received(client), [{}]);
  },

  async "a call whose TLS handshake hangs was never sent"({ t, driver, server, topic }) {
    const proxy = await FaultyProxy.start(server.port, t);
    proxy.silence();
    const api = await driver.open(`https://${proxy.address}`, { timeoutMs: 500 });
    await assert.rejects(api.call("broadcast", topic, "news"), { maybeDone: false, message: /was never sent/ });
  },
};
