// What `stream` sends: an answer is whole, or a page can tell that it is not.

import assert from "node:assert/strict";

import { FaultyProxy } from "../../../kit/proxy.js";
import { special } from "../driver.js";
import { afterDelivery, forward, page, refuse } from "../gateway.js";

/** @typedef {import("../../../server/standalone/user.js").User} User */

const MAX_PIECE_BYTES = 32 * 1024;

/** Waits for the last piece, and reads the answer as a page does. @param {User} client @param {string} topic */
async function answer(client, topic) {
  const last = await client.first(topic, "piece", ({ end }) => end);
  const texts = [];
  for (const piece of client.all(topic, "piece")) {
    const { answer, attempt, n, text, ...ending } = piece;
    assert.deepEqual([answer, attempt], [last.answer, last.attempt]);
    if (n !== last.n) assert.deepEqual(ending, {});
    assert.ok(Buffer.byteLength(text) <= MAX_PIECE_BYTES);
    assert.ok(text.isWellFormed());
    if (n === texts.length) texts.push(text);
  }
  return texts.length === last.n + 1 ? { text: texts.join(""), end: last.end } : "incomplete";
}

/** Starts a stream, and waits for its first piece. @param {import("../scene.js").Scene} scene */
async function start({ api, member, topic }) {
  const client = await member([topic]);
  const stream = api.stream(topic);
  const { n, text } = await client.first(topic, "piece");
  assert.deepEqual({ n, text }, { n: 0, text: "" });
  return {
    ...stream,
    answer: () => answer(client, topic),
    piece: (/** @type {(piece: any) => unknown} */ fits) => client.first(topic, "piece", fits),
  };
}

