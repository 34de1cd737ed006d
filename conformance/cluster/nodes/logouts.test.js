// Tests that a node that was cut off from its broker carries out the logouts and kicks of that time, and no others.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Broker, brokersFor } from "../../kit/brokers.js";
import { answered } from "../../kit/channel.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { Cluster } from "./cluster.js";
import { connect } from "./fleet.js";
import { spareTime } from "./spare-time.js";

/** How long the node may need after the network has returned, in milliseconds of spare time. */
const WITHIN = 5_000;

/** How long each cut lasts, in seconds. */
const CUTS = [3, process.env.WINGBEAT_ALL ? 60 : 15];

/** Joins a topic with the npm package `phoenix`. Adds each end of the channel or the connection to `ends`. */
async function join(t, node, uid, ends) {
  const socket = connect(0, node.address, uid);
  t.after(() => socket.disconnect());
  const channel = socket.channel("room:1");
  await answered(channel.join());
  const ended = new Promise((resolve) => {
    channel.onClose(() => resolve(ends.push(`${uid} is kicked`)));
    socket.onClose(({ code }) => resolve(ends.push(`${uid} gets ${code}`)));
  });
  return { socket, ended };
}

// The tests mostly wait, so they run at the same time.
describe("a node catches up on logouts", { concurrency: true }, () => {
  for (const { name, skip } of brokersFor(["nats", "redis", "postgres"])) {
    test(`after cuts of ${CUTS.join(" s and ")} s from ${name}`, { skip, timeout: 300_000 }, async (t) => {
      const broker = await Broker.start(t, name);
      const start = async (url) => (await Cluster.start(t, 1, name, url)).nodes[0];
      const sender = await start(broker.url);
      const admin = async (path) => {
        assert.ok((await fetch(`http://${sender.address}/admin/${path}`, { method: "POST" })).ok);
      };

      const cutOff = async (fault) => {
        const relay = await FaultyProxy.start(broker.url, t);
        const [node, ends, expected] = [await start(relay.reroute(broker.url)), [], []];
        const bystander = await join(t, node, "bystander", ends);
        for (const seconds of CUTS) {
          const [ann, bob] = ["ann", "bob"].map((user) => `${user}-${fault}-${seconds}`);
          const users = [await join(t, node, ann, ends), await join(t, node, bob, ends)];
          relay[fault]();
          await admin(`disconnect?id=user_socket:${ann}`);
          await admin(`kick?id=user_socket:${bob}&topic=room:1`);
          await sleep(seconds * 1_000);
          assert.equal(ends.length, expected.length, "the node is cut off");
          relay.restore();
          const since = performance.now();
          await Promise.all(users.map(({ ended }) => ended));
          t.diagnostic(`${fault}, ${seconds} s: ${Math.round(performance.now() - since)} ms`);
          assert.ok(spareTime(since) < WITHIN);
          expected.push(`${ann} gets 1001`, `${bob} is kicked`);
        }
        await answered(bystander.socket.channel("room:2").join());
        assert.deepEqual(ends.toSorted(), expected.toSorted());
      };
      await Promise.all(["refuse", "silence"].map(cutOff));
    });
  }
});
