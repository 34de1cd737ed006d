// Tests rooms on nodes that are far from their broker.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { Broker } from "../../kit/brokers.js";
import { eventually, limit } from "../../kit/wait.js";
import { User } from "../../server/standalone/user.js";
import { BROKERS, expectWithin, linkTo, startNodes, upTo } from "./distance.js";

const BOARD = "board:1";

/** The time in milliseconds for which an owner serves its rooms after its last renewal. */
const LEASE_SERVES = 8_000;

/** What a node sends to renew its lease. */
const RENEWAL = /PUB \S+\.leases\.lease\.|\r\nrenew\r\n|renew_lease/;

/** Joins the board. The node of the first member owns it. */
async function enter(node) {
  const member = await User.connect(node);
  await eventually("the member has joined", async () => (await member.join(BOARD)).status === "ok");
  return member;
}

async function pushSteadily(t, name) {
  const [rate, count] = [60, 60 * 20];
  const broker = await Broker.start(t, name);
  const url = (await linkTo(t, broker, 20)).reroute(broker.url);
  const [owner, other] = await startNodes(t, name, [url, url]);
  const watcher = await enter(owner);
  const sender = await enter(other);

  const replies = [];
  const begunAt = performance.now();
  for (const n of upTo(count)) {
    await pause(Math.max(0, begunAt + (1_000 * n) / rate - performance.now()));
    const sentAt = performance.now();
    sender.push(BOARD, "add", { n }).then((reply) => replies.push({ n, ...reply, delay: performance.now() - sentAt }));
  }
  // A member that is far behind would take minutes, so the test gives up soon after the limit.
  const end = performance.now() + 5_000;
  await eventually("all pushes have a reply", () => replies.length === count || performance.now() > end);
  assert.equal(replies.length, count, `expected ${count} replies within 5 s of the last push, got ${replies.length}`);
  assert.deepEqual(
    replies.map(({ n, status, length }) => ({ n, status, length })),
    upTo(count).map((n) => ({ n, status: "ok", length: n + 1 })),
  );
  for (const member of [watcher, sender]) {
    await member.first(BOARD, "added", ({ length }) => length === count);
    assert.deepEqual(member.all(BOARD, "added").map(({ n }) => n), upTo(count));
  }
  expectWithin(t, "the delay of the last push beyond that of the first", replies.at(-1).delay - replies[0].delay, 1_000);
}

/** Begins the outage at the worst moment: a renewal is on its way, so the last confirmed one is over a second old. */
async function surviveOutage(t, name, roundTrip, outage) {
  const broker = await Broker.start(t, name);
  const link = await linkTo(t, broker, roundTrip);
  const connections = [];
  link.on("connection", (connection) => connections.push(connection));
  const [owner] = await startNodes(t, name, [link.reroute(broker.url)]);
  const member = await enter(owner);
  // This is checked at the start, because an outage can end between the connections of one attempt.
  if (name === "redis") assert.ok(connections[0].client.readable, "the node keeps its first connection, instead of connecting twice");
  const nextRenewal = () =>
    new Promise((resolve) => link.on("up", (chunk) => RENEWAL.test(chunk.toString("latin1")) && resolve()));
  // The claim of the room can delay the first of these renewals.
  await nextRenewal();
  await nextRenewal();
  // On NATS, a renewal is a write and a read.
  await pause((name === "nats" ? 1.8 : 0.8) * roundTrip);
  const since = performance.now();
  link.refuse();
  await pause(outage);
  link.restore();
  link.delay(roundTrip);

  const restoredAt = performance.now();
  await nextRenewal();
  t.diagnostic(`the node renews its lease ${Math.round(performance.now() - restoredAt)} ms after the outage`);
  await pause(Math.max(0, since + LEASE_SERVES - performance.now()));
  assert.deepEqual(member.all(BOARD, "phx_error"), [], "the room has not stopped");
  assert.deepEqual(await member.push(BOARD, "add", { n: 0 }), { status: "ok", length: 1 });
}

// The tests mostly wait, so those of all brokers run at the same time.
describe("at 20 ms, a member on another node sends 60 pushes a second without falling behind", { concurrency: true }, () => {
  for (const { name, skip } of BROKERS) test(name, { skip, ...limit }, (t) => pushSteadily(t, name));
});

describe("a room survives an outage of 6 s minus 12 round trips", { concurrency: true }, () => {
  for (const { name, skip } of BROKERS) {
    for (const roundTrip of [20, 250]) {
      test(`${name} at ${roundTrip} ms`, { skip, ...limit }, (t) => surviveOutage(t, name, roundTrip, 6_000 - 12 * roundTrip));
    }
  }
});
