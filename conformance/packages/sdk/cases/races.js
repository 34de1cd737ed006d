// Answers whose workers, nodes and brokers are late, disagree or restart.

import assert from "node:assert/strict";

import { Broker } from "../../../kit/brokers.js";
import { holdAddress } from "../../../kit/port.js";
import { eventually } from "../../../kit/wait.js";
import { api as callDirectly, serve } from "../../../server/standalone/server.js";
import { forward, hang, page, refuse, slowly } from "../gateway.js";
import { begin, complete, FUTURE_ID, OK, RECORD, REPLACED, STOPPED, SUPERSEDED } from "./answers.js";
import { assertNeedless, untilCheckIsInTime, winner } from "./answers.js";

/** Answers each poll with the same state. @param {object | null} state @returns {import("../gateway.js").Answer} */
function reporting(state) {
  const answer = state && { attempt: "", end: null, reason: null, ...state };
  return ({ json, response }) => void response.end(JSON.stringify({ answers: json.topics.map(() => answer) }));
}

/** Starts a node that can restart at the same address. @param {import("node:test").TestContext} t */
async function restartable(t, flags = "") {
  const all = `--history kept:* --listen ${await holdAddress()} ${flags}`;
  const start = () => serve(t, all, { PORT: undefined });
  return { node: await start(), start };
}

/** Starts two nodes on Redis. @param {import("node:test").TestContext} t */
async function cluster(t) {
  const broker = await Broker.start(t, "redis");
  const flags = `--redis ${broker.url}`;
  const [first, second] = await Promise.all([restartable(t, flags), restartable(t, flags)]);
  return { broker, first, second };
}

/** @param {{ url: string }} node @param {string} topic */
const stateAt = async (node, topic) => (await callDirectly(node, "answers", { topics: [topic] })).answers[0];

/**
 * Starts a job whose checks fail until its timeout has passed, and it has called the model.
 * @param {import("../driver.js").Driver} driver
 * @param {import("../gateway.js").Gateway} gateway
 * @param {unknown} ticket
 */
async function startWithoutState(driver, gateway, ticket) {
  gateway.onPoll = page(502);
  const stream = (await driver.open(gateway.url, { timeoutMs: 5000 })).stream(ticket, RECORD);
  await stream.babble();
  gateway.onPoll = forward;
  return stream;
}

