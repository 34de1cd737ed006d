// `watchAnswers`, with a fake server and clock. `conformance/packages/answers/rule.test.js` has the states that it reports.

import assert from "node:assert/strict";
import { beforeEach, test } from "node:test";
import { setImmediate as settle } from "node:timers/promises";
import { resumableFetch, watchAnswers } from "../stream.js";
import { latest } from "./fake.js";
import {
  A, acceptJoin, B, broadcast, FIRST, pass, quietSocket, read, reconnect, replay, resetClock, say, SECOND, ticketOf, TOPIC, URL, writer,
} from "./fake_answers.js";

beforeEach(resetClock);

const POST = { method: "POST" };
const STOP = { answer: A, end: "stopped", reason: "user" };
const a = writer(A);

/** Watches the topic. `take` returns the endings that were reported since its last call. */
function watch(/** @type {(state: any, signal: AbortSignal) => unknown} */ callback = () => {}) {
  const socket = quietSocket();
  /** @type {any[]} */
  const states = [];
  const stop = watchAnswers(socket, TOPIC, (state, signal) => {
    states.push(state);
    return callback(state, signal);
  });
  const take = () => states.splice(0).map((state) => state && (state.reason ?? state.end ?? "running"));
  return { socket, states, stop, take };
}

/** A callback that hangs until its signal aborts. @param {AbortSignal[]} signals */
const hanging = (signals) => (/** @type {unknown} */ _, /** @type {AbortSignal} */ signal) => {
  signals.push(signal);
  return new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));
};

test("rejects wrong arguments at once", () => {
  const any = /** @type {any} */ (undefined);
  assert.throws(() => watchAnswers(any, TOPIC, () => {}), /expected a Socket/);
  assert.throws(() => watchAnswers(quietSocket(), any, () => {}), /expected a topic name/);
  assert.throws(() => watchAnswers(quietSocket(), TOPIC, any), /expected a function/);
});

test("reports once after the whole replay, and then each change, but not each piece", async () => {
  const { states, take } = watch();
  await replay("new", a(0, "x", { end: "ok" }), { answer: B });
  assert.deepEqual(states.splice(0), [{ answer: B, attempt: "", end: null, reason: null }]);
  for (const n of [0, 1, 2]) await broadcast(writer(B)(n, "x"));
  assert.deepEqual(states.splice(0), [{ answer: B, attempt: FIRST, end: null, reason: null }]);
  await broadcast(writer(B)(3, "", { end: "failed", reason: "quota" }));
  await broadcast(writer(B, SECOND)(0, ""));
  assert.deepEqual(take(), ["quota", "running"]);
});

test("a replay that a new question removes before its first piece ends without the announced messages", async () => {
  const b = writer(B);
  for (const pieces of [[{ answer: B }], [b(0, "x")], [{ answer: B }, b(0, "x", { end: "ok" })]]) {
    const { states } = watch();
    await acceptJoin({ state: "new", at: "@0", missed: 500 });
    await broadcast(...pieces);
    for (let trips = 0; trips < 3; trips += 1) await pass(0);
    assert.deepEqual(states.map(({ answer }) => answer), [B]);
  }
});

test("a slow replay that starts with a question is not cut short", async () => {
  const { take } = watch();
  await acceptJoin({ state: "new", at: "@0", missed: 6 });
  for (const piece of [{ answer: A }, a(0, "x"), a(1, "x"), a(2, "x"), a(3, "x"), a(4, "", { end: "ok" })]) {
    await broadcast(piece);
    await pass(0);
    if ("n" in piece) await pass(0);
  }
  assert.deepEqual(take(), ["ok"]);
});

test("reports after a gap, but not after a rejoin that has missed nothing", async () => {
  const { take } = watch();
  await replay("new");
  assert.deepEqual(take(), [null]);
  await reconnect();
  await replay("recovered");
  assert.deepEqual(take(), []);
  await say("phx_history", { state: "gap", at: "@9" });
  assert.deepEqual(take(), [null]);
});

test("reports no state that the server has forgotten, until the next piece restores it", async () => {
  const { take } = watch();
  await replay("new", a(0, "x"));
  await reconnect();
  await replay("gap");
  await pass(60_000);
  await broadcast(a(1, "y"));
  assert.deepEqual(take(), ["running", null, "running"]);
});

