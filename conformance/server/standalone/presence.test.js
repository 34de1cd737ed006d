// Tests the limits of presence states, and states with the `watch` permission on two nodes.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Broker, brokersFor, optionOf } from "../../kit/brokers.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, serve, sign, startBackend } from "./server.js";
import { User } from "./user.js";

const TOPIC = "board:1";

test("a state may have half an emoji, as a push may, but only 16 levels of nesting", limit, async (t) => {
  const server = await serve(t, "--allow board:*=presence,send");
  const ann = await User.connect(server, sign({ sub: "ann" }));
  assert.equal((await ann.join(TOPIC)).status, "ok");

  const cut = "See you 😀".slice(0, -1);
  assert.equal((await ann.push(TOPIC, "phx_presence", { state: { [cut]: cut } })).status, "ok");
  await ann.first(TOPIC, "presence_diff", ({ joins }) => joins.ann?.metas[0].phx_state?.[cut] === cut);

  /** @param {number} levels */
  const nested = (levels) => JSON.parse(`${"[".repeat(levels)}"[[{"${"]".repeat(levels)}`);
  assert.equal((await ann.push(TOPIC, "phx_presence", { state: nested(16) })).status, "ok");
  const { reason } = await ann.push(TOPIC, "phx_presence", { state: nested(17) });
  assert.match(reason, /at most 16 levels of nesting/);
});

for (const { name, skip } of brokersFor(["nats"])) {
  test(`a state reaches a watcher on another node, and causes no online report: ${name}`, { ...limit, skip }, async (t) => {
    const broker = await Broker.start(t, name);
    const backend = await startBackend(t);
    const start = () => serve(t, `${optionOf(name)} ${broker.url} --allow board:*=watch --offline-after 1s`, backend.variables);
    const one = await start();
    const other = await start();
    const info = { name: "Ann".padEnd(4_085) };
    const ann = await User.connect(one, sign({ sub: "ann", info, topics: { [TOPIC]: ["presence", "send"] } }));
    const watcher = await User.connect(other, sign({ sub: "watcher" }));
    for (const user of [ann, watcher]) assert.equal((await user.join(TOPIC)).status, "ok");

    for (const state of ["first", "x".repeat(1_022), "last"]) {
      assert.equal((await ann.push(TOPIC, "phx_presence", { state })).status, "ok");
      const diff = await watcher.first(TOPIC, "presence_diff", ({ joins }) => joins.ann?.metas[0].phx_state === state);
      assert.equal(diff.joins.ann.metas[0].name, info.name);
    }
    const { presences } = await api(other, `presence?topic=${TOPIC}`);
    assert.deepEqual(Object.keys(presences), ["ann"]);
    assert.equal(presences.ann.metas[0].phx_state, "last");
    for (const { joins, leaves } of watcher.all(TOPIC, "presence_diff")) assert.ok(joins.ann || !leaves.ann, "Ann never leaves");

    // A wrong report about Ann would come before that of the watcher, who leaves afterwards.
    await eventually("both are online", () => backend.events().length >= 2);
    watcher.socket.close();
    await eventually("the watcher is offline", () => backend.events().includes("user.offline watcher"));
    assert.deepEqual(backend.events().toSorted(), ["user.offline watcher", "user.online ann", "user.online watcher"]);
  });
}
