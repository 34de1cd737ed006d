// Tests that a node of the last release and a new one work together, as they must during a deploy.

import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { test } from "node:test";

import { ALL_BROKERS, Broker } from "../../kit/brokers.js";
import { answered, next } from "../../kit/channel.js";
import { client } from "../../kit/clients.js";
import { Session, sql } from "../../kit/postgres.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { Cluster, SCHEMA } from "./cluster.js";
import { connect, Listener, Speaker } from "./fleet.js";
import { Boards } from "./rooms/boards.js";
import { Ledger } from "./rooms/ledger.js";
import { Member } from "./rooms/member.js";

const { Presence } = await client("phoenix");

const folder = process.env.WINGBEAT_EARLIER_RELEASE;
const earlier = folder && join(folder, "reference-app");
const TOPIC = "log:releases";
const BURST = 1_000;

const portOf = (node) => Number(node.address.split(":")[1]);

/** Starts a node of each release. The first one creates the log. */
async function startNodes(t, name, first, options = []) {
  const broker = await Broker.start(t, name);
  const cluster = await Cluster.start(t, 0, name, broker.url, options);
  const programs = [earlier, undefined];
  for (const program of first === "earlier" ? programs : programs.reverse()) await cluster.add(program);
  return cluster.nodes;
}

async function joinOn(t, node, topic, params = {}, uid = undefined) {
  const socket = connect(0, node.address, uid);
  t.after(() => socket.disconnect());
  const channel = socket.channel(topic, params);
  const presence = new Presence(channel);
  await answered(channel.join());
  return { socket, channel, presence };
}

function untilListed(presence, names) {
  return new Promise((resolve) => {
    const look = () => names === presence.list((key) => key).sort().join() && resolve();
    presence.onSync(look);
    look();
  });
}

if (!folder) test("two releases work together", { skip: "needs WINGBEAT_EARLIER_RELEASE" });

