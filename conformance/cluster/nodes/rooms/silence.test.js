// Tests connections to the broker that fail without being closed: a NAT forgets them, or their server freezes.

import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { Broker, brokersFor } from "../../../kit/brokers.js";
import { answered } from "../../../kit/channel.js";
import { FaultyProxy } from "../../../kit/proxy.js";
import { eventually, limit } from "../../../kit/wait.js";
import { startNats } from "../campaign/nats.js";
import { startCluster, startSentinel } from "../campaign/redis.js";
import { CLUSTER, Cluster } from "../cluster.js";
import { connect as connectUser } from "../fleet.js";
import { delaySince, spareTime } from "../spare-time.js";
import { Ledger } from "./ledger.js";
import { connect, Member } from "./member.js";

/** The time in milliseconds for which an owner serves its rooms after its last renewal. */
const LEASE_SERVES = 8_000;

/** The proxy runs in this process. If its timers are later than this in all, the round trip is no longer the chosen one. */
const MAX_DELAY = 1_000;

/** What a node sends only on the connection of its leases, and only when it begins a session. */
const RENEWAL = /\.leases\.lease\.|\r\nrenew\r\n|renew_lease/;
const BEGINNING = /SUB \S+\.to\.\*|\r\nSUBSCRIBE\r\n.*:all\r\n|begin_session\(\d/s;

/** Returns a function that starts a node with rooms. All these nodes save to one folder. */
async function nodesOn(t, name, options = []) {
  const [folder, nodes] = [await mkdtemp(join(tmpdir(), "wingbeat-boards-")), []];
  t.after(async () => {
    await Promise.all(nodes.map((node) => node.stop("SIGKILL")));
    await rm(folder, { recursive: true });
  });
  return async (url) => {
    const cluster = await Cluster.start(t, 1, name, url, ["--threads", "1", "--rooms", folder, ...options]);
    nodes.push(...cluster.nodes);
    return cluster.nodes[0];
  };
}

async function enter(t, node, ledger) {
  const socket = connect(node.address);
  t.after(() => socket.disconnect());
  const member = new Member(socket, ledger);
  await member.joined;
  return member;
}

/** Calls the room until it has confirmed a new call of each member. */
function untilConfirmed(ledger, members) {
  const since = performance.now();
  return eventually("the room confirms a call of each member", () => {
    const confirmed = ledger.confirmedSince(since).map(({ member }) => member);
    const waiting = members.filter((member) => !confirmed.includes(member));
    for (const member of waiting) if (member.isJoined) member.add();
    return waiting.length === 0;
  });
}

/** Starts a proxy that knows which connections carry renewals, which one has subscribed, and how many sessions have begun. */
async function startRelay(t, url) {
  const relay = Object.assign(await FaultyProxy.start(url, t), { opened: [], forLeases: new Set(), sessions: 0 });
  relay.on("connection", (connection) => relay.opened.push(connection));
  return relay.on("up", (chunk, connection) => {
    if (RENEWAL.test(chunk.toString("latin1"))) relay.forLeases.add(connection);
    if (!BEGINNING.test(chunk.toString("latin1"))) return;
    relay.sessions += 1;
    relay.subscriber = connection;
  });
}

async function testBroker(t, name) {
  const broker = await Broker.start(t, name);
  const startNode = await nodesOn(t, name);
  const other = await startNode(broker.url);

  /** Starts a room on a node behind a proxy, with a member there and one on the other node. */
  async function startRoom(t) {
    const relay = await startRelay(t, broker.url);
    const [owner, ledger] = [await startNode(relay.reroute(broker.url)), new Ledger(`board:${relay.port}`)];
    const [local, remote] = [await enter(t, owner, ledger), await enter(t, other, ledger)];
    // On a busy machine, the node may have reconnected while it started.
    relay.forLeases.clear();
    await eventually("the owner has renewed its lease", () => relay.forLeases.size > 0);
    relay.sessions = 1;
    return { relay, owner, ledger, local, remote };
  }

  const survives = (roundTrip, isChosen, fail = (connection) => connection.forget()) => async (t) => {
    const { relay, ledger, local, remote } = await startRoom(t);
    const startedAt = performance.now();
    relay.delay(roundTrip);
    // The node learns the round trip from its last answers.
    await pause(5_000);
    const since = performance.now();
    for (const connection of relay.opened) if (isChosen(relay.forLeases.has(connection))) fail(connection, relay);
    await eventually("the node has begun another session", () => relay.sessions > 1);
    await untilConfirmed(ledger, [local, remote]);
    t.diagnostic(`the other node reaches the room after ${Math.round(performance.now() - since)} ms`);
    await pause(Math.max(0, since + LEASE_SERVES - performance.now()));
    await untilConfirmed(ledger, [local]);
    if (local.joins > 1) t.diagnostic(`the room has ended; this process was ${Math.round(delaySince(startedAt))} ms late`);
    assert.ok(local.joins === 1 || delaySince(startedAt) > MAX_DELAY, "the room has not ended");
  };

  const cases = {
    "a room survives forgotten connections at a round trip of 200 ms": survives(200, () => true),
    "a room survives forgotten connections at a round trip of 300 ms": survives(300, () => true),
    "a room survives if only the connection for leases is forgotten": survives(200, (isForLeases) => isForLeases),
    "a room survives if only the connections for messages are forgotten": survives(200, (isForLeases) => !isForLeases),
    "a room survives if only the output of the connections for messages is lost": survives(
      200,
      (isForLeases) => !isForLeases,
      ({ up }) => up.stall(),
    ),
    "a room survives if only the output of the connection for leases is lost": survives(
      200,
      (isForLeases) => isForLeases,
      ({ up }) => up.stall(),
    ),

    async "a room moves if its owner can reach only the leases"(t) {
      const { relay, ledger, local, remote } = await startRoom(t);
      const since = performance.now();
      relay.forget((connection) => !relay.forLeases.has(connection));
      relay.on("up", (chunk, connection) => BEGINNING.test(chunk.toString("latin1")) && connection.forget());
      await untilConfirmed(ledger, [remote]);
      t.diagnostic(`the other node has the room after ${Math.round(performance.now() - since)} ms`);
      assert.ok(spareTime(since) < 20_000);
      await eventually("the old owner has stopped the room", () => !local.isJoined);
    },

    async "a node leaves forgotten connections on which its output waits, and gets the logout that it has missed"(t) {
      const { relay, owner } = await startRoom(t);
      const socket = connectUser(0, owner.address, "ann");
      t.after(() => socket.disconnect());
      const channel = socket.channel("room:1");
      await answered(channel.join());
      const [since, closed] = [performance.now(), new Promise((resolve) => socket.onClose(resolve))];
      relay.forget();
      await fetch(`http://${other.address}/admin/disconnect?id=user_socket:ann`, { method: "POST" });
      // More than the buffers of the kernel hold. Only NATS gets more before it has answered.
      for (let n = 0; n < (name === "nats" ? 6 : 1); n += 1) channel.push("shout", { text: "x".repeat(900_000) });
      assert.equal((await closed).code, 1001);
      t.diagnostic(`the logout has arrived after ${Math.round(performance.now() - since)} ms`);
      assert.ok(spareTime(since) < 10_000);
    },

    async "a node that was paused does not blame the broker"(t) {
      const relay = await startRelay(t, broker.url);
      const [node] = (await Cluster.start(t, 1, name, relay.reroute(broker.url), ["--threads", "1"])).nodes;
      const since = performance.now();
      // The answers to the last requests arrive during the pause.
      relay.stall("down");
      await pause(1_500);
      await node.freeze();
      relay.restore();
      await pause(6_000);
      node.child.kill("SIGCONT");
      await pause(2_000);
      assert.ok(relay.sessions === 1 || delaySince(since) > MAX_DELAY, "the node has kept its session");
    },
  };
  if (name !== "postgres") {
    cases["a trickle of broadcasts does not hide that the output of the subscriber is lost"] = async (t) => {
      const { relay } = await startRoom(t);
      const [since, sessions] = [performance.now(), relay.sessions];
      relay.subscriber.up.stall();
      while (relay.sessions === sessions) {
        assert.ok(spareTime(since) < 10_000, "the node has begun another session");
        const url = `http://${other.address}/admin/broadcast?topic=room:trickle&event=drop`;
        assert.ok((await fetch(url, { method: "POST" })).ok);
        await pause(500);
      }
    };
  }
  if (name === "nats") {
    cases["a room survives if a load balancer passes a new connection to a frozen server"] = survives(
      200,
      () => true,
      (connection, relay) => {
        connection.forget();
        relay.once("connection", (next) => next.forget());
      },
    );
  }
  await Promise.all(Object.entries(cases).map(([rule, run]) => t.test(rule, run)));
}

/** Freezes the server that has the connections of a room's owner. If it `isLeader` of the leases, NATS must elect another. */
async function freezeServer(t, isLeader) {
  const nats = await startNats(t, `wingbeat_leases_${CLUSTER}`);
  const startNode = await nodesOn(t, "nats", nats.options);
  const startAt = (server) => startNode(`nats://${server.relay.address}`);
  // The test asks the first server about the stream, so that one must not freeze.
  const [awake, ...others] = nats.servers;
  const other = await startAt(awake);
  await nats.untilWhole();
  while ((await nats.leader()) === awake) await nats.failOver();
  const leader = await nats.leader();
  const frozen = others.find((server) => (server === leader) === isLeader);
  const ledger = new Ledger("board:frozen");
  const members = [await enter(t, await startAt(frozen), ledger), await enter(t, other, ledger)];
  const since = performance.now();
  frozen.signal("SIGSTOP");
  const elected = eventually("the leader is awake", async () => (await nats.leader()) !== frozen).then(() => performance.now());
  await untilConfirmed(ledger, members);
  let backAt = performance.now();
  const joins = members[0].joins;
  await pause(Math.max(0, since + LEASE_SERVES - backAt));
  await untilConfirmed(ledger, members);
  if (members[0].joins > joins) backAt = performance.now();
  const electedAt = await elected;
  const [back, election] = [backAt, electedAt].map((time) => Math.round(time - since));
  t.diagnostic(`NATS names a leader after ${election} ms, all members are back after ${back} ms`);
  // An election can outlast the lease. The room then ends, and its members have to join again.
  assert.ok(spareTime(since, backAt) < 10_000 || (isLeader && spareTime(electedAt, backAt) < 5_000));
}

/** A new connection takes more round trips here, because the node must first ask for the primary. */
async function forgetRedis(t, startRedis) {
  const redis = await startRedis(t);
  await redis.untilWhole();
  const [ledger, ofNode] = [new Ledger("board:far"), new Set()];
  const local = await enter(t, await (await nodesOn(t, "redis"))(redis.url), ledger);
  const since = performance.now();
  for (const { relay } of redis.servers) {
    // The servers reach each other through the same proxies.
    relay.on("up", (chunk, connection) => /HELLO\r\n|EVAL/.test(chunk.toString("latin1")) && ofNode.add(connection));
    relay.delay(300);
  }
  await pause(5_000);
  for (const connection of ofNode) connection.forget();
  await pause(LEASE_SERVES);
  await untilConfirmed(ledger, [local]);
  assert.ok(local.joins === 1 || delaySince(since) > MAX_DELAY, "the room has not ended");
}

// The tests mostly wait, so they run at the same time.
describe("silent connections", { concurrency: true }, () => {
  for (const { name, skip } of brokersFor(["nats", "redis", "postgres"], ["nats", "redis", "postgres"])) {
    test(`to ${name}`, { skip, concurrency: true, ...limit }, (t) => testBroker(t, name));
  }
  for (const { skip } of brokersFor([], ["redis"])) {
    test("a room survives forgotten connections with Sentinel", { skip, ...limit }, (t) => forgetRedis(t, startSentinel));
    test("a room survives forgotten connections to a Redis Cluster", { skip, ...limit }, (t) => forgetRedis(t, startCluster));
  }
  for (const { skip } of brokersFor(["nats"], ["nats"])) {
    test("a frozen server of a NATS cluster costs less than 10 s", { skip, ...limit }, (t) => freezeServer(t, false));
    test("a frozen leader costs no more, unless its election is slow", { skip, ...limit }, (t) => freezeServer(t, true));
  }
});
