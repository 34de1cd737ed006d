// Tests the messages between nodes, and what happens when a node or the broker is killed.

import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { Broker, brokersFor } from "../kit/brokers.js";
import { answered, next } from "../kit/channel.js";
import { client } from "../kit/clients.js";
import { Cluster } from "./cluster.js";
import { connect, Listener, Speaker } from "./fleet.js";

const { Presence } = await client("phoenix");

/** How long other nodes may still list the members of a killed node, in milliseconds. */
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
      assert.ok(performance.now() - since < GHOSTS_LEAVE_WITHIN);
    });

    test(`what is said while ${name} is away arrives late and in order`, { skip, ...limit }, async (t) => {
      const broker = await Broker.start(t, name);
      const cluster = await Cluster.start(t, 2, name, broker.url);
      const topic = "log:away";
      const listeners = Array.from({ length: 6 }, (_, index) => new Listener(index, cluster.address, topic));
      t.after(() => {
        for (const listener of listeners) listener.leave();
      });
      await Promise.all(listeners.map(({ joined }) => joined));
      const speaker = await Speaker.start(cluster.nodes[0].address, [topic]);
      t.after(() => speaker.disconnect());
      await speaker.say(topic, 1);
      await Promise.all(listeners.map((listener) => listener.hears(1)));
      await broker.kill();
      const late = [2, 3, 4].map((n) => speaker.say(topic, n));
      const plain = await join(t, cluster.nodes[0], "room:here");
      const heard = next(plain.channel, "shout");
      plain.channel.push("shout", { here: true });
      assert.deepEqual(await heard, { here: true }, "the own node goes on");
      await broker.start();
      await Promise.all(late);
      const said = 5;
      await speaker.say(topic, said);
      if (name !== "redis") {
        await Promise.all(listeners.map((listener) => listener.hears(said)));
        assert.deepEqual(listeners.map((listener) => listener.fault(said)).filter(Boolean), []);
        return;
      }
      // Redis without persistence has lost the log, so the clients are told of a gap.
      await Promise.all(listeners.map((listener) => listener.isTold("gap")));
    });
  }
});
