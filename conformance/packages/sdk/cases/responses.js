// `respond`, which returns an answer as a body and mirrors it into the topic.

import assert from "node:assert/strict";

import { eventually } from "../../../kit/wait.js";
import { special } from "../driver.js";
import { forward, hang, page } from "../gateway.js";
import { CANCELLED, complete, FUTURE_ID, OK, RECORD, STOPPED, SUPERSEDED, winner } from "./answers.js";

/** @typedef {import("../scene.js").Scene} Scene */
/** @typedef {ReturnType<Scene["api"]["respond"]>} Response */

const MIB = 1024 * 1024;

/**
 * Starts a response, and reads `Hello` from its body.
 * @param {Scene["api"]} api
 * @param {unknown} ticket
 * @param {{ onEnd?: "record" | "raise" }} options
 */
async function ask(api, ticket, options = RECORD) {
  const response = api.respond(ticket, options);
  await response.result;
  await response.yield("Hello");
  assert.equal(await response.read(), "Hello");
  return response;
}

/** Reads the body to its end. @param {Response} response */
async function rest(response) {
  let text = "";
  for (let chunk = await response.read(); chunk !== null; chunk = await response.read()) text += chunk;
  return text;
}

/** Waits for the last piece, and returns what a page would read. @param {() => Promise<any[]>} pieces */
async function mirrored(pieces) {
  await eventually("the last piece has arrived", async () => (await pieces()).some(({ attempt, end }) => attempt && end));
  return winner(await pieces());
}

/** @param {Response} response */
function firstError(response) {
  return eventually("onError is called", async () => (await response.errors())[0]);
}

/** These cases also run against the fakes. @type {import("../scene.js").Cases} */
export const RESPONSES = {
  async "a response and its topic have the same text, and the body ends after onEnd"({ api, chat, recordPieces }) {
    const pieces = await recordPieces(chat);
    const response = await ask(api, chat);
    const euro = Buffer.from("€");
    for (const chunk of [" ", special.bytes(euro.subarray(0, 1)), special.bytes(euro.subarray(1)), "", "🦋"]) {
      await response.yield(chunk);
    }
    await response.end();
    assert.equal(await rest(response), " €🦋");
    assert.deepEqual(await response.log(), ["started", "closed", OK]);
    assert.deepEqual(await mirrored(pieces), { text: "Hello €🦋", ...OK });
    assert.deepEqual(await response.errors(), []);
  },

  async "a response takes a ticket that no ask has announced"({ api, chat, recordPieces }) {
    const pieces = await recordPieces(chat);
    const ticket = { topic: chat, answer: FUTURE_ID };
    const response = await ask(api, ticket, {});
    assert.deepEqual(await eventually("the answer runs", () => api.call("findAnswer", chat)), ticket);
    await response.end();
    assert.equal(await rest(response), "");
    assert.deepEqual(await mirrored(pieces), { text: "Hello", ...OK });
  },

  async "an answer goes on after its client has left"({ api, chat, recordPieces }) {
    const pieces = await recordPieces(chat);
    const response = await ask(api, chat);
    await response.leave();
    await response.yield(" world");
    await response.end();
    assert.deepEqual(await mirrored(pieces), { text: "Hello world", ...OK });
    assert.deepEqual(await response.log(), ["started", "closed", OK]);
    assert.deepEqual(await response.errors(), []);
  },

  async "a body holds 4 MiB for a slow client"({ api, chat }) {
    const response = await ask(api, chat);
    for (let count = 0; count < 4; count++) await response.yield(special.repeat("x", MIB - 1));
    await response.end();
    await eventually("onEnd is called", async () => (await response.log()).length === 3);
    assert.equal((await rest(response)).length, 4 * (MIB - 1));
  },

  async "a client that never reads loses only its own body"({ api, chat }) {
    const response = await ask(api, chat);
    for (let count = 0; count < 6; count++) await response.yield(special.repeat("x", MIB));
    await response.end();
    await eventually("onEnd is called", async () => (await response.log()).length === 3);
    assert.deepEqual(await response.log(), ["started", "closed", OK]);
    await assert.rejects(rest(response));
    await api.call("close");
    assert.deepEqual(await response.errors(), []);
  },

  async "Stop ends a response, whose partial text is stored"({ api, chat, recordPieces }) {
    const pieces = await recordPieces(chat);
    const response = await ask(api, chat);
    await response.babble();
    await eventually("the answer runs", () => api.call("findAnswer", chat));
    await api.call("stopAnswer", chat);
    const text = `Hello${await rest(response)}`;
    assert.deepEqual(await response.log(), ["started", "closed", STOPPED]);
    assert.deepEqual(await mirrored(pieces), { text, ...STOPPED });
  },

  async "a response that is stopped or superseded before it starts still calls onEnd"({ api, chat }) {
    for (const [call, ending] of /** @type {const} */ ([["stopAnswer", STOPPED], ["beginAnswer", SUPERSEDED]])) {
      const ticket = await api.call("beginAnswer", chat);
      await api.call(call, chat);
      const response = api.respond(ticket, RECORD);
      await response.result;
      // The iterator may be closed before it takes a step.
      response.babble().catch(() => {});
      await rest(response);
      assert.deepEqual((await response.log()).at(-1), ending);
    }
  },

  async "a response never stores over the complete answer of its ticket"({ api, chat }) {
    const ticket = await api.call("beginAnswer", chat);
    await complete(api, ticket);
    const response = api.respond(ticket, RECORD);
    await response.result;
    response.babble().catch(() => {});
    await rest(response);
    assert.deepEqual((await response.log()).filter((/** @type {any} */ entry) => entry.end), []);
  },

  async "a model's error reaches onError, and neither the body nor the topic"({ api, chat, recordPieces }) {
    const pieces = await recordPieces(chat);
    const response = await ask(api, chat);
    await response.raise("a secret");
    const ending = { end: "failed", reason: "error" };
    assert.equal(await rest(response), "");
    assert.deepEqual(await response.log(), ["started", "closed", ending]);
    assert.deepEqual(await mirrored(pieces), { text: "Hello", ...ending });
    assert.equal(await firstError(response), "a secret");
  },

  async "a body fails after its text if onEnd could not store the answer"({ api, chat, recordPieces }) {
    const pieces = await recordPieces(chat);
    const response = await ask(api, chat, { onEnd: "raise" });
    await response.yield(" world");
    await response.end();
    assert.equal(await firstError(response), "the database is gone");
    assert.equal(await response.read(), " world");
    await assert.rejects(response.read(), (/** @type {Error} */ error) => !error.message.includes("database"));
    assert.deepEqual(await mirrored(pieces), { text: "Hello world", end: "failed", reason: "error" });
  },

  async "close ends a response after its onEnd"({ api, chat }) {
    const response = await ask(api, chat);
    await response.babble();
    await api.call("close");
    assert.deepEqual(await response.log(), ["started", "closed", CANCELLED]);
    assert.match(await rest(response), /^\.*$/);
    assert.match(await firstError(response), /closed/);
  },

  async "respond rejects a malformed ticket at once"({ api, chat, sent }) {
    await assert.rejects(api.respond(7).result, { kind: "argument" });
    await assert.rejects(api.respond({ topic: chat, answer: "7" }).result, { code: "invalid" });
    assert.deepEqual(await sent(), []);
  },
};

