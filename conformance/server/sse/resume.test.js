// Three clients follow three topics of two standalone servers, each client through an nginx of its own. Connections
// break at random bytes, the nodes are replaced, and nginx answers 502. The seed determines the messages and the cuts,
// but not their timing. `SEED=2` chooses others.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Broker, BROKERS } from "../../kit/brokers.js";
import { holdAddress } from "../../kit/port.js";
import { randomNumbers } from "../../kit/random.js";
import { PATIENCE } from "../../kit/wait.js";
import { untilEach } from "../../cluster/promises/until.js";
import { api, serve, sign } from "../standalone/server.js";
import { inChromium, inPython, withCurl } from "./readers.js";
import { Route } from "./route.js";

const SEED = Number(process.env.SEED ?? 1);
const TOPICS = ["feed:orders", "feed:news", "feed:prices"];

/** The messages that the history keeps of each topic. A round has no more, so only the last test may cause a gap. */
const KEPT = 1_000;
const ROUND = { messages: 1_000, batch: 25 };

/** The padding of a message. So a round has at least `ROUND_BYTES`, and a cut within that length is sure to happen. */
const TEXT = "x".repeat(200);
const ROUND_BYTES = ROUND.messages * TEXT.length;

/** The rounds with cuts, before and after the deploy. Each of the two nodes adds a round, which makes 10,000 messages. */
const CUTS = ["client", "node", "client", "node"];

/** What one client has received. */
class Reader {
  /** For each topic: the numbers of its messages, and "gap" for each notice of one. */
  received = Object.fromEntries(TOPICS.map((topic) => [topic, []]));
  /** The topics whose position it has. */
  joined = new Set();
  /** The states of the first topic's history, one for each stream. */
  states = [];
  /** The messages that the server has announced as missed. */
  replayed = 0;

  constructor(name, route) {
    this.name = name;
    this.route = route;
  }

  handle({ topic, event, payload }) {
    if (event === "said") this.received[topic].push(payload.n);
    if (event !== "phx_history" || !payload.state) return;
    this.joined.add(topic);
    if (payload.state === "gap") this.received[topic].push("gap");
    if (topic === TOPICS[0]) this.states.push(payload.state);
    this.replayed += payload.missed ?? 0;
  }
}

/** The nodes, the readers, and the backend that sends to them. */
class Run {
  below = randomNumbers(SEED);
  /** What each reader must receive, in the form of `Reader.received`. */
  expected = Object.fromEntries(TOPICS.map((topic) => [topic, []]));
  sent = 0;

  async start(t) {
    const nats = await Broker.start(t, "nats");
    const addresses = [await holdAddress(), await holdAddress()];
    const flags = `--allow feed:* --history feed:*=${KEPT}/1h --nats ${nats.url}`;
    this.startNode = (index) => serve(t, `--listen ${addresses[index]} ${flags}`, { PORT: undefined });
    this.nodes = await Promise.all([0, 1].map(this.startNode));
    const query = new URLSearchParams(TOPICS.map((topic) => ["topic", topic]));
    const starting = Object.entries({ Chromium: inChromium, curl: withCurl, Python: inPython }).map(async ([name, start]) => {
      const reader = new Reader(name, await Route.start(t, addresses));
      const url = `${reader.route.url}/socket/sse?${query}`;
      await start(t, { url, token: () => sign({ sub: name }), onEvent: (envelope) => reader.handle(envelope) });
      return reader;
    });
    this.readers = await Promise.all(starting);
    await untilEach(this.readers, "client has joined all topics", ({ joined }) => joined.size === TOPICS.length);
    return this;
  }

  /** Sends messages to random topics, by default through random nodes. */
  async send(count, { topics = TOPICS, nodes = this.nodes } = {}) {
    for (let left = count; left > 0; left -= ROUND.batch) {
      const messages = Array.from({ length: Math.min(left, ROUND.batch) }, () => {
        const topic = topics[this.below(topics.length)];
        this.sent += 1;
        this.expected[topic].push(this.sent);
        return { topic, event: "said", payload: { n: this.sent, text: TEXT } };
      });
      await api(nodes[this.below(nodes.length)], "batch", { messages });
    }
  }

