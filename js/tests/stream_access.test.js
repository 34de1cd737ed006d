// Pages that can't reach Wingbeat, or need a token for their topic, with a fake server and clock.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settle } from "node:timers/promises";
import { resumableFetch, watchAnswers } from "../stream.js";
import { fakePage, fakeSocket, latest } from "./fake.js";
import { A, broadcast, lastJoin, pass, quietSocket, read, replay, resetClock, say, ticketOf, TOPIC, writer } from "./fake_answers.js";

beforeEach(resetClock);

const a = writer(A);

/** A socket whose connection never opens, unless the test opens it. */
function blockedSocket() {
  const socket = fakeSocket({ heartbeatIntervalMs: 1e9 });
  socket.connect();
  return socket;
}

/** Lets time pass without a jump, which would look like the sleep of a device. @param {number} seconds */
async function elapse(seconds) {
  for (let tenth = 0; tenth < 10 * seconds; tenth++) await pass(100);
}

/** Returns the list of the endings that a watcher reports. @param {import("../wingbeat.js").Socket} socket */
function watch(socket, options = {}) {
  /** @type {unknown[]} */
  const reports = [];
  const stop = watchAnswers(socket, TOPIC, (state) => reports.push(state && (state.end ?? "running")), options);
  return { reports, stop };
}

test("a page that can't join is told after silenceMs, and its watcher then loads the chat", async () => {
  const socket = blockedSocket();
  const { reports } = watch(socket);
  const answer = await read(socket, { method: "POST" }, { ...ticketOf(A), silenceMs: 3000 });
  await elapse(1);
  latest().refuse();
  await elapse(1.9);
  assert.deepEqual([answer.outcome, reports], ["open", []]);
  await elapse(0.1);
  assert.deepEqual([answer.outcome, reports], ["unreachable", [null]]);
  assert.match(answer.detail, /firewall/);
});

test("a join that the server keeps putting off counts as unreachable", async () => {
  const answer = await read(quietSocket(), {}, { silenceMs: 3000 });
  for (let second = 0; second < 3; second++) {
    await say("phx_reply", { status: "error", response: { reason: "not ready" } });
    await elapse(1);
  }
  assert.equal(answer.outcome, "unreachable");
});

test("a rejoin gets at least a minute, and the text so far stays", async () => {
  const answer = await read(quietSocket(), {}, { ...ticketOf(A), silenceMs: 3000 });
  await replay("new", a(0, "x"));
  latest().drop();
  await elapse(59.9);
  assert.equal(answer.outcome, "open");
  await elapse(0.1);
  assert.deepEqual([answer.text, answer.outcome], ["x", "unreachable"]);
});

test("a watcher without its topic reports after 10 seconds and each minute, and then the real state", async () => {
  const { reports } = watch(blockedSocket());
  const counts = [];
  for (const seconds of [9.9, 0.1, 59.9, 0.1]) {
    await elapse(seconds);
    counts.push(reports.length);
  }
  assert.deepEqual(counts, [0, 1, 1, 2]);
  await pass(5000);
  latest().open();
  await replay("new", a(0, "x", { end: "ok" }));
  await elapse(70);
  assert.deepEqual(reports, [null, null, "ok"]);
});

test("a running answer is reported again after the page was told that Wingbeat is unreachable", async () => {
  const { reports } = watch(quietSocket());
  await replay("new", a(0, "x"));
  await say("phx_error", {});
  await elapse(60);
  await replay("recovered");
  assert.deepEqual(reports, ["running", null, "running"]);
});

test("no time runs while the page is hidden, offline or logged out", async (t) => {
  const page = fakePage();
  t.after(page.remove);
  const setOnLine = (/** @type {boolean} */ value) => Object.defineProperty(navigator, "onLine", { value, configurable: true });
  /** @type {[begin: (socket: any) => unknown, end: (socket: any) => unknown][]} */
  const excuses = [
    [page.hide, page.show],
    [() => setOnLine(false), () => setOnLine(true)],
    [(socket) => socket.disconnect(), (socket) => socket.connect()],
  ];
  for (const [begin, end] of excuses) {
    const socket = blockedSocket();
    const { reports, stop } = watch(socket);
    const answer = await read(socket, {}, { silenceMs: 3000 });
    begin(socket);
    await elapse(70);
    assert.deepEqual([answer.outcome, reports], ["open", []]);
    end(socket);
    await elapse(3.3);
    assert.deepEqual([answer.outcome, reports], ["unreachable", [null]]);
    stop();
  }
});

test("a watcher that has stopped or was rejected reports nothing later", async (t) => {
  t.mock.method(console, "error", () => {});
  const stopped = watch(blockedSocket());
  stopped.stop();
  const rejected = watch(quietSocket());
  await say("phx_reply", { status: "error", response: { reason: "missing the permission" } });
  await elapse(70);
  assert.deepEqual([stopped.reports, rejected.reports], [[], []]);
});

test("a watcher and a reader join with a topic token", async () => {
  for (const token of ["shared", () => "shared", async () => "shared"]) {
    for (const subscribe of [watch, (/** @type {any} */ socket, /** @type {object} */ options) => read(socket, {}, options)]) {
      await subscribe(quietSocket(), { token });
      await settle();
      assert.equal(lastJoin()[4].token, "shared");
    }
  }
});

test("a reader uses the watcher's token, whichever of them comes first", async () => {
  for (const isReaderFirst of [true, false]) {
    const socket = quietSocket();
    const early = isReaderFirst ? await read(socket, {}, ticketOf(A)) : undefined;
    watch(socket, { token: "shared" });
    const answer = early ?? (await read(socket, {}, ticketOf(A)));
    await settle();
    assert.equal(lastJoin()[4].token, "shared");
    await replay("new", a(0, "x"));
    await broadcast(a(1, "y", { end: "ok" }));
    assert.deepEqual([answer.text, answer.outcome], ["xy", "whole"]);
  }
});

test("a rejected topic token is replaced once, by one that skips the cache", async () => {
  const token = (/** @type {boolean | undefined} */ skipCache) => (skipCache ? "fresh" : "cached");
  for (const kind of [{ stale: "token" }, { right: "join" }, { right: "join", stale: "token" }]) {
    const answer = await read(quietSocket(), {}, { token });
    const reject = () => say("phx_reply", { status: "error", response: { reason: "any text", ...kind } });
    await settle();
    await reject();
    await elapse(5);
    assert.deepEqual([lastJoin()[4].token, answer.outcome], ["fresh", "open"]);
    await reject();
    assert.equal(answer.outcome, "refused");
  }
});

test("a token function that fails is called again", async () => {
  const token = mock.fn(async () => "shared");
  token.mock.mockImplementationOnce(() => Promise.reject(new Error("the backend is down")));
  const answer = await read(quietSocket(), {}, { ...ticketOf(A), token });
  await elapse(5);
  await replay("new", a(0, "x", { end: "ok" }));
  assert.deepEqual([lastJoin()[4].token, answer.outcome], ["shared", "whole"]);
});

test("a token of another type is rejected at once", () => {
  const token = /** @type {any} */ (Promise.resolve("shared"));
  assert.throws(() => watch(quietSocket(), { token }), /expected a string or a function as token/);
  assert.throws(() => resumableFetch(quietSocket(), { token }), /expected a string or a function as token/);
});
