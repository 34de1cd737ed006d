// Tests a rolling deployment under load: the nodes are replaced one after the other, and all clients receive every
// message once and in order.

import assert from "node:assert/strict";
import { test } from "node:test";

import { brokersFor } from "../kit/brokers.js";
import { Load } from "./load.js";

/** How many nodes are replaced, and how many messages each topic gets between two of them. */
const { replacements, between } = process.env.WINGBEAT_ALL
  ? { replacements: 6, between: 15 }
  : { replacements: 3, between: 3 };

for (const { name, skip } of brokersFor(["redis", "postgres", "pgbouncer"])) {
  test(`a rolling deploy on ${name} loses and doubles nothing`, { skip, timeout: 600_000 }, async (t) => {
    const load = await Load.start(t, name);
    for (let replaced = 0; replaced < replacements; replaced += 1) {
      await load.sends(between);
      const [old] = load.cluster.nodes;
      await load.use(await load.cluster.add());
      await load.avoid(old);
      const took = await old.stop();
      assert.ok(took < 10_000, `a node took ${took} ms to leave`);
    }
    await load.sends(between);
    await load.finish();
    assert.deepEqual(load.faults(), []);
    assert.equal(load.unconfirmed.size, 0);
    assert.ok(load.recovered > load.listeners.length / 2, `${load}`);
    t.diagnostic(`${load}`);
  });
}