test("a late worker is lost, and then resumed from its first word", async () => {
  const { socket, take } = watch();
  await replay("new", { answer: A });
  await pass(60_000);
  await broadcast(a(0, "x"));
  assert.deepEqual(take(), ["running", "lost", "running"]);
  const answer = await read(socket, {}, ticketOf(A));
  await broadcast(a(1, "y", { end: "ok" }));
  assert.deepEqual([answer.text, answer.outcome, take()], ["xy", "whole", ["ok"]]);
  assert.equal(latest().events.filter((event) => event === "phx_join").length, 1);
});

test("holds its reports while this tab asks and reads", async () => {
  const { socket, take } = watch();
  await replay("new");
  let respond = () => {};
  const fetch = () => new Promise((resolve) => (respond = () => resolve(ticketOf(A).fetch())));
  const reading = read(socket, POST, { fetch });
  await broadcast({ answer: A }, a(0, "x"));
  respond();
  await reading;
  await broadcast(a(1, "y"));
  assert.deepEqual(take(), [null]);
  await broadcast(a(2, "", { end: "ok" }));
  assert.deepEqual(take(), ["ok"]);
});

test("a question that fails, an ordinary response and an aborted resume cause no report", async () => {
  const { socket, take } = watch();
  await replay("new", a(0, "x"));
  await assert.rejects(resumableFetch(socket, { fetch: () => Promise.reject(new Error("offline")) })(URL, POST), /offline/);
  await resumableFetch(socket, { fetch: async () => Response.json([]) })(URL);
  const signal = AbortSignal.abort();
  await assert.rejects(resumableFetch(socket, { fetch: () => Promise.reject(signal.reason) })(URL, { signal }));
  await pass(30_000);
  assert.deepEqual(take(), ["running"]);
});

test("a resume that gets no ticket is repeated with a growing delay, while the answer runs", async (t) => {
  t.mock.method(Math, "random", () => 0);
  const responding = (/** @type {number} */ status) => async () => new Response(null, { status });
  for (const fetch of [responding(204), responding(503), () => Promise.reject(new TypeError("offline"))]) {
    const resume = () => resumableFetch(socket, { fetch })(URL).catch(() => {});
    const { socket, take } = watch(() => void resume());
    await replay("new", a(0, "x"));
    const reports = [take()];
    for (const ms of [1000, 1000, 1000]) {
      await pass(ms);
      reports.push(take());
    }
    assert.deepEqual(reports, [["running"], ["running"], [], ["running"]]);
    await broadcast(a(1, "", { end: "ok" }));
    await pass(60_000);
    assert.deepEqual(take(), ["ok"]);
  }
});

test("reports a Stop once the worker has stored its text, or is silent", async () => {
  for (const finish of [() => broadcast(a(2, "", { end: "stopped" })), () => pass(60_000)]) {
    const { take } = watch();
    await replay("new", a(0, "x"));
    await broadcast(STOP, a(1, "y"));
    assert.deepEqual(take(), ["running"]);
    await finish();
    assert.deepEqual(take(), ["user"]);
  }
});

test("reports a Stop before the first piece at once, and again if a worker had started after all", async () => {
  const { take } = watch();
  await replay("new", { answer: A });
  await broadcast(STOP);
  await broadcast(a(0, "x"));
  assert.deepEqual(take(), ["running", "user"]);
  await broadcast(a(1, "", { end: "stopped" }));
  assert.deepEqual(take(), ["user"]);
});

test("a page that loads during a Stop does not wait for the worker", async () => {
  const { take } = watch();
  await replay("new", a(0, "x"), STOP);
  await broadcast(a(1, "", { end: "stopped" }));
  assert.deepEqual(take(), ["user", "user"]);
});

test("a tab that has slept through the end and the history loads the chat without waiting for silence", async () => {
  for (const [awayMs, outcome, reports] of /** @type {const} */ ([[1000, "open", []], [600_000, "silent", [null]]])) {
    const { socket, take } = watch();
    await replay("new", a(0, "x"));
    take();
    const answer = await read(socket, {}, ticketOf(A));
    latest().drop();
    await pass(awayMs);
    latest().open();
    await replay("gap");
    assert.deepEqual([answer.outcome, take()], [outcome, reports]);
  }
});

