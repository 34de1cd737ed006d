// Tests that distant nodes keep up with the shared log. A near node writes it, with calls that each have an
// Idempotency-Key, because a node never merges such calls into one entry.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { test } from "node:test";

import { Broker, optionOf } from "../../kit/brokers.js";
import { limit } from "../../kit/wait.js";
import { API_KEY, serve } from "../../server/standalone/server.js";
import { User } from "../../server/standalone/user.js";
import { BROKERS, expectWithin, linkTo, upTo } from "./distance.js";

const ROUND_TRIPS = [20, 260];
const BURST = 10_000;
const ENTRIES = 12_000;
const CALLERS = 100;
const TOPIC = "feed:1";

/** The history keeps all messages, so the nodes have nothing to compact. */
const FLAGS = `--public feed:* --history feed:*=${ENTRIES}/10m`;

/** Sends a command to NATS or Redis, and returns the first line of the answer that matches. */
async function ask({ port }, command, pattern) {
  const socket = connect(port, "127.0.0.1");
  socket.write(command);
  try {
    for await (const line of createInterface({ input: socket })) if (pattern.test(line)) return line;
  } finally {
    socket.destroy();
  }
}

/** Asks the broker how many entries the shared log has now. */
async function countEntries(name, broker) {
  if (name === "redis") return Number((await ask(broker, "XLEN wingbeat:{default}:log:entries\r\n", /^:/)).slice(1));
  if (name !== "nats") return Number(await broker.sql("SELECT count(*) FROM wingbeat.log"));
  const request = "CONNECT {}\r\nSUB answer 1\r\nPUB $JS.API.STREAM.INFO.wingbeat-default answer 0\r\n\r\n";
  return JSON.parse(await ask(broker, request, /^\{/)).state.messages;
}

/** Broadcasts the numbers from `first` to before `end`. Each caller pipelines its calls, which `fetch` cannot do. */
async function broadcast(node, first, end) {
  const request = (n) => {
    const body = JSON.stringify({ topic: TOPIC, event: "said", payload: { n } });
    const fields = [`Authorization: Bearer ${API_KEY}`, `Idempotency-Key: ${n}`, `Content-Length: ${body.length}`];
    if (n + CALLERS >= end) fields.push("Connection: close");
    return ["POST /api/broadcast HTTP/1.1", "Host: node", ...fields, "", body].join("\r\n");
  };
  const call = async (caller) => {
    const numbers = upTo(end).filter((n) => n >= first && n % CALLERS === caller);
    const socket = connect(node.port, "127.0.0.1");
    socket.write(numbers.map(request).join(""));
    const statuses = [...(await text(socket)).matchAll(/HTTP\/1\.1 (\d+)/g)].map(([, status]) => status);
    assert.deepEqual(statuses, Array(numbers.length).fill("200"));
  };
  await Promise.all(upTo(CALLERS).map(call));
}

/** Joins the topic. `hears` waits for this many messages, and returns their numbers. */
async function listen(t, node, history = {}) {
  const user = await User.connect(node);
  const heartbeats = setInterval(() => user.push("phoenix", "heartbeat"), 20_000);
  t.after(() => clearInterval(heartbeats));
  assert.equal((await user.join(TOPIC, { phx_history: history })).status, "ok");
  let count = 0;
  user.socket.on("message", (data) => {
    if (data.includes('"said"')) count += 1;
  });
  count = user.all(TOPIC, "said").length;
  return async (expected) => {
    while (count < expected) await once(user.socket, "message");
    assert.deepEqual(user.all(TOPIC, "phx_history").filter(({ state }) => state === "gap"), []);
    return user.all(TOPIC, "said").map(({ n }) => n);
  };
}

for (const { name, skip } of BROKERS) {
  test(`the shared log on ${name}`, { skip, concurrency: true, ...limit }, async (t) => {
    const broker = await Broker.start(t, name);
    const start = (t, url) => serve(t, `${FLAGS} ${optionOf(name)} ${url}`, { WINGBEAT_API_RATE: "off", WINGBEAT_THREADS: "1" });
    const startAt = async (t, roundTrip) => start(t, (await linkTo(t, broker, roundTrip)).reroute(broker.url));
    const atEachDistance = (rule, run) =>
      Promise.all(ROUND_TRIPS.map((roundTrip, index) => t.test(`at ${roundTrip} ms, ${rule}`, (t) => run(t, roundTrip, index))));

    const near = await start(t, broker.url);
    const nearHears = await listen(t, near);
    const running = await Promise.all(ROUND_TRIPS.map((roundTrip) => startAt(t, roundTrip)));
    const listeners = await Promise.all(running.map((node) => listen(t, node)));

    const before = await countEntries(name, broker);
    await broadcast(near, 0, BURST);
    const endedAt = performance.now();
    await atEachDistance(`a burst of ${BURST} entries is read within 5 s of its end`, async (t, _, index) => {
      const numbers = await listeners[index](BURST);
      const time = performance.now() - endedAt;
      assert.deepEqual(numbers, await nearHears(BURST));
      expectWithin(t, "the last message after the end of the burst", time, 5_000);
    });
    assert.ok((await countEntries(name, broker)) >= before + BURST, "each call is an entry");
    await Promise.all(running.map((node) => node.stop()));

    await broadcast(near, BURST, ENTRIES);
    const order = await nearHears(ENTRIES);
    for (const caller of upTo(CALLERS)) {
      const isOfCaller = (n) => n % CALLERS === caller;
      assert.deepEqual(order.filter(isOfCaller), upTo(ENTRIES).filter(isOfCaller));
    }
    await atEachDistance(`a new node is ready on ${ENTRIES} entries within 20 s`, async (t, roundTrip) => {
      const since = performance.now();
      const node = await startAt(t, roundTrip);
      const time = performance.now() - since;
      const hears = await listen(t, node, { last: ENTRIES });
      assert.deepEqual(await hears(ENTRIES), order);
      expectWithin(t, "ready after the start", time, 20_000);
    });
    assert.ok((await countEntries(name, broker)) >= ENTRIES, "no checkpoint has shortened the log");
  });
}