/** @type {Record<string, import("../gateway.js").Answer>} */
const FAILURES = { down: page(502), frozen: hang };

/** @param {Scene} scene @param {import("../gateway.js").Answer} answer */
function answerAll({ gateway }, answer) {
  gateway.onPoll = answer;
  gateway.otherwise = answer;
}

/** @type {import("../scene.js").Cases} */
export const RESPONSE_OUTAGES = {
  async "a response's text reaches the topic after an outage"(scene) {
    const pieces = await scene.recordPieces(scene.chat);
    answerAll(scene, page(502));
    const response = await ask(scene.api, scene.chat);
    await response.end();
    await rest(response);
    await scene.gateway.untilRequests(1);
    answerAll(scene, forward);
    assert.deepEqual(await mirrored(pieces), { text: "Hello", ...OK });
  },

  async "onError learns that a response has not reached its topic"(scene) {
    answerAll(scene, page(502));
    const response = await ask(await scene.driver.open(scene.gateway.url, { timeoutMs: 1000 }), scene.chat);
    await response.end();
    assert.equal(await rest(response), "");
    await firstError(response);
    assert.deepEqual(await response.log(), ["started", "closed", OK]);
  },

  async "Stop from another process ends a response"({ api, driver, server, chat }) {
    const other = await driver.open(server.url);
    const response = await ask(api, chat);
    await response.babble();
    await other.call("stopAnswer", await eventually("the answer runs", () => other.call("findAnswer", chat)));
    await rest(response);
    assert.deepEqual(await response.log(), ["started", "closed", STOPPED]);
  },
};

/** An edge runtime lets no request stop the work of another. @type {import("../scene.js").Cases} */
export const OFFLINE_STOPS = {
  async "Stop fails during an outage unless its answer runs in this process"(scene) {
    const { driver, gateway, chat } = scene;
    answerAll(scene, page(502));
    const api = await driver.open(gateway.url, { timeoutMs: 1000 });
    const response = await ask(api, { topic: chat, answer: FUTURE_ID });
    for (const other of [`${chat}:other`, { topic: chat, answer: "0".repeat(20) }]) {
      await assert.rejects(api.call("stopAnswer", other), { kind: "wingbeat" });
    }
    await response.end();
    await rest(response);
    assert.deepEqual(await response.log(), ["started", "closed", OK]);
  },

  async "Stop ends a job that is waiting for its first check"(scene) {
    const { api, gateway, chat } = scene;
    const ticket = await api.call("beginAnswer", chat);
    gateway.onPoll = hang;
    const stream = api.stream(ticket, RECORD);
    await eventually("the job checks the state", () => gateway.polls.length > 1);
    await api.call("stopAnswer", ticket);
    assert.deepEqual(await stream.result, STOPPED);
    assert.deepEqual(await stream.log(), []);
  },
};

for (const [name, failure] of Object.entries(FAILURES)) {
  RESPONSE_OUTAGES[`asking and reading work while Wingbeat is ${name}`] = async (scene) => {
    answerAll(scene, failure);
    for (const ticket of [scene.chat, { topic: scene.chat, answer: FUTURE_ID }]) {
      const response = await ask(scene.api, ticket);
      await response.yield(" world");
      await response.end();
      assert.equal(await rest(response), " world");
      assert.deepEqual(await response.log(), ["started", "closed", OK]);
      // The mirror has not given up yet, so the body has not waited for it.
      assert.deepEqual(await response.errors(), []);
    }
  };

  OFFLINE_STOPS[`Stop works in the worker's process while Wingbeat is ${name}`] = async (scene) => {
    answerAll(scene, failure);
    const api = await scene.driver.open(scene.gateway.url, { timeoutMs: 1000 });
    for (const ticket of [scene.chat, { topic: scene.chat, answer: FUTURE_ID }]) {
      const response = await ask(api, ticket);
      await response.babble();
      await api.call("stopAnswer", ticket);
      assert.match(await rest(response), /^\.*$/);
      assert.deepEqual(await response.log(), ["started", "closed", STOPPED]);
    }
  };
}
