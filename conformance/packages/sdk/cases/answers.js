// The life of an answer: how it begins, who may write it, and how it ends. These cases also run against the fakes.

import assert from "node:assert/strict";

import { eventually } from "../../../kit/wait.js";

export const OK = { end: "ok", reason: null };
export const STOPPED = { end: "stopped", reason: "user" };
export const SUPERSEDED = { end: "stopped", reason: "superseded" };
export const REPLACED = { end: "failed", reason: "superseded" };
export const CANCELLED = { end: "failed", reason: "cancelled" };

/** An ID from a clock that is far ahead. */
export const FUTURE_ID = "f000000000000000000a";

/** The options of a stream whose `onEnd` writes to its log. */
export const RECORD = /** @type {const} */ ({ onEnd: "record" });

/** Reads the highest attempt of the highest answer, which must be whole. @param {any[]} pieces */
export function winner(pieces) {
  const written = pieces.filter(({ attempt }) => attempt);
  const highest = written.map(({ answer, attempt }) => answer + attempt).sort().at(-1);
  const own = written.filter(({ answer, attempt }) => answer + attempt === highest);
  const unique = [...new Map(own.map((piece) => [piece.n, piece])).values()];
  assert.deepEqual(unique.map(({ n }) => n), [...unique.keys()]);
  const { end, reason = null } = unique.at(-1);
  return { text: unique.map(({ text }) => text).join(""), end, reason };
}

/**
 * Begins an answer, and waits until its worker has sent `Hello`.
 * @param {import("../scene.js").Scene} scene
 * @param {{ onEnd?: "record" | "raise" }} options
 */
export async function begin({ api, chat, recordPieces }, options = RECORD) {
  const pieces = await recordPieces(chat);
  const ticket = await api.call("beginAnswer", chat);
  const stream = api.stream(ticket, options);
  await stream.yield("Hello");
  await eventually("the text has arrived", async () => (await pieces()).some(({ text }) => text === "Hello"));
  return { ticket, stream, pieces };
}

/** Streams a whole answer. @param {import("../scene.js").Scene["api"]} api @param {unknown} ticket */
export async function complete(api, ticket, text = "whole") {
  const stream = api.stream(ticket, RECORD);
  await stream.yield(text);
  await stream.end();
  assert.deepEqual(await stream.result, OK);
}

/**
 * Repeats a case that needs the worker's last check of the state. A worker waits only briefly for that, so on a busy
 * machine it may go on without it.
 * @param {() => Promise<void>} run
 */
export function untilCheckIsInTime(run) {
  return eventually("the worker heeds the state", () => run().then(() => true));
}

/**
 * Asserts that a job with this ticket calls neither the model nor `onEnd`.
 * @param {import("../scene.js").Scene["api"]} api
 * @param {unknown} ticket
 * @param {object} ending
 */
export async function assertNeedless(api, ticket, ending) {
  const stream = api.stream(ticket, RECORD);
  stream.end().catch(() => {});
  assert.deepEqual(await stream.result, ending);
  assert.deepEqual(await stream.log(), []);
}