/** @type {import("../scene.js").Cases} */
export const STREAMS = {
  async "while the iterator blocks, its text arrives, and then empty pieces"(scene) {
    const stream = await start(scene);
    await stream.yield("Hello");
    const hello = await stream.piece(({ text }) => text === "Hello");
    assert.deepEqual(await stream.piece(({ n }) => n > hello.n), { ...hello, n: hello.n + 1, text: "" });
    await stream.yield(", world");
    await stream.end();
    await stream.result;
    assert.deepEqual(await stream.answer(), { text: "Hello, world", end: "ok" });
  },

  async "an empty stream ends"(scene) {
    const stream = await start(scene);
    await stream.end();
    await stream.result;
    assert.deepEqual(await stream.answer(), { text: "", end: "ok" });
  },

  async "chunks gather into pieces, which have no idempotency key"(scene) {
    const stream = await start(scene);
    const began = performance.now();
    const words = Array.from({ length: 300 }, (_, n) => `${n} `);
    let pauses = 0;
    for (const word of words) {
      const fedAt = performance.now();
      await stream.yield(word);
      if (performance.now() - fedAt >= 50) pauses += 1;
    }
    await stream.end();
    await stream.result;
    assert.deepEqual(await stream.answer(), { text: words.join(""), end: "ok" });
    // Each interval has a piece. Up to two more follow the start, and each pause of a busy machine.
    assert.ok(scene.gateway.requests.length <= 4 + 2 * (1 + pauses) + (performance.now() - began) / 90);
    assert.ok(scene.gateway.requests.every(({ headers }) => !headers["idempotency-key"]));
  },

  async "a character that is split between chunks arrives whole"(scene) {
    const stream = await start(scene);
    const bytes = Buffer.from("\ufeffa🐦b");
    await stream.yield(special.bytes(bytes.subarray(0, 6)));
    await stream.piece(({ text }) => text.endsWith("a"));
    await stream.yield(special.bytes(bytes.subarray(6)));
    await stream.end();
    assert.deepEqual(await stream.answer(), { text: `${bytes}`, end: "ok" });
  },

  async "a chunk of 2 MiB is cut between characters"(scene) {
    const stream = await start(scene);
    const unit = "🐦€\u0001ë\"";
    const count = Math.ceil((2 << 20) / Buffer.byteLength(unit));
    await stream.yield(special.repeat(unit, count));
    await stream.end();
    await stream.result;
    assert.ok(JSON.stringify(await stream.answer()) === JSON.stringify({ text: unit.repeat(count), end: "ok" }));
  },

  async "an iterator that raises fails the answer, and its error stays in the backend"(scene) {
    const stream = await start(scene);
    await stream.yield("Hello");
    await stream.raise("the model's secret");
    await assert.rejects(stream.result, { kind: "other", message: "the model's secret" });
    assert.deepEqual(await stream.answer(), { text: "Hello", end: "failed" });
    assert.ok(scene.gateway.requests.every(({ body }) => !body.includes("secret")));
  },

  async "a chunk that is neither text nor bytes fails the answer"(scene) {
    const stream = await start(scene);
    await stream.yield({ type: "text-delta" });
    await assert.rejects(stream.result, { kind: "argument" });
    assert.deepEqual(await stream.answer(), { text: "", end: "failed" });
  },

  async "concurrent streams stay apart, and a rejected one harms no other"({ api, gateway, member, topic }) {
    const topics = Array.from({ length: 10 }, (_, n) => `${topic}:${n}`);
    const client = await member(topics);
    const rejected = `${topic}:rejected`;
    gateway.otherwise = (exchange) => (exchange.body.includes(rejected) ? refuse(400, "invalid") : forward)(exchange);
    const [result] = await Promise.allSettled([rejected, ...topics].map(async (topic) => {
      const stream = api.stream(topic);
      for (const character of topic) await stream.yield(character);
      await stream.end();
      await stream.result;
    }));
    assert.equal(result?.status === "rejected" && result.reason.code, "invalid");
    for (const topic of topics) assert.deepEqual(await answer(client, topic), { text: topic, end: "ok" });
  },

  async "a repeated piece has the same number and text"(scene) {
    const stream = await start(scene);
    scene.gateway.script = [afterDelivery(page(502))];
    await stream.yield("one");
    await stream.piece(({ text }) => text === "one");
    await stream.yield(" two");
    await stream.end();
    await stream.result;
    assert.deepEqual(await stream.answer(), { text: "one two", end: "ok" });
  },

  async "an answer outlasts an outage that is longer than the timeout"(scene) {
    const stream = await start({ ...scene, api: await scene.driver.open(scene.gateway.url, { timeoutMs: 3000 }) });
    const { gateway } = scene;
    const until = performance.now() + 3500;
    gateway.otherwise = page(502);
    await stream.yield("one");
    while (performance.now() < until) await gateway.untilRequests(gateway.requests.length + 1);
    await stream.yield(" two");
    gateway.otherwise = forward;
    await stream.piece(({ text }) => text.endsWith("two"));
    await stream.end();
    assert.deepEqual(await stream.answer(), { text: "one two", end: "ok" });
  },

  async "an answer whose iterator ends during a short outage is whole"(scene) {
    const proxy = await FaultyProxy.start(scene.server.port, scene.t);
    const stream = await start({ ...scene, api: await scene.driver.open(proxy.reroute(scene.server.url)) });
    proxy.refuse();
    await stream.yield("Hello");
    await stream.end();
    await new Promise((resolve) => proxy.once("connection", resolve));
    proxy.restore();
    await stream.result;
    assert.deepEqual(await stream.answer(), { text: "Hello", end: "ok" });
  },

  async "an answer outlasts each failure that does not blame its text"(scene) {
    const stream = await start(scene);
    const failures = [page(404), page(500), refuse(401, "unauthorized"), page(200), page(302), page(522)];
    for (const [index, failure] of failures.entries()) {
      const count = scene.gateway.requests.length;
      scene.gateway.script = [failure];
      await stream.yield(`${index}`);
      await scene.gateway.untilRequests(count + 2);
    }
    scene.gateway.script = [page(404), page(500)];
    await stream.end();
    await stream.result;
    assert.deepEqual(await stream.answer(), { text: "012345", end: "ok" });
  },

  async "with a key that stays wrong, stream finishes the iterator, and then raises"({ driver, gateway, topic }) {
    const stream = (await driver.open(gateway.url, { key: "another-key", timeoutMs: 2000 })).stream(topic);
    await stream.yield("one");
    await stream.end();
    // On a busy machine, the deadline can pass during an attempt.
    await assert.rejects(stream.result, { kind: "wingbeat", code: /^(unauthorized|timeout)$/ });
  },

  async "if Wingbeat stays down, stream finishes the iterator, and only then raises"({ driver, gateway, topic }) {
    gateway.otherwise = refuse(503, "unavailable", { "retry-after": "1" });
    const stream = (await driver.open(gateway.url, { timeoutMs: 500 })).stream(topic);
    await stream.yield("one");
    await gateway.untilRequests(2);
    await stream.yield("two");
    await stream.end();
    await assert.rejects(stream.result, { kind: "wingbeat" });
  },

  async "text beyond the buffer leaves a hole"(scene) {
    const stream = await start(scene);
    scene.gateway.otherwise = page(502);
    for (let n = 0; n < 18; n++) await stream.yield(special.repeat("x", 1 << 20));
    // The iterator takes this step only after `stream` has handled the chunks before it.
    await stream.yield("");
    scene.gateway.otherwise = forward;
    await stream.end();
    await assert.rejects(stream.result, { kind: "wingbeat" });
    assert.equal(await stream.answer(), "incomplete");
  },

  async "a refused piece leaves a hole, and the iterator is still finished"(scene) {
    const stream = await start(scene);
    scene.gateway.script = [page(403)];
    await stream.yield("one");
    await scene.gateway.untilRequests(2);
    await stream.yield("two");
    await stream.end();
    await assert.rejects(stream.result, { kind: "wingbeat", status: 403 });
    assert.equal(await stream.answer(), "incomplete");
  },

  async "a source that is faster than a healthy server waits, instead of filling the buffer"(scene) {
    const stream = scene.api.stream(scene.topic);
    scene.gateway.otherwise = ({ response }) => void setTimeout(() => response.end("{}"), 5);
    await stream.yield(special.repeat("x", 17 << 20));
    await stream.yield("y");
    await stream.end();
    assert.deepEqual(await stream.result, { end: "ok", reason: null });
    const messages = scene.gateway.requests.flatMap(({ json }) => json.messages);
    assert.equal(messages.reduce((sum, { payload }) => sum + payload.text.length, 0), (17 << 20) + 1);
  },
};
