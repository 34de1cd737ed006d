// Tests that a distant node sends and receives broadcasts without a history faster than one batch in a round trip.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Broker } from "../../kit/brokers.js";
import { limit } from "../../kit/wait.js";
import { User } from "../../server/standalone/user.js";
import { BROKERS, expectWithin, linkTo, startNodes, upTo } from "./distance.js";

const ROUND_TRIP = 260;
const TOPIC = "room:1";

/** Each fills a batch of the sender, and a call of PostgreSQL's `poll`. Together they fit into Redis's buffer. */
const COUNT = 24;
const TEXT = "x".repeat(530_000);

async function passBroadcasts(t, from, to) {
  const [sender, receiver] = await Promise.all([from, to].map((node) => User.connect(node)));
  t.after(() => {
    for (const { socket } of [sender, receiver]) socket.terminate();
  });
  for (const user of [sender, receiver]) assert.equal((await user.join(TOPIC)).status, "ok");
  const since = performance.now();
  for (const n of upTo(COUNT)) sender.push(TOPIC, "from", { n, text: TEXT });
  await receiver.first(TOPIC, "from", ({ n }) => n === COUNT - 1);
  const time = performance.now() - since;
  assert.deepEqual(receiver.all(TOPIC, "from").map(({ n }) => n), upTo(COUNT));
  expectWithin(t, `${COUNT} large broadcasts`, time, 0.75 * COUNT * ROUND_TRIP);
}

for (const { name, skip } of BROKERS) {
  test(`large broadcasts on ${name}, at ${ROUND_TRIP} ms`, { skip, ...limit }, async (t) => {
    const broker = await Broker.start(t, name);
    const link = await linkTo(t, broker, ROUND_TRIP);
    const [near, distant] = await startNodes(t, name, [broker.url, link.reroute(broker.url)]);
    await t.test("the distant node receives several in a round trip", (t) => passBroadcasts(t, near, distant));
    // On PostgreSQL, a connection carries one statement at a time.
    if (name === "nats" || name === "redis") {
      await t.test("the distant node sends several in a round trip", (t) => passBroadcasts(t, distant, near));
    }
  });
}
