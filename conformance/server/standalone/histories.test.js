// Tests what operators and clients learn when a history loses messages: because it is full, or with the broker's data.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Broker } from "../../kit/brokers.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, serve } from "./server.js";
import { User } from "./user.js";

/** @param {number} length */
const range = (length) => Array.from({ length }, (_, index) => index);

for (const hasBroker of [false, true]) {
  test(`each full history warns once, and counts what it drops, ${hasBroker ? "with" : "without"} a broker`, limit, async (t) => {
    const broker = hasBroker ? `--redis ${(await Broker.start(t, "redis")).url}` : "";
    const histories = "--history few:*=2/5m/64KiB --history a:*=100/5m/64KiB --history b:*=100/1h/64KiB";
    const server = await serve(t, `--public few:* --public a:* --public b:* --metrics 0 ${histories} ${broker}`);
    const metrics = await server.untilPrints(/^metrics at (\S+)/);
    // Each history has space for six of these ten messages.
    for (const topic of ["few:1", "a:1", "b:1"]) {
      await api(server, "batch", { messages: range(10).map(() => ({ topic, event: "e", payload: { text: "x".repeat(10_000) } })) });
    }

    await server.untilPrints(/a history is full.* --history .*pattern="a:\*" kept_for=\d+s max_age=300s max_bytes=65536/);
    await server.untilPrints(/a history is full.*pattern="b:\*" kept_for=\d+s max_age=3600s/);
    assert.deepEqual(server.output.match(/(?<=a history is full.*pattern=")[^"]+/g), ["a:*", "b:*"]);
    const counted = /^wingbeat_channels_history_evictions_total 8$/m;
    await eventually("the metric counts both histories", async () => counted.test(await (await fetch(metrics)).text()));
  });
}

test("after a loss, each of many members gets a gap before its topic's next message and a new position", limit, async (t) => {
  const broker = await Broker.start(t, "redis");
  const server = await serve(t, `--public doc:* --history doc:* --redis ${broker.url}`, { WINGBEAT_THREADS: "1" });
  // These are the members of several turns.
  const topics = range(50).map((number) => `doc:${number}`);
  const users = await Promise.all(range(70).map(() => User.connect(server)));
  await Promise.all(users.flatMap((user) => topics.map((topic) => user.join(topic, { phx_history: {} }))));
  await api(server, "broadcast", { topic: "doc:0", event: "before", payload: {} });
  await Promise.all(users.map((user) => user.first("doc:0", "before")));

  await broker.kill();
  await broker.erase();
  await broker.start();
  /** @param {{ state?: string }} payload */
  const isGap = ({ state }) => state === "gap";
  await Promise.any(users.map((user) => user.first("doc:49", "phx_history", isGap)));
  const sent = api(server, "broadcast", { topic: "doc:0", event: "after", payload: {} });
  const check = async (/** @type {User} */ user) => {
    await eventually("a heartbeat gets a position", async () => (await user.push("phoenix", "heartbeat")).at);
    for (const topic of topics) assert.ok(user.all(topic, "phx_history").some(isGap), topic);
    await user.first("doc:0", "after");
    const heard = user.heard.filter(({ topic }) => topic === "doc:0").map(({ event, payload }) => payload.state ?? event);
    assert.deepEqual(heard.slice(0, 3), ["new", "before", "gap"]);
  };
  await Promise.all([sent, ...users.map(check)]);
});
