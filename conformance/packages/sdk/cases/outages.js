// After a call has timed out, each later call waits at most a tenth of the timeout, until Wingbeat responds again.

import assert from "node:assert/strict";

import { eventually } from "../../../kit/wait.js";
import { forward, hang, page, slowly } from "../gateway.js";

const TIMEOUT_MS = 4000;

/** Well above a tenth of the timeout, and well below all of it. */
const SLOW_MS = 1500;

/**
 * Returns an `Api` whose last call has used up its timeout.
 * @param {import("../scene.js").Scene} scene
 * @param {import("../gateway.js").Answer} fault
 */
async function beginOutage({ driver, gateway, topic }, fault) {
  const api = await driver.open(gateway.url, { timeoutMs: TIMEOUT_MS });
  gateway.otherwise = fault;
  await assert.rejects(api.call("broadcast", topic, "first"), { kind: "wingbeat" });
  return api;
}

/** @type {import("../scene.js").Cases} */
export const OUTAGES = {};

for (const [name, fault] of Object.entries({ "a hang": hang, "a proxy's errors": page(502) })) {
  OUTAGES[`after ${name}, calls give up early until the server responds, even slowly`] = async (scene) => {
    const { gateway, topic } = scene;
    const api = await beginOutage(scene, fault);
    gateway.otherwise = (exchange) => (exchange.json?.event === "second" ? slowly(SLOW_MS) : fault)(exchange);
    await assert.rejects(api.call("broadcast", topic, "second"), { code: "timeout" });

    gateway.otherwise = slowly(SLOW_MS);
    await eventually("a call waits for the slow server", () => api.call("broadcast", topic, "third").then(() => true));
  };
}

OUTAGES["during an outage, a removal gets the full timeout"] = async (scene) => {
  const { gateway, user, topic } = scene;
  const api = await beginOutage(scene, hang);
  gateway.otherwise = (exchange) => (exchange.json?.id === user ? slowly(SLOW_MS) : hang)(exchange);
  await Promise.all([api.call("kick", user, topic), api.call("disconnect", user)]);
};

OUTAGES["a success ends the outage"] = async (scene) => {
  const { gateway, topic } = scene;
  const api = await beginOutage(scene, hang);
  gateway.otherwise = forward;
  await eventually("a call succeeds", () => api.call("broadcast", topic, "second").then(() => true));
  gateway.otherwise = slowly(SLOW_MS);
  await api.call("broadcast", topic, "third");
};
