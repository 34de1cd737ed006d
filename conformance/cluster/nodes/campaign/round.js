// Plays one round of a campaign: its faults, and then the check.

import { setTimeout as pause } from "node:timers/promises";

import { brokerFaults, nodeFaults } from "./faults.js";

/** @typedef {import("./traffic.js").Traffic} Traffic */
/** @typedef {import("./plan.js").Round} Round */

/** How long after the last fault all must be delivered again, in milliseconds. */
const RECOVERED_WITHIN = 15_000;

/** How long messages may take that are sent after that time. */
const DELIVERED_WITHIN = 5_000;

/** How long the load runs before the faults. Clients that are away miss these messages. */
const LEAD = 1_000;

/** How long a round that has failed still waits, so that the next one does not fail for the same reason. */
const AFTERMATH = 45_000;

/**
 * @param {Round} round
 * @param {import("./faults.js").Broker} broker
 * @param {Traffic} traffic
 * @param {import("../rooms/boards.js").Boards} boards
 * @returns {Promise<{ problems: string[], took: number }>} `took`: milliseconds from the last fault to the recovery
 */
export async function play(round, broker, traffic, boards) {
  await broker.untilWhole();
  if (round.clientsBack !== undefined) traffic.tunnel.refuse();
  traffic.resume();
  await pause(LEAD);
  if (round.traffic !== "load") traffic.stop();
  const begin = performance.now();
  await Promise.all([
    inflict(round.broker, brokerFaults(broker), broker.untilWhole),
    inflict(round.nodes, nodeFaults(traffic)),
  ]);
  const end = performance.now();
  // Only a node that is killed or paused may lose changes that it has confirmed.
  if (round.nodes.some(({ kind }) => kind !== "replaced node")) {
    for (const { ledger } of boards.all) ledger.noteCrash(begin, end);
  }
  await traffic.application?.noteLostCommits();
  // Clients that come late find nodes that have already recovered.
  await pause(round.clientsBack ?? 0);
  traffic.tunnel.restore();

  let deadline = end + RECOVERED_WITHIN;
  const problems = [];
  if (round.traffic !== "load") {
    // No new message may help the nodes to notice what their clients lack.
    const debts = await traffic.untilNo(() => traffic.ledger.debts(), deadline);
    problems.push(...debts.map((debt) => `while all is quiet, ${debt}`));
  }
  let idle = 0;
  if (round.traffic === "long quiet") {
    idle = Math.max(0, deadline - performance.now());
    await pause(idle);
    deadline += DELIVERED_WITHIN;
  }
  const late = await recover(traffic, end, deadline);
  if (late.length > 0) await recover(traffic, end, deadline + AFTERMATH);
  problems.push(...late, ...traffic.ledger.closeRound());
  const took = performance.now() - end - idle;
  await boards.recover().catch((error) => problems.push(error.message));
  return { problems, took };
}

/**
 * @param {import("./plan.js").Fault[]} faults
 * @param {ReturnType<typeof brokerFaults>} kinds
 * @param {() => Promise<unknown>} [between]
 */
async function inflict(faults, kinds, between) {
  for (const [index, fault] of faults.entries()) {
    if (index > 0) await between?.();
    await pause(fault.after);
    await kinds[fault.kind]?.(fault);
  }
}

/**
 * Sends until each client has a message through each node, and then waits for all that is missing.
 * @param {Traffic} traffic
 * @param {number} since
 * @param {number} deadline
 */
async function recover(traffic, since, deadline) {
  traffic.resume();
  const silences = await traffic.untilNo(() => traffic.silences(since), deadline);
  traffic.stop();
  return [...(await traffic.untilNo(() => traffic.ledger.debts(), deadline)), ...silences];
}
