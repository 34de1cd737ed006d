// Kills or stops the owner of busy rooms, or takes the broker away.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { ALL_BROKERS, brokersFor } from "../../kit/brokers.js";
import { Boards } from "./boards.js";

const isLarge = Boolean(process.env.WINGBEAT_ALL);

/** The number of rooms when a node fails, and when the broker fails. */
const ROOMS = { node: isLarge ? 300 : 15, broker: 6 };

/** How long the broker keeps the lease of a node, in milliseconds. */
const LEASE = 10_000;

/** The time from the kill of an owner until each of its rooms has confirmed a call, in milliseconds. */
const BACK_WITHIN = 15_000;

/** Takes the first node out of the cluster with `crash`. Returns it, its boards, and the time just before. */
async function crashOwner(boards, crash) {
  const [node] = boards.cluster.nodes;
  const owned = boards.all.filter(({ owner }) => owner === node);
  boards.cluster.remove(node);
  const since = performance.now();
  await crash(node);
  const crashedAt = performance.now();
  for (const { ledger } of owned) ledger.noteCrash(since, crashedAt);
  return { node, owned, since, crashedAt };
}

async function killOwner(t, name) {
  const boards = await Boards.start(t, name, { count: ROOMS.node });
  const { owned, since, crashedAt } = await crashOwner(boards, (node) => node.stop("SIGKILL"));
  await boards.recover();
  await boards.check();
  const backAt = ({ ledger }) => Math.min(...ledger.confirmedSince(crashedAt).map(({ confirmedAt }) => confirmedAt));
  const took = Math.round(Math.max(...owned.map(backAt)) - since);
  t.diagnostic(`${boards}; the ${owned.length} rooms of the killed node were back after ${took} ms`);
  assert.ok(took <= BACK_WITHIN, `expected the rooms back within ${BACK_WITHIN} ms, got ${took} ms`);
}

async function stopOwner(t, name) {
  const boards = await Boards.start(t, name, { count: ROOMS.node });
  const { node, owned, crashedAt } = await crashOwner(boards, (node) => node.freeze());
  assert.ok(owned.every(({ writers: [local] }) => local.joins === 1), "the node has kept its rooms until it was stopped");
  await Promise.all([boards.confirm(4), pause(LEASE + 1_000)]);
  // No later save may repair a file that the old owner overwrites.
  boards.stopWriting();
  await boards.until("a saved board", async ({ ledger }) => {
    const saved = await boards.saved(ledger);
    return ledger.confirmedSince(crashedAt).every(({ n }) => saved.includes(n));
  });
  node.child.kill("SIGCONT");
  // The ledger finds each reply and broadcast of the old generation, because the new one has other numbers there.
  await boards.check();
  const waiting = owned.flatMap(({ ledger, writers: [local] }) => {
    return ledger.calls.filter(({ member, sentAt }) => member === local && sentAt > crashedAt);
  });
  assert.ok(waiting.length >= owned.length, `only ${waiting.length} calls have waited for the stopped node`);
  const confirmed = waiting
    .filter(({ length }) => length !== undefined)
    .map(({ member: { ledger, joins, socket }, sentAt, confirmedAt }) => {
      const times = [sentAt, confirmedAt].map((time) => Math.round(time - crashedAt)).join(" to ");
      return `${ledger.topic}, from ${times} ms after the stop, with ${joins} joins, now at ${socket.conn?.url}`;
    });
  assert.equal(confirmed.length, 0, `expected that ${node.address} confirms no call, got:\n${confirmed.join("\n")}`);
  t.diagnostic(`${boards}; ${waiting.length} calls of its own clients waited for the stopped owner`);
}

