// Pages with default options, on two nodes, while brokers lose their data, roles change, loads fail, links break and
// components come and go. No component gets a message twice or out of order. Once the disturbances end, every page must
// reach the right state by itself within a minute, and then send nothing but heartbeats.
//
// SEED changes the choices, CHURN_SECONDS the duration of the disturbances, and CHURN_PAGES the number of pages. The
// timing is real, so a seed doesn't repeat a run exactly. A failure prints the last CHURN_TRACE events of its topic.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { brokersFor } from "../../kit/brokers.js";
import { randomNumbers } from "../../kit/random.js";
import { limit } from "../../kit/wait.js";
import { inFlight } from "../../server/standalone/server.js";
import { Backend, TOPICS } from "./backend.js";
import { Disturbances } from "./disturbances.js";
import { findLack } from "./goal.js";
import { Page } from "./page.js";

const SEED = Number(process.env.SEED ?? 1);
const SECONDS = Number(process.env.CHURN_SECONDS ?? 20);
const PAGES = Number(process.env.CHURN_PAGES ?? 6);

const RECOVERY_MS = 60_000;
/** The longest delay before a rejoin, so a page that still retries one is noticed. */
const QUIET_MS = 15_000;

/** Waits until the pages are in the right state, and fails at `deadline`. Returns what took longest. */
async function settle(backend, pages, deadline) {
  let slowest;
  for (;;) {
    for (const page of pages) page.reopenLost();
    const lack = await findLack(backend, pages);
    const [fault] = pages.flatMap(({ faults }) => faults);
    if (fault) assert.fail(fault);
    if (!lack) return slowest;
    slowest = lack;
    if (performance.now() > deadline) assert.fail(`a page has not recovered: ${lack}`);
    await pause(200);
  }
}

/** Sends a message to each topic, because a deaf page looks right until then. */
async function probe(backend, pages, deadline) {
  const rows = pages.flatMap((page) => page.rows).filter(({ view }) => !view.error);
  const topics = [...new Set([...TOPICS, ...rows.map(({ view }) => view.topic)])];
  await inFlight(16, topics.length, async (index) => {
    while (!(await backend.broadcast(topics[index], true))) {
      assert.ok(performance.now() < deadline, "a node has not recovered");
      await pause(200);
    }
  });
}

for (const { name, skip } of brokersFor(["redis"], ["nats", "redis", "postgres"])) {
  test(`pages recover by themselves on ${name}, SEED=${SEED}`, { timeout: limit.timeout + 2000 * SECONDS, skip }, async (t) => {
    const warnings = [];
    for (const method of ["warn", "error"]) t.mock.method(console, method, (...words) => warnings.push(words.join(" ")));
    const backend = await Backend.start(t, name);
    const pages = [];
    t.after(() => {
      for (const page of pages) page.close();
    });
    for (let index = 0; index < PAGES; index++) {
      pages.push(await Page.open(t, backend, `${name}-${index}`, randomNumbers(1000 * SEED + index), index % 6 === 5));
    }

    await new Disturbances(backend, pages, randomNumbers(SEED)).run(SECONDS, pages[0]);
    const end = performance.now();
    const slowest = await settle(backend, pages, end + RECOVERY_MS);
    await probe(backend, pages, end + RECOVERY_MS);
    await settle(backend, pages, end + RECOVERY_MS);
    t.diagnostic(`recovered in ${Math.round(performance.now() - end)} ms; the last to recover: ${slowest?.split("\n")[0].slice(0, 100)}`);

    for (const page of pages) page.output = [];
    await pause(QUIET_MS);
    for (const page of pages) {
      const [first] = page.output;
      if (first) assert.fail(page.describe(first.split(" ")[0], `sends ${page.output.slice(0, 10).join(", ")} after its recovery`));
    }
    await settle(backend, pages, 0);

    // The client reports the failed loads, and the states of users who may not set one.
    assert.deepEqual(warnings.filter((warning) => !/the backend is down|rejected the presence state/.test(warning)), []);
    for (const count of ["messages", "loads", "connections"]) {
      const total = pages.reduce((sum, { counts }) => sum + counts[count], 0);
      t.diagnostic(`${total} ${count}`);
      assert.ok(total > pages.length, `the run has had only ${total} ${count}`);
    }
  });
}