/** @type {import("../scene.js").Cases} */
export const RACES = {
  async "a node's restart and the broker's lose no text"({ t, driver, chat, member }) {
    const { broker, first, second } = await cluster(t);
    const client = await member([chat], "reader", second.node);
    const api = await driver.open(first.node.url);
    const stream = api.stream(await api.call("beginAnswer", chat), RECORD);
    await stream.yield("one");
    await client.first(chat, "piece", ({ text }) => text === "one");
    await first.node.stop();
    await stream.yield(" two");
    await first.start();
    await client.first(chat, "piece", ({ text }) => text === " two");
    await Promise.all([broker.restart(), stream.yield(" three")]);
    await stream.end();
    assert.deepEqual(await stream.result, OK);
    await eventually("the other node has the end", async () => (await stateAt(second.node, chat))?.end);
    const reloaded = await member([], "reader", second.node);
    await reloaded.join(chat, { phx_history: { last: 1000 } });
    await reloaded.first(chat, "piece", ({ end }) => end);
    assert.deepEqual(winner(reloaded.all(chat, "piece")), { text: "one two three", ...OK });
  },

  async "of two asks on two nodes, the higher one wins, and a Stop crosses nodes"({ t, driver, chat }) {
    const { first, second } = await cluster(t);
    const apis = [await driver.open(first.node.url), await driver.open(second.node.url)];
    const workers = await Promise.all(apis.map(async (api) => {
      const ticket = await api.call("beginAnswer", chat);
      const stream = api.stream(ticket, RECORD);
      // The lower answer's iterator may never start.
      stream.babble().catch(() => {});
      return { api, ticket, stream };
    }));
    const [lower, higher] = workers.sort((a, b) => (a.ticket.answer < b.ticket.answer ? -1 : 1));
    assert.deepEqual(await lower?.stream.result, SUPERSEDED);
    assert.deepEqual(await lower?.api.call("findAnswer", chat), higher?.ticket);
    await lower?.api.call("stopAnswer", chat);
    assert.deepEqual(await higher?.stream.result, STOPPED);
  },

  async "after a lone node's restart, a silent worker restores the state, and Stop works"({ t, driver, chat }) {
    const { node, start } = await restartable(t);
    const api = await driver.open(node.url);
    const ticket = await api.call("beginAnswer", chat);
    const stream = api.stream(ticket, RECORD);
    await stream.yield("Hello");
    await node.stop();
    await start();
    assert.deepEqual(await eventually("the answer runs again", () => api.call("findAnswer", chat)), ticket);
    await stream.babble();
    await api.call("stopAnswer", chat);
    assert.deepEqual(await stream.result, STOPPED);
  },

  async "a late worker starts although its answer counts as lost"({ api, gateway, chat, recordPieces }) {
    const pieces = await recordPieces(chat);
    const ticket = await api.call("beginAnswer", chat);
    gateway.onPoll = reporting({ answer: ticket.answer, end: "failed", reason: "lost" });
    assert.equal(await api.call("findAnswer", chat), null);
    await complete(api, ticket);
    assert.deepEqual(winner(await pieces()), { text: "whole", ...OK });
  },

  async "a retry wins even if its clock is behind that of the dead worker"({ api, chat, recordPieces }) {
    const pieces = await recordPieces(chat);
    const ticket = await api.call("beginAnswer", chat);
    await api.call("broadcast", chat, "piece", { answer: ticket.answer, attempt: FUTURE_ID, n: 0, text: "first" });
    await complete(api, ticket, "second");
    assert.deepEqual(winner(await pieces()), { text: "second", ...OK });
  },

  async "a zombie whose first piece arrives last changes nothing, and quits"(scene) {
    const { api, gateway, chat, server } = scene;
    const pieces = await scene.recordPieces(chat);
    const ticket = await api.call("beginAnswer", chat);
    gateway.script = [hang];
    const zombie = api.stream(ticket, RECORD);
    await zombie.babble();
    await gateway.untilRequests(2);
    await complete(await scene.driver.open(server.url), ticket, "second");
    await forward(/** @type {any} */ (gateway.requests[1]));
    assert.deepEqual(await zombie.result, REPLACED);
    assert.deepEqual(await zombie.log(), ["started", "closed"]);
    assert.deepEqual(winner(await pieces()), { text: "second", ...OK });
    assert.equal((await stateAt(server, chat)).end, "ok");
  },

  async "a worker whose iterator ends just after a retry has started stores nothing"({ api, gateway, chat }) {
    await untilCheckIsInTime(async () => {
      gateway.onPoll = forward;
      const ticket = await api.call("beginAnswer", chat);
      const stream = api.stream(ticket, RECORD);
      await stream.yield("Hello");
      await gateway.untilPolled();
      gateway.onPoll = reporting({ answer: ticket.answer, attempt: FUTURE_ID });
      // The next poll can also come first, and close the iterator.
      stream.end().catch(() => {});
      assert.deepEqual(await stream.result, REPLACED);
      assert.deepEqual(await stream.log(), ["started", "closed"]);
    });
  },

  async "a worker ignores a lagging node"(scene) {
    const { ticket, stream } = await begin(scene);
    const lower = "0".repeat(20);
    const states = [
      { answer: lower, attempt: FUTURE_ID, ...STOPPED },
      { answer: lower, attempt: FUTURE_ID, ...OK },
      { answer: ticket.answer, attempt: lower, end: "failed", reason: "error" },
      { answer: ticket.answer, end: "failed", reason: "lost" },
      null,
    ];
    for (const state of states) {
      scene.gateway.onPoll = reporting(state);
      await scene.gateway.untilPolled();
    }
    await stream.end();
    assert.deepEqual(await stream.result, OK);
  },

  async "a worker that cannot read the state keeps streaming"({ driver, gateway, chat, recordPieces }) {
    const pieces = await recordPieces(chat);
    const otherJson = reporting({ answer: "not an ID" });
    const failures = [refuse(404, "not_found"), refuse(429, "rate_limited"), page(502), page(200), otherJson, hang];
    for (const answer of failures) {
      gateway.onPoll = answer;
      await complete(await driver.open(gateway.url), chat);
      const all = await pieces();
      assert.deepEqual(winner(all.filter(({ answer }) => answer === all.at(-1).answer)), { text: "whole", ...OK });
    }
  },

  async "a Stop during an outage takes effect afterwards"(scene) {
    const { stream } = await begin(scene);
    await stream.babble();
    scene.gateway.onPoll = page(502);
    await scene.gateway.untilPolled();
    await (await scene.driver.open(scene.server.url)).call("stopAnswer", scene.chat);
    scene.gateway.onPoll = forward;
    assert.deepEqual(await stream.result, STOPPED);
  },

  async "an ask fails, and has no effect, if the state cannot be read"({ api, gateway, chat, sent }) {
    gateway.onPoll = page(500);
    await assert.rejects(api.call("beginAnswer", chat), { kind: "wingbeat", status: 500, maybeDone: false });
    assert.deepEqual(await sent(), []);
  },

  async "onEnd has returned before pages see the ending"(scene) {
    const { stream } = await begin(scene);
    /** @type {unknown} */
    let log;
    scene.gateway.otherwise = async (exchange) => {
      if (exchange.body.includes('"end"')) log = await stream.log();
      forward(exchange);
    };
    await stream.end();
    await stream.result;
    assert.deepEqual(log, ["started", "closed", OK]);
  },

  async "a job that is delivered again waits for a slow first check"({ api, gateway, chat }) {
    const ticket = await api.call("beginAnswer", chat);
    await complete(api, ticket);
    gateway.onPoll = slowly(1000);
    await assertNeedless(api, ticket, OK);
  },

  async "a job that is delivered again repeats a first check that fails"({ api, gateway, chat }) {
    const ticket = await api.call("beginAnswer", chat);
    await complete(api, ticket);
    const failures = [page(502), refuse(429, "rate_limited"), page(404)];
    gateway.onPoll = (exchange) => (failures.shift() ?? forward)(exchange);
    await assertNeedless(api, ticket, OK);
  },

  async "a job that starts without the state learns of a Stop from its first poll"({ api, driver, gateway, chat }) {
    const ticket = await api.call("beginAnswer", chat);
    await api.call("stopAnswer", chat);
    const stream = await startWithoutState(driver, gateway, ticket);
    assert.deepEqual(await stream.result, STOPPED);
    assert.deepEqual(await stream.log(), ["started", "closed", STOPPED]);
  },

  async "a job that starts without the state never replaces a complete answer"({ api, driver, gateway, chat, server }) {
    const ticket = await api.call("beginAnswer", chat);
    await complete(api, ticket);
    const before = await stateAt(server, chat);
    const stream = await startWithoutState(driver, gateway, ticket);
    assert.deepEqual(await stream.result, REPLACED);
    assert.deepEqual(await stream.log(), ["started", "closed"]);
    assert.deepEqual(await stateAt(server, chat), before);
  },
};