async function cutBriefly(t, name) {
  const boards = await Boards.start(t, name, { count: ROOMS.broker, hasRelay: true });
  boards.relay.refuse();
  const cutAt = performance.now();
  await pause(3_000);
  const silent = boards.all.filter(({ ledger }) => ledger.confirmedSince(cutAt + 1_500).length === 0);
  assert.equal(silent.length, 0, "each room serves the members on its own node");
  boards.relay.restore();
  await boards.recover();
  // A lease that was not renewed after the cut would end by then.
  await pause(cutAt + LEASE - performance.now());
  await boards.check();
  const reloaded = boards.all.filter(({ writers: [local] }) => local.joins > 1);
  assert.equal(reloaded.length, 0, "the members on the node of the room stay joined");
  t.diagnostic(`${boards}`);
}

async function cutBeyondLease(t, name) {
  const boards = await Boards.start(t, name, { count: ROOMS.broker, hasRelay: true });
  boards.relay.refuse();
  await pause(LEASE);
  const overAt = performance.now();
  for (const { ledger, owner } of boards.all) {
    assert.deepEqual(ledger.faults(await boards.saved(ledger)), [], "each change is saved");
    assert.ok(ledger.calls.some(({ refusal }) => refusal === "room unavailable"), "calls are refused with a reason");
    const member = boards.join(ledger, owner);
    await boards.until("a refused join", () => member.refusals.length > 0);
    assert.equal(member.refusals[0], "room unavailable");
  }
  assert.equal(boards.all.flatMap(({ ledger }) => ledger.confirmedSince(overAt)).length, 0, "no room serves");
  boards.relay.restore();
  await boards.recover();
  await boards.check();
  t.diagnostic(`${boards}`);
}

async function restartInOrder(t, name) {
  const boards = await Boards.start(t, name, { count: ROOMS.broker });
  const restartedAt = performance.now();
  await boards.broker.restart();
  await boards.recover();
  // A lease that was not renewed after the restart would end by then.
  await pause(restartedAt + LEASE - performance.now());
  await boards.check();
  const reloaded = boards.all.filter(({ writers: [local] }) => local.joins > 1);
  assert.equal(reloaded.length, 0, "the members on the node of the room stay joined");
  t.diagnostic(`${boards}`);
}

async function restartEmpty(t, name) {
  const boards = await Boards.start(t, name, { count: ROOMS.broker });
  await boards.broker.kill();
  await boards.broker.erase();
  await boards.broker.start();
  await boards.until("a new load", ({ writers: [local] }) => local.joins > 1);
  await boards.recover();
  await boards.check();
  t.diagnostic(`${boards}`);
}

/** With FEW_BROKERS, a scenario runs on NATS, Redis and these. */
const FEW = new Map([
  [killOwner, ["postgres"]],
  [restartInOrder, ["postgres"]],
  [cutBeyondLease, ["pgbouncer"]],
  [restartEmpty, ["pgbouncer"]],
]);

// The small tests mostly wait, so they run at the same time. Those of all brokers together are too much for two cores.
for (const group of [["nats", "redis"], ["postgres"], ["pgbouncer"]]) {
  describe(`rooms on ${group.join(" and ")}`, { concurrency: !isLarge }, () => {
    for (const { name, skip } of ALL_BROKERS.filter(({ name }) => group.includes(name))) {
      const run = (title, body) => {
        const isChosen = brokersFor(["nats", "redis", ...(FEW.get(body) ?? [])], [name]).length > 0;
        if (isChosen) test(title, { skip, timeout: 180_000 }, (t) => body(t, name));
      };
      run(`the rooms of a killed owner on ${name} come back with all that was saved`, killOwner);
      run(`an owner on ${name} that was stopped beyond its lease answers and overwrites nothing`, stopOwner);
      run(`rooms go on while ${name} is away for 3 s`, cutBriefly);
      run(`rooms are saved and refuse while ${name} is away beyond the lease, and come back`, cutBeyondLease);
      run(`rooms go on when ${name} restarts with its data`, restartInOrder);
      run(`rooms lose nothing when ${name} restarts without its data`, restartEmpty);
    }
  });
}
