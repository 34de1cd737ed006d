// How many requests are in flight, and what happens to the calls that wait for their turn.

import assert from "node:assert/strict";

import { forward, hang, refuse } from "../gateway.js";

/** @typedef {import("../scene.js").Cases} Cases */
/** @typedef {import("../scene.js").Scene} Scene */

const MAX_REQUESTS = 32;
const MAX_REVOCATIONS = 128;

/** Starts concurrent broadcasts with numbers. @param {Pick<Scene, "api" | "topic">} scene @param {number} length */
export function broadcasts({ api, topic }, length) {
  return Array.from({ length }, (_, n) => api.call("broadcast", topic, "news", { n }));
}

/** Holds the requests of one route until `release`. @param {Scene["gateway"]} gateway @param {string} route */
function hold(gateway, route) {
  /** @type {import("../gateway.js").Exchange[]} */
  const held = [];
  gateway.otherwise = (exchange) => (exchange.url === `/api/${route}` ? void held.push(exchange) : forward(exchange));
  function release() {
    gateway.otherwise = forward;
    return Promise.all(held.splice(0).map(forward));
  }
  return { held, release };
}

/** @type {Cases} */
export const CONCURRENCY = {
  async "a burst survives the server's rate limit"(scene) {
    const client = await scene.member([scene.topic]);
    scene.gateway.script = Array(40).fill(refuse(429, "rate_limited", { "retry-after": "1" }));
    await Promise.all(broadcasts(scene, 50));
    assert.equal((await scene.received(client)).length, 50);
  },

  async "128 revocations are in flight, and hold up no broadcast"({ api, gateway, user, topic }) {
    const { held, release } = hold(gateway, "revoke");
    const revocations = Array.from({ length: 140 }, (_, n) => api.call("revoke", `${user}-${n}`));
    await gateway.untilRequests(MAX_REVOCATIONS);
    await api.call("broadcast", topic, "news");
    assert.equal(held.length, MAX_REVOCATIONS);
    await Promise.all([release(), ...revocations]);
  },

  // How many calls expire in the queue depends on how fast they start, so each package tests that with its own clock.
  async "when the server hangs, each call of a burst says whether it was sent"({ driver, gateway, topic }) {
    const api = await driver.open(gateway.url, { timeoutMs: 2000 });
    gateway.otherwise = hang;
    const errors = await Promise.all(broadcasts({ api, topic }, 300).map((call) => call.catch((error) => error)));
    const sent = new Set(gateway.requests.map(({ json }) => json?.payload?.n));
    for (const [n, { code, maybeDone, message }] of errors.entries()) {
      assert.equal(code, "timeout");
      assert.equal(message.includes("was never sent"), !maybeDone, message);
      if (sent.has(n)) assert.ok(maybeDone, `call ${n} was sent`);
    }
  },
};

/** Calls from threads arrive in any order, so these cases need an asynchronous `Api`. @type {Cases} */
export const ORDER = {
  async "32 requests are in flight, and further calls wait in order"(scene) {
    const { api, gateway, user } = scene;
    const { held, release } = hold(gateway, "broadcast");
    const calls = broadcasts(scene, 50);
    await gateway.untilRequests(MAX_REQUESTS);
    await api.call("revoke", user);
    assert.equal(held.length, MAX_REQUESTS);

    for (let n = MAX_REQUESTS; n < MAX_REQUESTS + 5; n++) {
      const count = gateway.requests.length;
      await forward(held.shift() ?? assert.fail());
      await gateway.untilRequests(count + 1);
      assert.deepEqual(held.at(-1)?.json.payload, { n });
    }
    await Promise.all([release(), ...calls]);
  },
};
