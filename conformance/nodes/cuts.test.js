// Tests that all clients receive every message once and in order, although their connections to one node are cut at
// random.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { skipIfChosen } from "../kit/brokers.js";
import { FaultyProxy } from "../kit/proxy.js";
import { Node } from "./cluster.js";
import { Listener, RustListener, Speaker } from "./fleet.js";

/** A short test by default. With WINGBEAT_ALL, its size is realistic. */
const { clients, topics, perSecond, seconds } = process.env.WINGBEAT_ALL
  ? { clients: 1_000, topics: 100, perSecond: 200, seconds: 120 }
  : { clients: 100, topics: 10, perSecond: 100, seconds: 5 };

/** The maximum number of bytes to a client before its connection is cut: about 40 messages. */
const CUT_WITHIN = 4_000;

/** The timeout for the last messages, in milliseconds. */
const PATIENCE = 30_000;

test("clients that are cut off at random miss nothing", { skip: skipIfChosen, timeout: 300_000 }, async (t) => {
  const node = await Node.run([]);
  t.after(() => node.stop("SIGKILL"));
  const proxy = await FaultyProxy.start(node.address, t);
  const names = Array.from({ length: topics }, (_, index) => `log:${index}`);
  const program = process.env.WINGBEAT_BINARY;
  if (!program) throw new Error("WINGBEAT_BINARY must name the program wingbeat; `cargo xtask test nodes` does");
  // Only every tenth client is the Rust client, because each of those is a process.
  const listeners = Array.from({ length: clients }, (_, index) => {
    const topic = names[index % topics];
    return index < clients / 10
      ? new RustListener(program, proxy.address, topic)
      : new Listener(index, proxy.address, topic);
  });
  t.after(() => {
    for (const listener of listeners) listener.leave();
  });
  await Promise.all(listeners.map(({ joined }) => joined));
  proxy.cutWithin(CUT_WITHIN);

  const speaker = await Speaker.start(node.address, names);
  const count = (seconds * perSecond) / topics;
  const said = new Map();
  const speak = async (/** @type {string} */ topic) => {
    for (let n = 1; n <= count; n += 1) {
      await Promise.all([speaker.say(topic, n), pause((1_000 * topics) / perSecond)]);
      said.set(topic, n);
    }
  };
  await Promise.all(names.map(speak));

  const all = Promise.all(listeners.map((listener) => listener.hears(said.get(listener.topic))));
  await Promise.race([all, pause(PATIENCE)]);
  const faults = listeners.map((listener) => listener.fault(said.get(listener.topic))).filter(Boolean);
  assert.deepEqual(faults.slice(0, 10), []);
  // The call of `cutWithin` has cut all connections once, which does not count.
  assert.ok(proxy.cuts > clients / 10, `only ${proxy.cuts} connections were cut off later`);
  const total = [...said.values()].reduce((sum, last) => sum + last);
  t.diagnostic(`${clients} clients heard ${total} messages of ${topics} topics over ${proxy.cuts} cuts`);
});