for (const { name, skip } of folder ? ALL_BROKERS : []) {
  const options = { skip, timeout: 120_000 };
  const releases = `${basename(folder).slice(0, 8)} and the new release on ${name}`;

  test(`${releases} share broadcasts and presence`, options, async (t) => {
    const nodes = await startNodes(t, name, "earlier");
    const rooms = await Promise.all(nodes.map((node) => joinOn(t, node, "room:1")));
    for (const [from, { channel }] of rooms.entries()) {
      const heard = rooms.map((room) => next(room.channel, "shout"));
      channel.push("shout", { from });
      assert.deepEqual(await Promise.all(heard), [{ from }, { from }]);
    }
    for (const [stays, leaves] of [nodes, nodes.toReversed()]) {
      const topic = `presence:${portOf(stays)}`;
      const ann = await joinOn(t, stays, topic, { user: "ann" });
      const bob = await joinOn(t, leaves, topic, { user: "bob" });
      await Promise.all([ann, bob].map(({ presence }) => untilListed(presence, "ann,bob")));
      bob.channel.leave();
      await untilListed(ann.presence, "ann");
    }
  });

  test(`${releases} kick and disconnect each other's clients`, options, async (t) => {
    const nodes = await startNodes(t, name, "earlier");
    for (const [from, to] of [nodes, nodes.toReversed()]) {
      const uid = String(portOf(to));
      const { socket, channel } = await joinOn(t, to, "room:1", {}, uid);
      const admin = (path) => fetch(`http://${from.address}/admin/${path}id=user_socket:${uid}`, { method: "POST" });
      await Promise.all([new Promise((resolve) => channel.onClose(resolve)), admin("kick?topic=room:1&")]);
      const [{ code }] = await Promise.all([new Promise((resolve) => socket.onClose(resolve)), admin("disconnect?")]);
      assert.equal(code, 1001);
    }
  });

  test(`rooms of ${releases} lose no change in a deploy, or in its rollback`, options, async (t) => {
    const boards = await Boards.start(t, name, { count: 30, program: earlier });
    const { cluster } = boards;
    for (const program of [undefined, undefined, undefined, earlier, earlier, earlier]) {
      const [old] = cluster.nodes;
      await cluster.add(program);
      cluster.remove(old);
      await old.stop();
      await boards.confirm(4);
    }
    await boards.recover();
    await boards.check();
  });

  for (const first of ["earlier", "new"]) {
    test(`${releases} run a burst of pushes in order, in a room of the ${first} one`, options, async (t) => {
      const saves = await mkdtemp(join(tmpdir(), "wingbeat-boards-"));
      const starting = startNodes(t, name, first, ["--rooms", saves]);
      // After the hook that stops the nodes, which write to the folder.
      const nodes = await starting.finally(() => t.after(() => rm(saves, { recursive: true })));
      const ledger = new Ledger("board:burst");
      const members = [];
      // The node of the first join becomes the owner.
      for (const node of nodes) {
        const member = new Member(connect(0, node.address), ledger);
        t.after(() => member.socket.disconnect());
        await member.joined;
        members.push(member);
      }
      const [watcher, sender] = members;
      // More than a member may have under way.
      const numbers = Array.from({ length: BURST }, (_, n) => n);
      const replied = [];
      await Promise.all([watcher.hears(BURST), ...numbers.map((n) => sender.add().then(() => replied.push(n)))]);
      assert.deepEqual(watcher.items, numbers);
      assert.deepEqual(replied, numbers);
      assert.deepEqual(ledger.faults(watcher.items), []);
      assert.deepEqual([watcher.joins, sender.joins], [1, 1]);
    });
  }

  if (name === "postgres") {
    test(`${releases} lose no message from SQL while the schema is upgraded`, options, async (t) => {
      const broker = await Broker.start(t, name);
      const cluster = await Cluster.start(t, 0, name, broker.url);
      const old = [await cluster.add(earlier), await cluster.add(earlier)];
      const listeners = old.map((node, index) => new Listener(index, node.address, TOPIC));
      const [writer, slow] = [new Session(broker.url), new Session(broker.url)];
      const late = await joinOn(t, old[0], "room:late");
      t.after(() => {
        for (const listener of listeners) listener.leave();
        for (const session of [writer, slow]) session.close();
      });
      await Promise.all(listeners.map(({ joined }) => joined));
      await slow.sql(`BEGIN; SELECT ${SCHEMA}.broadcast('room:late', 'late', '{}')`);

      // Each transaction is more than one move, so messages wait in the outbox most of the time.
      let said = 0;
      const write = () =>
        writer.sql(`SELECT count(${SCHEMA}.broadcast('other', 'e', '{}')) FROM generate_series(1, 1200);
          SELECT ${SCHEMA}.broadcast('${TOPIC}', 'said', '{"n": ${++said}}')`);
      await write();
      const upgrade = cluster.add();
      while (!(await Promise.race([upgrade, undefined]))) await write();
      assert.ok(Number(await sql(broker.url, `SELECT ${SCHEMA}.version()`)) >= 2);
      for (let more = 0; more < 5; more++) await write();
      await (await upgrade).stop();

      // Only old nodes are left, and one of them starts on the new schema.
      await cluster.add(earlier);
      await Promise.all([next(late.channel, "late"), slow.sql("COMMIT"), write()]);
      await Promise.all(listeners.map((one) => Promise.race([one.hears(said), one.isTold("gap")])));
      for (const listener of listeners) assert.deepEqual([listener.fault(said), listener.states], [undefined, ["new"]]);
    });
  }

  test(`a checkpoint reaches no client of ${releases}, and causes no gap`, options, async (t) => {
    const nodes = await startNodes(t, name, "earlier");
    const listeners = nodes.map((node, index) => new Listener(index, node.address, TOPIC));
    const speaker = await Speaker.start(nodes[0].address, [TOPIC]);
    t.after(() => {
      for (const listener of listeners) listener.leave();
      speaker.disconnect();
    });
    await Promise.all(listeners.map(({ joined }) => joined));
    // The new node appends a checkpoint after 64 MiB.
    const { channel } = await joinOn(t, nodes[1], "log:busy");
    const count = 160;
    for (let said = 1; said <= count; said++) {
      await speaker.say(TOPIC, said);
      await answered(channel.push("say", { text: "x".repeat(512 << 10) }));
    }
    await Promise.all(listeners.map((one) => Promise.race([one.hears(count), one.isTold("gap")])));
    for (const listener of listeners) assert.deepEqual([listener.fault(count), listener.states], [undefined, ["new"]]);
  });

  for (const first of ["earlier", "new"]) {
    test(`clients move between ${releases}, in a log of the ${first} one`, options, async (t) => {
      const nodes = await startNodes(t, name, first);
      const relay = await FaultyProxy.start(portOf(nodes[0]), t);
      const listeners = [0, 1, 2].map((index) => new Listener(index, relay.address, TOPIC));
      const speakers = await Promise.all(nodes.map((node) => Speaker.start(node.address, [TOPIC])));
      t.after(() => {
        for (const listener of listeners) listener.leave();
        for (const speaker of speakers) speaker.disconnect();
      });
      await Promise.all(listeners.map(({ joined }) => joined));
      let said = 0;
      const sayThroughBoth = async () => {
        for (const speaker of speakers) await speaker.say(TOPIC, ++said);
      };
      const untilHeard = () => Promise.all(listeners.map((one) => Promise.race([one.hears(said), one.isTold("gap")])));

      // The first move has the position of a join, the others that of a message.
      for (const node of [nodes[1], nodes[0], nodes[1]]) {
        relay.refuse();
        await sayThroughBoth();
        relay.target = portOf(node);
        relay.restore();
        await untilHeard();
        await sayThroughBoth();
        await untilHeard();
      }
      for (const listener of listeners) {
        assert.equal(listener.fault(said), undefined);
        assert.deepEqual(listener.states, ["new", "recovered", "recovered", "recovered"], listener.name);
      }
    });
  }
}
