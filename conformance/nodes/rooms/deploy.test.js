// Replaces each of three nodes twice, while their rooms are busy.

import assert from "node:assert/strict";
import { test } from "node:test";

import { brokersFor } from "../../kit/brokers.js";
import { Boards } from "./boards.js";

const count = process.env.WINGBEAT_ALL ? 300 : 30;

const REPLACEMENTS = 6;

/** The longest time between two confirmed calls of a room, in milliseconds. */
const MAX_PAUSE = 2_000;

for (const { name, skip } of brokersFor(["nats"])) {
  test(`a rolling deploy on ${name} loses no change and pauses rooms briefly`, { skip, timeout: 300_000 }, async (t) => {
    const boards = await Boards.start(t, name, { count });
    const { cluster } = boards;
    for (let replaced = 0; replaced < REPLACEMENTS; replaced += 1) {
      const [old] = cluster.nodes;
      await cluster.add();
      cluster.remove(old);
      await old.stop();
      await boards.confirm(4);
    }
    await boards.recover();
    await boards.check();
    const longest = Math.round(Math.max(...boards.all.map(({ ledger }) => ledger.longestPause)));
    t.diagnostic(`${boards}; the longest pause was ${longest} ms`);
    assert.ok(longest <= MAX_PAUSE, `expected a pause of at most ${MAX_PAUSE} ms, got ${longest} ms`);
  });
}
