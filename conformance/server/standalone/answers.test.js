// Tests the protocol of answers. The backend is the code of the manual's page, which uses only HTTP.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { WebSocket } from "ws";

import { resumableFetch } from "../../../js/stream.js";
import { Socket } from "../../../js/wingbeat.js";
import { Broker, Database, brokersFor, optionOf } from "../../kit/brokers.js";
import { eventually, limit } from "../../kit/wait.js";
import { API_KEY, api, call, serve, sign } from "./server.js";
import { User } from "./user.js";

/** @typedef {import("node:test").TestContext} TestContext */
/** @typedef {Awaited<ReturnType<typeof serve>>} Node */

const PAGE = readFileSync(new URL("../../../docs/answer-protocol.md", import.meta.url), "utf8");
const CODE = [...PAGE.matchAll(/^```js\n(.*?)^```$/gms)].map(([, code]) => code).join("\n");
const FLAGS = "--allow answer:{sub}:* --history answer:*";
const TOPIC = "answer:7:chat";

const id = (/** @type {number} */ number) => number.toString(16).padStart(20, "0");
const stateOf = async (/** @type {Node} */ node, topic = TOPIC) => (await api(node, "answers", { topics: [topic] })).answers[0];

let processes = 0;

/** Loads the page's code as a process of its own. After `kill`, none of its calls return. @param {Node} node */
function startBackend(node) {
  const env = JSON.stringify({ WINGBEAT_URL: node.url, WINGBEAT_API_KEY: API_KEY, PID: ++processes });
  const harness = `
    const process = { env: ${env} };
    let isDead = false;
    export const kill = () => (isDead = true);
    const fetch = (...args) => (isDead ? new Promise(() => {}) : globalThis.fetch(...args));`;
  return import(`data:text/javascript,${encodeURIComponent(`${harness}\n${CODE}`)}`);
}

/** Runs a job whose model writes `text`, and then waits for the test. @param {any} backend @param {object} ticket @param {string} text */
function startJob(backend, ticket, text) {
  const events = new EventTarget();
  const job = {
    /** The endings that the job has stored. @type {object[]} */
    saved: [],
    /** @type {AbortSignal | undefined} */
    signal: undefined,
    /** Ends the model's response. @param {"complete" | "error"} how */
    end: (how) => events.dispatchEvent(new Event(how)),
  };
  /** @param {(text: string) => void} write @param {AbortSignal} signal */
  const generate = async (write, signal) => {
    job.signal = signal;
    write(text);
    await once(events, "complete", { signal: AbortSignal.any([signal, failure.signal]) });
    write(".");
  };
  const failure = new AbortController();
  events.addEventListener("error", () => failure.abort());
  const done = backend.work(ticket, generate, (/** @type {object} */ ending) => job.saved.push(ending));
  return Object.assign(job, { done });
}

/** Opens a tab that follows the answer of `ticket`. @param {TestContext} t @param {Node} node @param {object} ticket */
async function openTab(t, node, ticket) {
  const socket = new Socket(`ws://${node.address}/socket`, { transport: WebSocket, params: { token: sign({ sub: "7" }) } });
  socket.connect();
  t.after(() => socket.disconnect());
  const fetch = resumableFetch(socket, { fetch: async () => Response.json(ticket, { status: 202 }) });
  const { body } = await fetch("/api/chat");
  let text = "";
  const read = async () => {
    for await (const chunk of /** @type {any} */ (body).pipeThrough(new TextDecoderStream())) text += chunk;
    return { text };
  };
  return {
    result: read().catch(({ code, reason }) => ({ code, reason })),
    shows: (/** @type {string} */ expected) => eventually(`the tab shows ${expected}`, () => text === expected),
  };
}

/** The pieces that a new client gets. @param {Node} node */
async function history(node, topic = TOPIC) {
  const user = await User.connect(node, sign({ sub: "7" }));
  await user.join(topic, { phx_history: { last: 1_000_000 } });
  const { missed } = await user.first(topic, "phx_history");
  await eventually("the replay ends", () => user.all(topic, "piece").length >= missed);
  user.socket.close();
  return user.all(topic, "piece");
}

