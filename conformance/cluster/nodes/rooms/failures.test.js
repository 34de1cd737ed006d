// Stops the owner of busy rooms until its lease is over, and lets it continue.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { brokersFor } from "../../../kit/brokers.js";
import { limit } from "../../../kit/wait.js";
import { Boards } from "./boards.js";

const isLarge = Boolean(process.env.WINGBEAT_ALL);

/** How long the broker keeps the lease of a node, in milliseconds. */
const LEASE = 10_000;

async function stopOwner(t, name) {
  const boards = await Boards.start(t, name, { count: isLarge ? 300 : 15 });
  const [node] = boards.cluster.nodes;
  const owned = boards.all.filter(({ owner }) => owner === node);
  boards.cluster.remove(node);
  const since = performance.now();
  await node.freeze();
  const stoppedAt = performance.now();
  for (const { ledger } of owned) ledger.noteCrash(since, stoppedAt);
  assert.ok(
    owned.every(({ writers: [local] }) => local.joins === 1),
    "the node has kept its rooms until it was stopped",
  );
  for (const {
    writers: [local],
  } of owned)
    local.add();
  await Promise.all([boards.confirm(4), pause(LEASE + 1_000)]);
  // No later save may repair a file that the old owner overwrites.
  boards.stopWriting();
  await boards.until("a saved board", async ({ ledger }) => {
    const saved = await boards.saved(ledger);
    return ledger.confirmedSince(stoppedAt).every(({ n }) => saved.includes(n));
  });
  node.child.kill("SIGCONT");
  // The ledger finds each reply and broadcast of the old generation, because the new one has other numbers there.
  await boards.check();
  // A member of the stopped node may have reconnected to another node, which confirms its later calls.
  const waiting = owned.flatMap(({ ledger }) => {
    return ledger.calls.filter(({ address, sentAt }) => address === node.address && sentAt > stoppedAt);
  });
  assert.ok(waiting.length >= owned.length, `only ${waiting.length} calls have waited for the stopped node`);
  const confirmed = waiting
    .filter(({ length }) => length !== undefined)
    .map(({ n, member }) => `${n} in ${member.ledger.topic}`);
  assert.deepEqual(confirmed, [], "the stopped node confirms no call");
  t.diagnostic(`${boards}; ${waiting.length} calls of its own clients waited for the stopped owner`);
}

// The small tests mostly wait, so they run at the same time.
describe("rooms", { concurrency: !isLarge }, () => {
  for (const { name, skip } of brokersFor(["nats", "redis"])) {
    test(
      `an owner on ${name} that was stopped beyond its lease answers and overwrites nothing`,
      { skip, ...limit },
      (t) => stopOwner(t, name),
    );
  }
});