/** @type {import("../scene.js").Cases} */
export const ANSWERS = {
  async "an answer runs from its ask to its last piece"(scene) {
    const { api, chat } = scene;
    assert.equal(await api.call("findAnswer", chat), null);
    const { ticket, stream, pieces } = await begin(scene);
    assert.deepEqual(ticket, { topic: chat, answer: ticket.answer });
    assert.match(ticket.answer, /^[0-9a-f]{20}$/);
    assert.deepEqual(await api.call("findAnswer", chat), ticket);
    await stream.end();
    assert.deepEqual(await stream.result, OK);
    assert.deepEqual(await stream.log(), ["started", "closed", OK]);
    assert.deepEqual((await pieces())[0], { answer: ticket.answer });
    assert.deepEqual(winner(await pieces()), { text: "Hello", ...OK });
    assert.equal(await api.call("findAnswer", chat), null);
  },

  async "a new answer wins even if this clock is behind"({ api, chat }) {
    await api.call("broadcast", chat, "piece", { answer: FUTURE_ID });
    const ticket = await api.call("beginAnswer", chat);
    assert.ok(ticket.answer > FUTURE_ID);
    assert.deepEqual(await api.call("findAnswer", chat), ticket);
  },

  async "the ask and the first piece name the answer that is continued"({ api, chat, recordPieces }) {
    const pieces = await recordPieces(chat);
    const first = await api.call("beginAnswer", chat, { continues: true });
    assert.equal(first.continues, "0".repeat(20));
    const second = await api.call("beginAnswer", chat, { continues: true });
    await complete(api, second);
    const linked = (await pieces()).filter(({ continues }) => continues === first.answer);
    assert.deepEqual(linked.map(({ answer, n }) => [answer, n]), [[second.answer, undefined], [second.answer, 0]]);
  },

  async "Stop closes the iterator, and onEnd gets its reason"(scene) {
    const { stream, pieces } = await begin(scene);
    await stream.babble();
    await scene.api.call("stopAnswer", scene.chat, "moderator");
    const ending = { end: "stopped", reason: "moderator" };
    assert.deepEqual(await stream.result, ending);
    assert.deepEqual(await stream.log(), ["started", "closed", ending]);
    const { text, ...last } = winner(await pieces());
    assert.match(text, /^Hello\.*$/);
    assert.deepEqual(last, ending);
  },

  async "Stop works for a stream with a plain topic"({ api, chat }) {
    const stream = api.stream(chat);
    await stream.babble();
    await eventually("the answer runs", () => api.call("findAnswer", chat));
    await api.call("stopAnswer", chat);
    assert.deepEqual(await stream.result, STOPPED);
  },

  async "Stop does nothing without an answer, after ok, or with the ticket of an earlier answer"(scene) {
    const { api, chat } = scene;
    const pieces = await scene.recordPieces(chat);
    await api.call("stopAnswer", chat);
    const first = await api.call("beginAnswer", chat);
    await complete(api, first);
    await api.call("stopAnswer", chat);
    assert.ok((await pieces()).every(({ end }) => end !== "stopped"));
    const second = await api.call("beginAnswer", chat);
    await api.call("stopAnswer", first);
    await complete(api, second);
  },

  async "a job that is stopped before it starts never calls the model"({ api, chat }) {
    const ticket = await api.call("beginAnswer", chat);
    await api.call("stopAnswer", chat);
    assert.equal(await api.call("findAnswer", chat), null);
    await assertNeedless(api, ticket, STOPPED);
  },

  async "a job that starts after a newer question never calls the model"({ api, chat }) {
    const ticket = await api.call("beginAnswer", chat);
    await api.call("beginAnswer", chat);
    await assertNeedless(api, ticket, SUPERSEDED);
  },

  async "Stop after a failure prevents the retry"(scene) {
    const { ticket, stream } = await begin(scene);
    await stream.raise("the model is down");
    await assert.rejects(stream.result);
    await scene.api.call("stopAnswer", scene.chat);
    await assertNeedless(scene.api, ticket, STOPPED);
  },

  async "a job that is delivered again leaves its complete answer alone"({ api, chat }) {
    const ticket = await api.call("beginAnswer", chat);
    await complete(api, ticket);
    await assertNeedless(api, ticket, OK);
  },

  async "a newer question stops the worker, which stores its partial text"(scene) {
    const { stream } = await begin(scene);
    await stream.babble();
    const newer = await scene.api.call("beginAnswer", scene.chat);
    assert.deepEqual(await stream.result, SUPERSEDED);
    assert.deepEqual(await stream.log(), ["started", "closed", SUPERSEDED]);
    assert.deepEqual(await scene.api.call("findAnswer", scene.chat), newer);
  },

  async "a retry replaces a running attempt, which quits and stores nothing"(scene) {
    const { ticket, stream, pieces } = await begin(scene);
    await stream.babble();
    await complete(scene.api, ticket, "second");
    assert.deepEqual(await stream.result, REPLACED);
    assert.deepEqual(await stream.log(), ["started", "closed"]);
    assert.deepEqual(winner(await pieces()), { text: "second", ...OK });
  },

  async "a retry with a plain topic is never mixed with the first attempt"({ api, chat, recordPieces }) {
    const pieces = await recordPieces(chat);
    const first = api.stream(chat);
    await first.babble();
    await eventually("the answer runs", () => api.call("findAnswer", chat));
    await complete(api, chat, "second");
    assert.deepEqual(await first.result, SUPERSEDED);
    assert.deepEqual(winner(await pieces()), { text: "second", ...OK });
  },

  ...failure("an error", (stream) => stream.raise("a secret"), "a secret", "error"),
  ...failure("a cancellation", (stream) => stream.cancel(), "canceled", "cancelled"),
  ...failure("AnswerFailed", (stream) => stream.fail("quota"), "quota", "quota"),
  ...failure("a long reason", (stream) => stream.fail("€".repeat(99)), "€".repeat(99), "€".repeat(85)),

  async "an answer that onEnd could not store is not complete"(scene) {
    const { ticket, stream, pieces } = await begin(scene, { onEnd: "raise" });
    await stream.end();
    await assert.rejects(stream.result, { message: "the database is gone" });
    assert.deepEqual(winner(await pieces()), { text: "Hello", end: "failed", reason: "error" });
    await complete(scene.api, ticket);
  },

  async "close fails a running answer after its onEnd"(scene) {
    const { stream, pieces } = await begin(scene);
    await stream.babble();
    await scene.api.call("close");
    await assert.rejects(stream.result, { kind: "wingbeat", message: /closed/ });
    assert.deepEqual(await stream.log(), ["started", "closed", CANCELLED]);
    const { end, reason } = winner(await pieces());
    assert.deepEqual({ end, reason }, CANCELLED);
  },

  async "a malformed ticket, reason or option sends nothing"({ api, chat, sent }) {
    await assert.rejects(api.stream({ topic: chat }).result, { kind: "argument" });
    await assert.rejects(api.stream(7).result, { kind: "argument" });
    await assert.rejects(api.stream({ topic: chat, answer: "7" }).result, { code: "invalid" });
    await assert.rejects(api.stream({ topic: chat, answer: FUTURE_ID, continues: "" }).result, { code: "invalid" });
    await assert.rejects(api.call("stopAnswer", chat, "é".repeat(129)), { code: "invalid", message: /256 bytes/ });
    await assert.rejects(api.call("stopAnswer", chat, 7), { kind: "argument" });
    await assert.rejects(api.call("beginAnswer", chat, { continues: "yes" }), { kind: "argument" });
    await assert.rejects(api.call("beginAnswer", "phx_chat"), { code: "invalid" });
    await assert.rejects(api.call("findAnswer", ""), { code: "invalid" });
    assert.deepEqual(await sent(), []);
  },
};

