// The cases that depend on real time: a call must fit into a short timeout, or a package's timer must expire.

import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";

import { FaultyProxy } from "../../../kit/proxy.js";
import { broadcasts } from "../cases/concurrency.js";
import { slowly } from "../gateway.js";
import { PACKAGES } from "../packages.js";
import { testCases } from "../table.js";

/** @type {import("../scene.js").Cases} */
const CASES = {
  async "a burst that takes longer than the timeout loses nothing"({ driver, gateway, topic }) {
    gateway.otherwise = slowly(1000);
    const api = await driver.open(gateway.url, { timeoutMs: 5000 });
    await Promise.all(broadcasts({ api, topic }, 8 * 32));
  },

  async "a server that needs more than half of the timeout fails no call"(scene) {
    const client = await scene.member([scene.topic]);
    const api = await scene.driver.open(scene.gateway.url, { timeoutMs: 10_000 });
    scene.gateway.otherwise = slowly(6000);
    await api.call("broadcast", scene.topic, "news");
    assert.deepEqual(await scene.received(client), [{}]);
  },

  async "a connection that was idle for 30 s is not used again"({ t, driver, gateway, topic }) {
    const proxy = await FaultyProxy.start(gateway.url, t);
    const api = await driver.open(proxy.reroute(gateway.url));
    let connections = 0;
    proxy.on("connection", () => connections++);
    await api.call("broadcast", topic, "news");
    await api.call("broadcast", topic, "news");
    assert.equal(connections, 1);
    await pause(31_000);
    await api.call("broadcast", topic, "news");
    assert.equal(connections, 2);
  },
};

for (const tested of PACKAGES) testCases(tested, CASES);
