// Tests that `wingbeat.broadcast` sends a message once if its transaction commits, and never otherwise, while nodes are
// killed and PostgreSQL restarts and crashes. See ../README.md.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Broker, brokersFor } from "../../../kit/brokers.js";
import { eventually } from "../../../kit/wait.js";
import { Cluster } from "../cluster.js";
import { Listener } from "../fleet.js";
import { spareTime } from "../spare-time.js";
import { faultsOf } from "./ledger.js";
import { topicOf, TOPICS, Writers } from "./writers.js";

/** The transactions around each of the ten faults, and how long one stays open, in milliseconds. */
const { perFault, openFor } = process.env.WINGBEAT_ALL
  ? { perFault: 10_000, openFor: 60_000 }
  : { perFault: 600, openFor: 8_000 };

const KILLS_WHILE_OPEN = 4;

/** The longest time from a commit to a connected client while the long transaction is open, in milliseconds. */
const MAX_DELAY = 2_000;

class Client extends Listener {
  events = [];
  arrivals = new Map();

  take(n) {
    this.events.push(n);
    this.arrivals.set(n, performance.now());
  }

  takeState(state) {
    super.takeState(state);
    if (state === "gap") this.events.push(state);
  }

  /** The transactions or changes that belong to the client's topic. */
  own(list) {
    return list.filter(({ row }) => topicOf(row) === this.topic);
  }
}

/** Joins each topic with each of the three client libraries. */
async function startClients(t, address) {
  const clients = Array.from({ length: 3 * TOPICS }, (_, index) => new Client(index, address, topicOf(index)));
  t.after(() => {
    for (const client of clients) client.leave();
  });
  await Promise.all(clients.map(({ joined }) => joined));
  return clients;
}

async function killNode(cluster) {
  const [node] = cluster.nodes;
  cluster.remove(node);
  await node.stop("SIGKILL");
  await cluster.add();
}

/** Waits until the clients have each commit that a writer was told of. They must get no gap, and stay joined. */
async function untilDelivered(clients, writers) {
  const committed = writers.withOutcome("committed");
  for (const client of clients) {
    const owed = client.own(committed);
    await eventually(`${client.name} has all commits of ${client.topic}`, async () => {
      return client.states.length > 1 || owed.every(({ n }) => client.arrivals.has(n));
    });
    assert.deepEqual(client.states, ["new"], `${client.name}, whose node keeps running, was told ${client.states}`);
  }
}

/** A restart would end the long transaction, so only nodes fail while it is open. */
async function holdOpen(t, { cluster, writers, steady, moving }) {
  const long = await writers.open();
  const since = performance.now();
  for (let kills = 0; kills < KILLS_WHILE_OPEN; kills += 1) {
    await writers.run(perFault, openFor / KILLS_WHILE_OPEN, () => killNode(cluster));
  }
  await untilDelivered(steady, writers);
  assert.equal(writers.withOutcome("unknown").length, 0, "a killed node fails no transaction");
  const committed = writers.withOutcome("committed");
  const delays = steady
    .flatMap((client) => client.own(committed).map(({ n, endedAt }) => Math.round(client.arrivals.get(n) - endedAt)))
    .sort((a, b) => a - b);
  t.diagnostic(
    `while one transaction was open for ${Math.round(performance.now() - since)} ms, ${committed.length} commits ` +
      `arrived after ${delays[delays.length >> 1]} ms at the median, and ${delays.at(-1)} ms at most`,
  );
  const late = steady.flatMap((client) => client.own(committed).filter(({ n, endedAt }) => spareTime(endedAt, client.arrivals.get(n)) > MAX_DELAY));
  assert.equal(late.length, 0, `expected a delay of at most ${MAX_DELAY} ms of spare time, got up to ${delays.at(-1)} ms`);
  assert.ok(![...steady, ...moving].some(({ arrivals }) => arrivals.has(long.n)), "a message came before its commit");
  await long.commit();
  await untilDelivered(steady, writers);
}

async function breakDatabase({ broker, cluster, writers, steady }) {
  const restart = () => broker.restart();
  const crash = () => broker.kill().then(() => broker.start());
  const withNode = (fault) => () => Promise.all([fault(), killNode(cluster)]);
  for (const fault of [restart, crash, withNode(restart), withNode(crash), () => killNode(cluster), crash]) {
    await writers.run(perFault, 0, fault);
    await untilDelivered(steady, writers);
  }
}

async function check(t, { writers, steady, moving }) {
  const clients = [...steady, ...moving];
  // A last message in each topic comes after all that is still under way, also after what must not come.
  for (let row = 0; row < TOPICS; row += 1) await (await writers.open(row)).commit();
  await untilDelivered(steady, writers);
  const changes = await writers.changes();
  for (const client of clients) {
    const faults = () => faultsOf(client.events, client.own(changes)).slice(0, 10);
    // After a timeout, the assertion says what is wrong.
    await eventually("the client has caught up", async () => faults().length === 0).catch(() => {});
    assert.deepEqual(faults(), [], `${client.name} in ${client.topic} ${faults().join("; ")}`);
  }

  const count = (outcome) => writers.withOutcome(outcome).length;
  const told = (state) => moving.flatMap(({ states }) => states).filter((one) => one === state).length;
  const received = (list) => list.reduce((sum, { arrivals }) => sum + arrivals.size, 0);
  t.diagnostic(
    `${writers.transactions.length} transactions: ${count("committed")} committed, ${count("rolled back")} rolled back, ` +
      `${count("unknown")} without an answer, of which ${changes.length - count("committed")} were committed`,
  );
  t.diagnostic(`${steady.length} clients stayed connected: ${received(steady)} messages, no gap`);
  t.diagnostic(
    `${moving.length} clients lost their nodes: ${received(moving)} messages, ` +
      `${told("recovered")} recoveries, ${told("gap")} gaps`,
  );
  assert.ok(count("unknown") > 0, "the faults have interrupted transactions");
  assert.ok(told("recovered") >= moving.length + told("gap"), "most clients of killed nodes recover without a gap");
}

for (const { name, skip } of brokersFor(["postgres"], ["postgres", "pgbouncer"])) {
  test(`a broadcast on ${name} arrives once if its transaction commits`, { skip, timeout: 900_000 }, async (t) => {
    const broker = await Broker.start(t, name);
    const cluster = await Cluster.start(t, 2, name, broker.url);
    // This node is never killed, and the load balancer does not use it.
    const survivor = await cluster.launch();
    await survivor.untilReady();
    const [steady, moving] = [await startClients(t, survivor.address), await startClients(t, cluster.address)];
    const parts = { broker, cluster, steady, moving, writers: await Writers.start(t, broker.url) };
    await holdOpen(t, parts);
    await breakDatabase(parts);
    await check(t, parts);
  });
}