describe("answers", { concurrency: true }, () => {
  test("a question is answered, even for a tab that opens late, and a repeated job changes nothing", limit, async (t) => {
    const node = await serve(t, FLAGS);
    const backend = await startBackend(node);
    assert.equal(await backend.resume(TOPIC), null);
    const ticket = await backend.ask(TOPIC);
    const first = await openTab(t, node, ticket);
    const job = startJob(backend, ticket, "Hello");
    await first.shows("Hello");
    const late = await openTab(t, node, await backend.resume(TOPIC));
    await late.shows("Hello");
    job.end("complete");
    for (const tab of [first, late]) assert.deepEqual(await tab.result, { text: "Hello." });
    assert.deepEqual(job.saved, [{ end: "ok" }]);
    assert.equal(await backend.resume(TOPIC), null);

    const repeated = startJob(backend, ticket, "again");
    await repeated.done;
    assert.equal(repeated.signal, undefined);
  });

  test("Stop from another process ends the model's request, and no retry starts", limit, async (t) => {
    const node = await serve(t, FLAGS);
    const [web, worker] = await Promise.all([startBackend(node), startBackend(node)]);
    const ticket = await web.ask(TOPIC);
    const tab = await openTab(t, node, ticket);
    const job = startJob(worker, ticket, "Hel");
    await tab.shows("Hel");
    await web.stop(TOPIC);
    await job.done;
    assert.equal(job.signal?.aborted, true);
    assert.deepEqual(job.saved, [{ end: "stopped", reason: "user" }]);
    assert.deepEqual(await tab.result, { code: "stopped", reason: "user" });

    const retry = startJob(worker, ticket, "again");
    await retry.done;
    assert.equal(retry.signal, undefined);
  });

  test("a retry replaces a running attempt and a failed one, and a new question replaces both", limit, async (t) => {
    const node = await serve(t, FLAGS);
    const backend = await startBackend(node);
    const ticket = await backend.ask(TOPIC);
    const zombie = startJob(backend, ticket, "one");
    await (await openTab(t, node, ticket)).shows("one");
    const failing = startJob(backend, ticket, "two");
    await zombie.done;
    assert.deepEqual(zombie.saved, []);
    const tab = await openTab(t, node, ticket);
    await tab.shows("two");
    failing.end("error");
    assert.deepEqual(await tab.result, { code: "failed", reason: "error" });

    const third = startJob(backend, ticket, "three");
    await eventually("the answer runs again", () => backend.resume(TOPIC));
    await (await openTab(t, node, ticket)).shows("three");
    const { answer } = await backend.ask(TOPIC);
    await third.done;
    assert.deepEqual(third.saved, [{ end: "stopped", reason: "superseded" }]);
    assert.deepEqual((await history(node))[0], { answer });
  });

  test("the answer of a dead worker is lost, until the job's next attempt", limit, async (t) => {
    const node = await serve(t, FLAGS);
    const [dying, backend] = await Promise.all([startBackend(node), startBackend(node)]);
    const ticket = await backend.ask(TOPIC);
    const tab = await openTab(t, node, ticket);
    startJob(dying, ticket, "Hel");
    await tab.shows("Hel");
    dying.kill();
    assert.equal((await tab.result).code, "silent");
    await eventually("the server reports the loss", async () => (await stateOf(node)).reason === "lost");
    assert.equal(await backend.resume(TOPIC), null);

    const retry = startJob(backend, ticket, "Hi");
    const reloaded = await openTab(t, node, await eventually("the answer runs again", () => backend.resume(TOPIC)));
    await reloaded.shows("Hi");
    retry.end("complete");
    assert.deepEqual(await reloaded.result, { text: "Hi." });
  });

  test("in a full history, an open tab loses nothing and Stop works", limit, async (t) => {
    const node = await serve(t, `${FLAGS}=100/5m/64KiB`);
    const backend = await startBackend(node);
    const ticket = await backend.ask(TOPIC);
    const tab = await openTab(t, node, ticket);
    const job = startJob(backend, ticket, "Hel");
    await tab.shows("Hel");
    for (let n = 0; n < 30; n++) {
      const payload = { answer: id(1), attempt: id(1), n, text: "x".repeat(10_000) };
      await api(node, "broadcast", { topic: `answer:8:${n % 4}`, event: "piece", payload });
    }
    assert.ok((await history(node)).every(({ n }) => n > 1));
    await backend.stop(TOPIC);
    await job.done;
    assert.deepEqual(await tab.result, { code: "stopped", reason: "user" });
  });

  test("the route lists each topic in order, and names the field of an invalid request", limit, async (t) => {
    const node = await serve(t, FLAGS);
    await api(node, "broadcast", { topics: [TOPIC, "plain"], event: "piece", payload: { answer: id(1) } });
    const state = { answer: id(1), attempt: "", end: null, reason: null };
    assert.deepEqual(await api(node, "answers", { topics: ["plain", TOPIC, "answer:7:new", TOPIC] }), { answers: [null, state, null, state] });
    assert.deepEqual(await api(node, "answers", { topics: null }), { answers: [] });
    assert.deepEqual(await api(await serve(t, "--public news"), "answers", { topics: [TOPIC] }), { answers: [null] });
    for (const [body, status, field, headers] of /** @type {[object | undefined, number, string, object?][]} */ ([
      [{}, 400, "topics"],
      [{ topics: [TOPIC, "phx_revoked:7"] }, 400, "topics[1]"],
      [{ topics: [], topic: TOPIC }, 400, "topic"],
      [{ topics: Array(1_001).fill(TOPIC) }, 413, "topics"],
      [{ topics: [] }, 401, "Authorization", { authorization: "Bearer wrong" }],
      [undefined, 405, "method"],
    ])) {
      const response = await call(node, "answers", body, headers);
      assert.deepEqual([response.status, (await response.json()).field], [status, field]);
    }
  });

  for (const { name, skip } of brokersFor(["redis"], ["nats", "redis", "postgres"])) {
    test(`an answer outlives the broker's age limit and the crash of its only node: ${name}`, { timeout: 2 * limit.timeout, skip }, async (t) => {
      const broker = await (name === "postgres" ? Database.start(t, name) : Broker.start(t, /** @type {any} */ (name)));
      const flags = `${FLAGS}=100/30s ${optionOf(name)} ${broker.url}`;
      const node = await serve(t, flags);
      // With this history, the log keeps its entries for 100 s, and on NATS for 120 s.
      const pieces = Array.from({ length: name === "nats" ? 130 : 110 }, (_, n) => ({ answer: id(1), attempt: id(1), n, text: "word " }));
      for (const payload of pieces) {
        await api(node, "broadcast", { topic: TOPIC, event: "piece", payload });
        await sleep(1_000);
      }
      await node.stop("SIGKILL");

      const next = await serve(t, flags);
      assert.deepEqual(await history(next), pieces);
      await (await startBackend(next)).stop(TOPIC);
      await eventually("the node reports the Stop", async () => (await stateOf(next)).end === "stopped");
    });
  }
});