test("a tab that has missed an evicted end loads the chat within seconds, and resumes if it was wrong", async () => {
  for (const rejoins of [["gap"], ["new"], ["gap", "recovered"]]) {
    const { socket, take } = watch();
    await replay("new", a(0, "x"));
    const answer = await read(socket, {}, ticketOf(A));
    for (const state of rejoins) {
      await reconnect();
      await replay(/** @type {any} */ (state));
    }
    await pass(5000);
    assert.deepEqual([answer.outcome, take()], ["silent", ["running", null]]);
    await broadcast(a(1, "y"));
    const resumed = await read(socket, {}, ticketOf(A));
    await settle();
    assert.deepEqual([resumed.text, take()], ["xy", ["running"]]);
  }
});

test("after a gap, an answer that is still in the history and a new question get the whole silence", async () => {
  for (const [wanted, kept] of /** @type {const} */ ([[A, [a(1, "y")]], [B, []]])) {
    const { socket } = watch();
    await replay("new", a(0, "x"));
    const answer = await read(socket, POST, ticketOf(wanted));
    await reconnect();
    await replay("gap", ...kept);
    await pass(59_000);
    assert.equal(answer.outcome, "open");
  }
});

test("a newer state, a question and the end of watching abort a call, and its error is ignored", async (t) => {
  const error = t.mock.method(console, "error");
  /** @type {AbortSignal[]} */
  const signals = [];
  const { socket, stop } = watch(hanging(signals));
  const aborted = () => signals.map((signal) => signal.aborted);
  const reject = resumableFetch(socket, { fetch: async () => new Response(null, { status: 429 }) });
  await replay("new");
  await broadcast({ answer: A });
  await reject(URL);
  assert.deepEqual(aborted(), [true, false]);
  await reject(URL, POST);
  await settle();
  assert.deepEqual(aborted(), [true, true, false]);
  stop();
  await pass(60_000);
  assert.deepEqual([aborted(), error.mock.callCount()], [[true, true, true], 0]);
});

test("a call that fails is logged, and repeated until it succeeds", async (t) => {
  const error = t.mock.method(console, "error", () => {});
  let failures = 2;
  const { take } = watch(async () => assert.ok(failures-- <= 0));
  await replay("new", a(0, "x", { end: "ok" }));
  for (const ms of [1000, 2000, 60_000]) await pass(ms);
  assert.deepEqual([take(), error.mock.callCount()], [["ok", "ok", "ok"], 2]);
});

test("the end of watching leaves the topic, and keeps no timer", async () => {
  const { socket, stop, take } = watch();
  await replay("new", a(0, "x"));
  stop();
  stop();
  latest().reply();
  await pass(60_000);
  assert.deepEqual([take(), latest().events, socket.channels], [["running"], ["phx_join", "phx_leave"], []]);
});

test("a topic without a history is logged, and its endings are still reported", async (t) => {
  const error = t.mock.method(console, "error", () => {});
  const { socket, take } = watch();
  await acceptJoin({ state: "new", at: "none", kept: false });
  const answer = await read(socket, POST, ticketOf(A));
  await broadcast(a(0, "x", { end: "ok" }));
  assert.deepEqual([answer.outcome, take()], ["no_history", [null, "ok"]]);
  assert.deepEqual(error.mock.calls.map((call) => call.arguments[1].code), ["no_history"]);
  assert.match(error.mock.calls[0]?.arguments[0], /--history/);
});

test("a rejected join is logged, and the next question joins again without the earlier text", async (t) => {
  const error = t.mock.method(console, "error", () => {});
  const { socket, take } = watch();
  await replay("new", a(0, "secret"));
  await say("phx_close", {});
  const answer = await read(socket, {}, ticketOf(A));
  await say("phx_reply", { status: "error", response: { reason: "missing the permission" } });
  assert.deepEqual([answer.text, answer.outcome, error.mock.callCount()], ["", "refused", 2]);
  await read(socket, POST, ticketOf(B));
  await replay("new", writer(B)(0, "x", { end: "ok" }));
  assert.deepEqual(take(), ["running", "ok"]);
});
