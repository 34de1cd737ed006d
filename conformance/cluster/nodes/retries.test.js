// Tests that each client gets the messages of an API call once, if the backend retries the call on another node.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Broker, brokersFor, optionOf } from "../../kit/brokers.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, serve, sign } from "../../server/standalone/server.js";
import { User } from "../../server/standalone/user.js";
import { startCluster } from "./campaign/redis.js";
import { CLUSTER, Node } from "./cluster.js";

/** @typedef {import("node:test").TestContext} TestContext */
/** @typedef {import("../../kit/program.js").Program} Program */
/** @typedef {{ route: string, body: object, topics: string[] }} Call */

const TOPICS = ["plain:a", "plain:b", "kept:a"];

/** A call of each kind that reaches only plain topics. @param {string} event @returns {Call[]} */
function plainCalls(event) {
  const [a = "", b = ""] = TOPICS;
  return [
    { route: "broadcast", body: { topic: a, event: `${event} single` }, topics: [a] },
    { route: "broadcast", body: { topics: [a, b], event: `${event} list` }, topics: [a, b] },
    batch([b, b], `${event} batch`),
  ];
}

/** @param {string} event */
const allCalls = (event) => [...plainCalls(event), batch(TOPICS, `${event} mixed`)];

/** @param {string[]} topics @param {string} event @returns {Call} */
function batch(topics, event) {
  return { route: "batch", body: { messages: topics.map((topic) => ({ topic, event })) }, topics };
}

/** Makes the calls, each with its own key, and expects 200. @param {Program} node @param {Call[]} calls */
function send(node, calls) {
  return Promise.all(calls.map(({ route, body }) => api(node, route, body, { "idempotency-key": JSON.stringify(body) })));
}

/** The number of messages of `calls`. @param {Call[]} calls */
const countOf = (calls) => calls.flatMap(({ topics }) => topics).length;

/** The number of messages that `user` has got from the calls for `event`. @param {User} user @param {string} event */
const heard = (user, event) => user.heard.filter((it) => it.event.startsWith(`${event} `)).length;

let lastRound = 0;

/**
 * Checks that each user has each message of `calls` once, after all that `nodes` have sent so far has arrived.
 * @param {Program[]} nodes
 * @param {User[]} users
 * @param {string} event
 * @param {Call[]} calls
 */
async function expectOnce(nodes, users, event, calls) {
  for (const node of nodes) {
    // Each kind of call has its own path through the broker, and keeps its order on that path.
    const end = `end${++lastRound}`;
    await send(node, allCalls(end));
    await eventually("the last calls arrive", () => users.every((user) => heard(user, end) >= countOf(allCalls(end))));
  }
  assert.deepEqual(
    users.map((user) => heard(user, event)),
    users.map(() => countOf(calls)),
    event,
  );
}

/** @param {TestContext} t @param {string} flags */
async function startNode(t, flags) {
  const node = await serve(t, `--allow plain:* --allow kept:* --history kept:* --cluster ${CLUSTER} ${flags}`);
  const user = await User.connect(node, sign({ sub: "ann" }));
  for (const topic of TOPICS) assert.equal((await user.join(topic)).status, "ok");
  return { node, user };
}

/**
 * @param {TestContext} t
 * @param {string} flags
 * @param {{ flags: string, proxy: FaultyProxy }} [link] the first node's own link to the broker
 */
async function retryElsewhere(t, flags, link) {
  const [first, second, third] = await Promise.all([startNode(t, link?.flags ?? flags), startNode(t, flags), startNode(t, flags)]);
  const nodes = [first.node, second.node, third.node];
  const users = [first.user, second.user, third.user];

  await Promise.all([...nodes, ...nodes].map((node) => send(node, allCalls("concurrent"))));
  await expectOnce(nodes, users, "concurrent", allCalls("concurrent"));

  await Node.prototype.freeze.call(first.node);
  const unanswered = send(first.node, allCalls("frozen"));
  await send(second.node, allCalls("frozen"));
  first.node.child.kill("SIGCONT");
  await unanswered;
  await expectOnce(nodes, users, "frozen", allCalls("frozen"));

  await send(first.node, allCalls("sent"));
  await eventually("the first attempt arrives", () => heard(third.user, "sent") === countOf(allCalls("sent")));
  if (link) {
    link.proxy.silence();
    await send(first.node, plainCalls("unsent"));
  }
  await first.node.stop("SIGKILL");
  await send(second.node, [...allCalls("sent"), ...plainCalls("unsent")]);
  await expectOnce(nodes.slice(1), users.slice(1), "sent", allCalls("sent"));
  await expectOnce(nodes.slice(1), users.slice(1), "unsent", plainCalls("unsent"));
}

const NAME = "a retry on another node arrives once, whether the first node runs, is frozen or is killed";

for (const { name, skip } of brokersFor(["nats", "redis", "postgres"])) {
  for (const routing of name === "nats" ? ["", "--routing by-topic"] : [""]) {
    test(`${NAME}, on ${name} ${routing}`.trim(), { ...limit, skip }, async (t) => {
      const broker = await Broker.start(t, /** @type {import("../../kit/brokers.js").Name} */ (name));
      const proxy = await FaultyProxy.start(broker.port, t);
      const flags = (/** @type {string} */ url) => `${routing} ${optionOf(name)} ${url}`;
      await retryElsewhere(t, flags(broker.url), { flags: flags(proxy.reroute(broker.url)), proxy });
    });
  }
}

for (const { skip } of brokersFor(["redis"], ["redis"])) {
  test(`${NAME}, on the shards of a Redis Cluster`, { ...limit, skip }, async (t) => {
    const cluster = await startCluster(t);
    await cluster.untilWhole();
    await retryElsewhere(t, `--routing by-topic --redis ${cluster.url}`);
  });
}
