// Tests that the checker covers the tables of the guide, and that the selection for CI covers each pair of values.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";

import { BROKERS, CLIENTS, PATHS, TRANSPORTS } from "./paths.js";
import { plan } from "./plan.js";

const guide = await readFile(new URL("../../../docs/guide/guarantees.md", import.meta.url), "utf8");

/** The promises on pushes have a section, not a row. */
const PUSHES = "Messages from a client";

test("the selection has a scenario for each row of the guide's tables, and for no other", () => {
  const lines = guide.match(/(^\|.*\n)+/gm).flatMap((table) => {
    const [head, , ...body] = table.trim().split("\n");
    assert.equal(head, "| | plain topic | history | room (in Rust) |", "the judge knows these kinds of topic");
    return body;
  });
  assert.ok(guide.includes(`\n## ${PUSHES}\n`));
  const rows = lines.map((line) =>
    line
      .split("|")[1]
      .trim()
      .replace(/^\[(.*)\]\(.*\)$/, "$1"),
  );
  assert.deepEqual(new Set(plan().map(({ scenario }) => scenario.row)), new Set([...rows, PUSHES]));
});

for (const isFull of [false, true]) {
  test(`the ${isFull ? "full plan" : "selection"} has each pair of a transport, one of its clients and a broker`, () => {
    const runs = plan({ isFull }).flatMap(({ broker, paths }) => paths.map(({ transport, type }) => [transport, type, broker]));
    const withBrokers = [...TRANSPORTS, ...CLIENTS].flatMap((first) => BROKERS.map((broker) => [first, broker]));
    for (const pair of [...PATHS.map(({ transport, type }) => [transport, type]), ...withBrokers]) {
      assert.equal(
        runs.some((run) => pair.every((value) => run.includes(value))),
        isFull || !pair.some(({ isOnlyInFullPlan }) => isOnlyInFullPlan),
        `whether a run has ${pair[0].name} with ${pair[1].name}`,
      );
    }
  });
}

test("the selection has each scenario, and the full plan has it on each broker that it can use", () => {
  const [selection, full] = [plan(), plan({ isFull: true })];
  for (const scenario of new Set(full.map(({ scenario }) => scenario))) {
    const brokersIn = (runs) =>
      new Set(runs.filter((run) => run.scenario === scenario).map(({ broker }) => broker.name));
    assert.ok(brokersIn(selection).size > 0, scenario.name);
    if (scenario.few) assert.deepEqual(brokersIn(selection), new Set(scenario.few), scenario.name);
    if (!scenario.needs) assert.equal(brokersIn(full).size, BROKERS.length, scenario.name);
  }
});
