// Tests kicks, disconnects and presence across two nodes, and that the members of a killed node leave.

import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { Broker, brokersFor } from "../../kit/brokers.js";
import { answered } from "../../kit/channel.js";
import { client } from "../../kit/clients.js";
import { Cluster } from "./cluster.js";
import { connect } from "./fleet.js";
import { spareTime } from "./spare-time.js";

const { Presence } = await client("phoenix");

/** How long other nodes may still list the members of a killed node, in milliseconds of spare time. */
const GHOSTS_LEAVE_WITHIN = 45_000;

const limit = { timeout: 120_000 };

/** Joins a topic on this node, with the npm package `phoenix`. */
async function join(t, node, topic, params = {}, uid = undefined) {
  const socket = connect(0, node.address, uid);
  t.after(() => socket.disconnect());
  const channel = socket.channel(topic, params);
  await answered(channel.join());
  return { socket, channel };
}

// The tests mostly wait, so they run at the same time.
describe("two nodes", { concurrency: true }, () => {
  for (const { name, skip } of brokersFor(["nats", "redis", "postgres", "pgbouncer"])) {
    test(`nodes on ${name} kick, disconnect and show each other's members`, { skip, ...limit }, async (t) => {
      const broker = await Broker.start(t, name);
      const { nodes } = await Cluster.start(t, 2, name, broker.url);
      const admin = (path) => fetch(`http://${nodes[0].address}/admin/${path}`, { method: "POST" });

      const ann = await join(t, nodes[1], "room:1", {}, "ann");
      const closed = new Promise((resolve) => ann.channel.onClose(resolve));
      await admin("kick?id=user_socket:ann&topic=room:1");
      await closed;
      const disconnected = new Promise((resolve) => ann.socket.onClose(resolve));
      await admin("disconnect?id=user_socket:ann");
      await disconnected;

      const watcher = connect(0, nodes[0].address);
      t.after(() => watcher.disconnect());
      const lobby = watcher.channel("presence:all", { user: "watcher" });
      const presence = new Presence(lobby);
      const until = (names) =>
        new Promise((resolve) => {
          const look = () => names === presence.list((key) => key).sort().join() && resolve();
          presence.onSync(look);
          look();
        });
      await answered(lobby.join());
      const others = await Promise.all(["bob", "eve"].map((user) => join(t, nodes[1], "presence:all", { user })));
      await until("bob,eve,watcher");
      others[0].channel.leave();
      await until("eve,watcher");
      // When the node is killed, joe's client tries to reconnect to its address, where nothing listens. So joe stays
      // away.
      others[1].socket.disconnect();
      await join(t, nodes[1], "presence:all", { user: "joe" });
      await until("joe,watcher");
      const since = performance.now();
      await nodes[1].stop("SIGKILL");
      await until("watcher");
      assert.ok(spareTime(since) < GHOSTS_LEAVE_WITHIN);
    });
  }
});
