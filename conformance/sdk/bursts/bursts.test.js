// The cases that depend on real time: they use the default timeout, or outlast a package's timers.

import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";

import { FaultyProxy } from "../../kit/proxy.js";
import { startBalancingNginx } from "../../proxies/programs.js";
import { broadcasts } from "../cases/concurrency.js";
import { slowly } from "../gateway.js";
import { PACKAGES } from "../packages.js";
import { testCases } from "../table.js";

const DEFAULTS = { timeoutMs: undefined };

/** @type {import("../scene.js").Cases} */
const CASES = {
  async "10,000 broadcasts and 250 revocations at once succeed through nginx"(scene) {
    const { t, driver, server, user, topic } = scene;
    const client = await scene.member([topic]);
    const users = Array.from({ length: 250 }, (_, n) => `${user}-${n}`);
    const revoked = await Promise.all([users[0], users.at(-1)].map((id) => scene.member([], id)));
    const api = await driver.open(`http://${await startBalancingNginx(t, [server.address])}`, DEFAULTS);

    await Promise.all([...users.map((id) => api.call("revoke", id)), ...broadcasts({ api, topic }, 10_000)]);
    const numbers = (await scene.received(client)).map(({ n }) => n).sort((a, b) => a - b);
    assert.deepEqual(numbers, [...Array(10_000).keys()]);
    for (const { closed } of revoked) await closed;
  },

  async "a burst that takes longer than the timeout loses nothing"({ driver, gateway, topic }) {
    gateway.otherwise = slowly(1000);
    await Promise.all(broadcasts({ api: await driver.open(gateway.url, DEFAULTS), topic }, 8 * 32));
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