/** A blocking iterator cannot be interrupted, and ends at its next chunk. @type {import("../scene.js").Cases} */
export const INTERRUPTIONS = {
  async "Stop interrupts a model that is silent"(scene) {
    const { stream, pieces } = await begin(scene);
    await scene.api.call("stopAnswer", scene.chat);
    assert.deepEqual(await stream.result, STOPPED);
    assert.deepEqual(await stream.log(), ["started", "closed", STOPPED]);
    assert.deepEqual(winner(await pieces()), { text: "Hello", ...STOPPED });
  },
};

/**
 * @param {string} name
 * @param {(stream: Awaited<ReturnType<typeof begin>>["stream"]) => Promise<unknown>} cause
 * @param {string} message of the error in the backend
 * @param {string} reason
 * @returns {import("../scene.js").Cases}
 */
function failure(name, cause, message, reason) {
  return {
    async [`${name} fails the answer with a reason, and a retry starts over`](scene) {
      const { ticket, stream, pieces } = await begin(scene);
      await cause(stream);
      await assert.rejects(stream.result, { kind: "other", message });
      assert.deepEqual(await stream.log(), ["started", "closed", { end: "failed", reason }]);
      assert.deepEqual(winner(await pieces()), { text: "Hello", end: "failed", reason });
      assert.equal(await scene.api.call("findAnswer", scene.chat), null);
      await complete(scene.api, ticket, "second");
      assert.deepEqual(winner(await pieces()), { text: "second", ...OK });
    },
  };
}
