// Tests broadcasts to several topics, and how a backend finds out what became of them.

import assert from "node:assert/strict";
import { test } from "node:test";
import { isDeepStrictEqual } from "node:util";

import { Broker, brokersFor, optionOf } from "../../kit/brokers.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, call, serve, sign } from "./server.js";
import { User } from "./user.js";

test("a broadcast reaches all its topics or none, and the log and the history show it", limit, async (t) => {
  const node = await serve(t, "--allow inbox:* --allow news --history inbox:*=5/1h", { RUST_LOG: "info,wingbeat_channels::api=debug" });
  const user = await User.connect(node, sign({ sub: "7" }));
  const topics = ["inbox:7", "news"];
  for (const topic of topics) assert.equal((await user.join(topic)).status, "ok");
  assert.deepEqual(await api(node, "broadcast", { topics: [], event: "note" }), { sent: 0 });
  assert.deepEqual(await api(node, "batch", { messages: [] }), { sent: 0 });
  assert.equal((await call(node, "broadcast", { topics: [...topics, ""], event: "note" })).status, 400);
  assert.equal((await call(node, "broadcast", { topics, event: "note", payload: { text: "x".repeat(300_000) } })).status, 413);
  const start = Date.now();
  for (const payload of [[], undefined]) {
    assert.deepEqual(await api(node, "broadcast", { topics, event: "note", payload }, { "idempotency-key": "1" }), { sent: 2 });
  }
  await api(node, "broadcast", { topics, event: "end" });
  for (const topic of topics) {
    await user.first(topic, "end");
    assert.deepEqual(user.all(topic, "note"), [{}]);
    await node.untilPrints(new RegExp(`got a broadcast topic="${topic}" event="end" bytes=2`));
  }

  const limits = { max_messages: 5, max_age_ms: 3_600_000 };
  const { last_at_ms } = (await api(node, "topic?topic=inbox:7")).history;
  assert.ok(start <= last_at_ms && last_at_ms <= Date.now() + 1);
  for (const [topic, members, history] of [
    ["inbox:7", 1, { messages: 2, last_event: "end", last_at_ms, ...limits }],
    ["inbox:*", 0, { messages: 0, last_event: null, last_at_ms: null, ...limits }],
    ["news", 1, null],
    ["7", 0, null],
  ]) {
    assert.deepEqual(await api(node, `topic?topic=${topic}`), { members, history });
  }
  for (const query of ["", "topic=", "topic=phx_revoked:7"]) assert.equal((await call(node, `topic?${query}`)).status, 400);
});

for (const { name, skip } of brokersFor(["nats"])) {
  test(`the members of all nodes count, and a silent node is named: ${name}`, { ...limit, skip }, async (t) => {
    const broker = await Broker.start(t, name);
    const relay = await FaultyProxy.start(broker.url, t);
    const start = (/** @type {string} */ url) => serve(t, `--public news ${optionOf(name)} ${url}`);
    const [first, second] = await Promise.all([broker.url, relay.reroute(broker.url)].map(start));
    for (const node of [first, second, second]) await (await User.connect(node)).join("news");
    const ask = () => api(first, "topic?topic=news");
    await eventually("both nodes answer", async () => isDeepStrictEqual(await ask(), { members: 3, history: null }));
    relay.refuse();
    const { members, unanswered } = await ask();
    assert.deepEqual([members, unanswered.length], [1, 1]);
    await eventually("the other node refuses", async () => (await call(second, "topic?topic=news")).status === 503);
    relay.restore();
    await eventually("it counts again", async () => (await api(second, "topic?topic=news")).members === 3);
  });
}

test("a join of a pattern succeeds, and the log warns of it", limit, async (t) => {
  const server = await serve(t, "--public prices:*");
  const user = await User.connect(server);
  for (const topic of ["prices:a*b", "prices:*"]) assert.equal((await user.join(topic)).status, "ok");
  assert.match(await server.untilPrints(/a join takes no patterns.*/), /topic="prices:\*"/);
});
