// The timer that closes idle connections.

import assert from "node:assert/strict";
import { test } from "node:test";

import { poolOf } from "../../backend/node_pool.js";

test("one timer closes the idle connections, and does not repeat while others are busy", (t) => {
  const idle = { destroy: t.mock.fn() };
  class Agent {
    sockets = { origin: [{}] };
    freeSockets = { origin: [idle] };
  }
  t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
  const pool = poolOf("origin", Agent);
  pool.freshAgent();
  idle.destroy.mock.resetCalls();
  for (const [ms, closed] of [[89_000, 0], [1000, 1], [600_000, 1]]) {
    t.mock.timers.tick(ms);
    assert.equal(idle.destroy.mock.callCount(), closed);
  }
});
