import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { connected, joined, latest } from "./fake.js";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

/** @param {string | null} joinRef @param {string} event @param {unknown} [payload] */
const ask = (joinRef, event, payload = {}) => latest().say(joinRef, null, "room:1", "phx_ask", { id: 7, event, payload });

/** The payloads of all answers on the latest connection. */
const answers = () => latest().sent.flatMap(([, , , event, payload]) => (event === "phx_answer" ? [payload] : []));

/** @param {string} reason */
const error = (reason) => ({ id: 7, status: "error", response: { reason } });

test("a question gets the result of its handler", async () => {
  const channel = joined(connected());
  channel.answer("double", () => "replaced");
  channel.answer("double", async (n) => 2 * n);
  ask("1", "double", 21);
  await settled();
  assert.deepEqual(latest().sent.at(-1), ["1", "2", "room:1", "phx_answer", { id: 7, status: "ok", response: 42 }]);
  for (const response of [false, null, undefined]) {
    channel.answer("plain", () => response);
    ask("1", "plain");
    assert.deepEqual([answers().at(-1).status, answers().at(-1).response], ["ok", response]);
  }
});

test("a question gets an error if its handler fails or is missing", async () => {
  const channel = joined(connected());
  channel.answer("throws", () => assert.fail("thrown"));
  channel.answer("rejects", () => Promise.reject("rejected"));
  channel.answer("no JSON", async () => new Map());
  channel.answer("removed", () => true);
  channel.answer("removed");
  for (const event of ["throws", "rejects", "no JSON", "removed", "constructor"]) {
    ask("1", event);
    await settled();
  }
  assert.deepEqual(answers(), ["thrown", "rejected", "expected a JSON value, found Map", "no handler", "no handler"].map(error));
});

for (const loss of ["join", "connection"]) {
  test(`a slow handler does not answer the question of a later ${loss}`, async () => {
    const channel = joined(connected());
    /** @type {((response: string) => void)[]} */
    const waiting = [];
    channel.answer("slow", () => new Promise((resolve) => waiting.push(resolve)));
    ask("1", "slow");
    ask("1", "slow");
    if (loss === "join") latest().say("1", "1", "room:1", "phx_error", {});
    else latest().drop();
    waiting[0]?.("while the channel is errored");
    await settled();
    mock.timers.tick(1000);
    if (loss === "connection") latest().open();
    latest().reply();
    ask("1", "slow");
    ask(channel.joinRef(), "slow");
    assert.equal(waiting.length, 3);
    waiting[1]?.("old");
    waiting[2]?.("new");
    await settled();
    assert.deepEqual(answers(), [{ id: 7, status: "ok", response: "new" }]);
  });
}

test("a channel that is leaving runs no handler, and does not wait for a slow one", async () => {
  const channel = joined(connected());
  const handler = mock.fn(async () => true);
  channel.answer("q", handler);
  ask("1", "q");
  channel.leave();
  ask("1", "q");
  mock.timers.tick(0);
  assert.equal(latest().events.at(-1), "phx_leave");
  await settled();
  assert.deepEqual([handler.mock.callCount(), answers()], [1, []]);
});

test("an answer goes before the leave, the next join and the disconnect of the same tick", async () => {
  for (const events of [[], ["phx_leave"], ["phx_leave", "phx_join"]]) {
    for (const disconnects of [false, true]) {
      const socket = connected();
      const channel = joined(socket);
      let decide = (/** @type {boolean} */ _) => {};
      const dialog = new Promise((resolve) => {
        decide = resolve;
      });
      channel.answer("q", async () => await dialog);
      ask("1", "q");
      decide(true);
      if (events.includes("phx_leave")) channel.leave();
      if (events.includes("phx_join")) socket.channel("room:1").join();
      if (disconnects) socket.disconnect();
      await settled();
      mock.timers.tick(0);
      assert.deepEqual([latest().events, socket.isConnected()], [["phx_join", "phx_answer", ...events], !disconnects]);
    }
  }
});

test("a handler may leave before it returns its answer", () => {
  const channel = joined(connected());
  channel.answer("q", () => Boolean(channel.leave()));
  ask("1", "q");
  mock.timers.tick(0);
  assert.deepEqual(latest().events, ["phx_join", "phx_answer", "phx_leave"]);
});

test("a drain during a question ends the push that has caused it", () => {
  const channel = joined(connected());
  channel.answer("q", () => new Promise(() => {}));
  const push = channel.push("delete", {}, 70_000);
  ask("1", "q");
  latest().drop(1012);
  assert.deepEqual(push.received, { status: "timeout", response: { source: "client", reason: "no_reply" } });
});

test("a page can still handle the event by itself", () => {
  const channel = joined(connected());
  latest().say("1", null, "room:1", "phx_ask", { own: true });
  channel.on("phx_ask", ({ id }) => channel.push("phx_answer", { id, status: "ok", response: "by hand" }));
  ask("1", "q");
  assert.deepEqual(answers(), [{ id: 7, status: "ok", response: "by hand" }]);
});

test("a listener gets only the questions without a handler", () => {
  const channel = joined(connected());
  /** @type {string[]} */
  const heard = [];
  channel.on("phx_ask", ({ event }) => heard.push(event));
  channel.answer("known", () => true);
  ask("1", "known");
  ask("1", "unknown");
  assert.deepEqual([heard, answers()], [["unknown"], [{ id: 7, status: "ok", response: true }]]);
});
