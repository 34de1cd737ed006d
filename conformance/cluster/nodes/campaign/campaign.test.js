// Tests that histories and rooms keep their promise while a seed chooses faults of real brokers and nodes. See ../README.md.

import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { test } from "node:test";

import { ALL_BROKERS } from "../../../kit/brokers.js";
import { Boards, startNodes } from "../rooms/boards.js";
import { brokerFaults, nodeFaults } from "./faults.js";
import { startNats } from "./nats.js";
import { describe, rounds } from "./plan.js";
import { startPostgres } from "./postgres.js";
import { startCluster, startSentinel } from "./redis.js";
import { play } from "./round.js";
import { Traffic } from "./traffic.js";

const SETUPS = {
  nats: { brokerName: "nats", start: startNats },
  sentinel: { brokerName: "redis", start: startSentinel },
  cluster: { brokerName: "redis", start: startCluster },
  postgres: { brokerName: "postgres", start: startPostgres },
};

const { WINGBEAT_CAMPAIGN_SETUP: chosen, WINGBEAT_CAMPAIGN_SEED, WINGBEAT_CAMPAIGN_SECONDS } = process.env;
const seed = Number(WINGBEAT_CAMPAIGN_SEED ?? randomInt(2 ** 31));
const seconds = Number(WINGBEAT_CAMPAIGN_SECONDS ?? 60);
assert.ok(Number.isInteger(seed), "expected a whole number in WINGBEAT_CAMPAIGN_SEED");
assert.ok(seconds > 0, "expected a number above 0 in WINGBEAT_CAMPAIGN_SECONDS");
assert.ok(!chosen || chosen in SETUPS, `expected one of ${Object.keys(SETUPS)} in WINGBEAT_CAMPAIGN_SETUP`);

const BOARDS = 6;

/** The time for the start and for the last round, in seconds. */
const RESERVE = 300;

for (const [name, { brokerName, start }] of Object.entries(SETUPS)) {
  const skip = chosen === name ? ALL_BROKERS.find((one) => one.name === brokerName).skip : "needs WINGBEAT_CAMPAIGN_SETUP";
  test(`histories and rooms keep their promise under faults: ${name}`, { skip, timeout: (seconds + RESERVE) * 1_000 }, async (t) => {
    const log = (line) => console.log(`${new Date().toISOString()} ${name}: ${line}`);
    log(`seed ${seed}, ${seconds} s`);
    const broker = await start(t);
    const nodes = await startNodes(t, broker.name, broker.url, { options: broker.options });
    const [traffic, boards] = await Promise.all([
      Traffic.start(t, nodes.cluster, broker.sqlUrl),
      Boards.open(t, nodes, BOARDS),
    ]);
    const known = Object.keys(brokerFaults(broker));
    const kinds = process.env.WINGBEAT_CAMPAIGN_FAULTS?.split(",") ?? known;
    assert.ok(kinds.every((kind) => known.includes(kind)), `expected some of ${known} in WINGBEAT_CAMPAIGN_FAULTS`);
    const plan = rounds(seed, kinds, Object.keys(nodeFaults(traffic)));
    const [played, failed] = [[], []];
    let slowest = 0;
    for (const end = performance.now() + seconds * 1_000; performance.now() < end && !t.signal.aborted; ) {
      const round = plan.next().value;
      const number = played.push(`round ${played.length + 1}: ${describe(round)}`);
      log(played.at(-1));
      const { problems, took } = await play(round, broker, traffic, boards).catch((error) => {
        return { problems: [`the faults did not end: ${error.message} (${error.cause?.message})`], took: 0 };
      });
      slowest = Math.max(slowest, Math.round(took));
      log(`round ${number} ${problems.length > 0 ? "FAILED" : "passed"} after ${Math.round(took)} ms; ${traffic.ledger}`);
      for (const problem of problems.slice(0, 8)) log(`  ${problem}`);
      if (problems.length > 0) failed.push(`round ${number} failed: ${problems[0]}`);
    }
    log(`${failed.length} of ${played.length} rounds failed; slowest recovery ${slowest} ms; ${traffic.ledger}`);
    await boards.check().catch((error) => failed.push(`the rooms are wrong: ${error.message}`));
    log(`${boards}`);
    const again = `WINGBEAT_CAMPAIGN_SETUP=${name} WINGBEAT_CAMPAIGN_SEED=${seed}`;
    assert.ok(failed.length === 0, [again, ...failed, ...played].join("\n"));
  });
}