  /** Waits until each reader has the last message of each topic, and compares all that it has received. */
  async check() {
    const isDone = ({ received }) => TOPICS.every((topic) => received[topic].at(-1) === this.expected[topic].at(-1));
    // If a message never arrives, the comparison says more than the wait.
    const hang = await untilEach(this.readers, "client gets the last messages", isDone).catch((error) => error);
    for (const { name, received } of this.readers) {
      for (const topic of TOPICS) {
        const [got, expected] = [received[topic], this.expected[topic]];
        const at = [...expected, undefined].findIndex((entry, index) => got[index] !== entry);
        const around = (list) => list.slice(Math.max(0, at - 2), at + 3);
        assert.ok(at < 0, `expected that ${name} gets ${around(expected)} in ${topic}, got ${around(got)}`);
      }
    }
    assert.ifError(hang);
  }

  /** Cuts each stream early in a round, and its next stream which resumes. */
  async cut(side) {
    const cuts = new Map(this.readers.map(({ route }) => [route, route.cuts + 2]));
    for (const { route } of this.readers) {
      route.cutAfter(side, [1 + this.below(ROUND_BYTES / 10), 1 + this.below((ROUND_BYTES * 9) / 10)]);
    }
    await this.send(ROUND.messages);
    await this.check();
    for (const { name, route } of this.readers) assert.equal(route.cuts, cuts.get(route), `the cuts of ${name}`);
  }

  /** Ends the streams, and calls `action` while nginx answers 502. An `EventSource` gives up at that status. */
  async whileRefused(action) {
    const before = new Map(this.readers.map(({ route }) => [route, route.badGateways]));
    for (const { route } of this.readers) route.refuse();
    await untilEach(this.readers, "client gets a 502", ({ route }) => route.badGateways > before.get(route));
    await action();
    for (const { route } of this.readers) route.restore();
  }

  /** Restarts a node. The other one takes messages while it drains, and while it starts. */
  async replace(index) {
    const send = () => this.send(ROUND.messages / 2, { nodes: [this.nodes[1 - index]] });
    const [status] = await Promise.all([this.nodes[index].stop("SIGTERM"), send()]);
    assert.equal(status, 0, "the exit status of the node");
    [this.nodes[index]] = await Promise.all([this.startNode(index), send()]);
    await this.check();
  }
}

const options = { skip: BROKERS.find(({ name }) => name === "nats").skip, timeout: 10 * PATIENCE };

test(`streams resume through nginx, seed ${SEED}`, options, async (t) => {
  const run = await new Run().start(t);
  const { readers, expected } = run;

  await t.test("a client catches up after the status 502, although it has had no message yet", async () => {
    await run.whileRefused(() => run.send(ROUND.batch));
    await run.check();
  });

  await t.test("each of 10,000 messages comes once and in order, despite cuts and a deploy", async () => {
    const earlier = run.sent;
    for (const reader of readers) reader.replayed = 0;
    for (const side of CUTS) await run.cut(side);
    const before = readers.map(({ states }) => states.length);
    for (const index of [0, 1]) await run.replace(index);
    for (const [index, { name, states }] of readers.entries()) {
      assert.ok(states.length > before[index], `the deploy has moved ${name} to another node`);
    }
    for (const side of CUTS) await run.cut(side);
    assert.equal(run.sent - earlier, 10_000);
    for (const { name, route, states, replayed } of readers) {
      assert.ok(replayed > 0, `${name} got messages from the history`);
      t.diagnostic(`${name}: ${route.cuts} cuts, ${states.length} streams, ${replayed} messages to catch up`);
    }
  });

  await t.test("only a topic that has overflowed reports a gap, even if its first report is cut off", async () => {
    const [overflowing, ...others] = TOPICS;
    const cuts = readers.map(({ route }) => route.cuts + 1);
    await run.whileRefused(async () => {
      await run.send(KEPT + 1, { topics: [overflowing] });
      await run.send(ROUND.messages, { topics: others });
      for (const { route } of readers) route.cutBefore('"gap"');
    });
    expected[overflowing].splice(-(KEPT + 1), KEPT + 1, "gap");
    await run.check();
    await run.send(ROUND.batch);
    await run.check();
    assert.deepEqual(readers.map(({ route }) => route.cuts), cuts);
  });
});
