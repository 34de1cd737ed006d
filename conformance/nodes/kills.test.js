// Kills a node or the broker under load. The tests hold the table "What happens when something fails" in
// docs/guide/nodes.md.

import assert from "node:assert/strict";
import { test } from "node:test";

import { brokersFor } from "../kit/brokers.js";
import { Load } from "./load.js";

/** How many messages each topic gets before and after a kill. */
const MESSAGES = 5;

const timeout = 180_000;

/** Starts the load, then kills the broker while messages are under way, and starts it again. */
async function restartUnderLoad(t, name) {
  const load = await Load.start(t, name);
  await load.sends(MESSAGES);
  await load.broker.kill();
  await load.broker.start();
  return load;
}

for (const { name, skip } of brokersFor(["nats"])) {
  test(`a killed node on ${name} loses only what it has not confirmed`, { skip, timeout }, async (t) => {
    const load = await Load.start(t, name);
    const node = await load.sends(MESSAGES);
    await Promise.all([node.stop("SIGKILL"), load.avoid(node)]);
    await load.sends(MESSAGES);
    await load.finish();
    assert.deepEqual(load.faults(), []);
    assert.ok(load.recovered > load.listeners.length / 6, `${load}`);
    t.diagnostic(`${load}`);
  });
}

for (const { name, skip } of brokersFor(["nats", "pgbouncer"], ["nats", "postgres", "pgbouncer"])) {
  test(`a killed broker with files loses and doubles nothing: ${name}`, { skip, timeout }, async (t) => {
    const load = await restartUnderLoad(t, name);
    await load.sends(MESSAGES);
    await load.finish();
    assert.deepEqual(load.faults(), []);
    assert.equal(load.unconfirmed.size, 0);
    t.diagnostic(`${load}`);
  });
}

for (const { skip } of brokersFor(["redis"], ["redis"])) {
  test("after a killed Redis without files, all are told of a gap and get what follows", { skip, timeout }, async (t) => {
    const load = await restartUnderLoad(t, "redis");
    await Promise.all(load.listeners.map((listener) => listener.isTold("gap")));
    const before = new Map(load.said);
    await load.sends(MESSAGES);
    await load.finish();
    for (const { name, topic, heard } of load.listeners) {
      const after = before.get(topic);
      const expected = Array.from({ length: load.said.get(topic) - after }, (_, index) => after + 1 + index);
      const later = heard.filter((n) => n > after);
      assert.deepEqual(later, expected, name);
    }
    t.diagnostic(`${load}`);
  });
}
