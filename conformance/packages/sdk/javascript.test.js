// What only wingbeat/backend has, and the table therefore cannot test.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { Readable } from "node:stream";
import { test } from "node:test";
import { inspect, promisify } from "node:util";

import { Api as WebApi } from "../../../js/backend.js";
import { FakeApi } from "../../../js/backend/testing.js";
import { AnswerFailed, Api, signToken, WingbeatError } from "../../../js/backend-node.js";
import { limit } from "../../kit/wait.js";
import { API_KEY, SECRET, serve } from "../../server/standalone/server.js";
import { Gateway, page } from "./gateway.js";

async function setUp(t) {
  const gateway = await Gateway.start(t, await serve(t, "--allow inbox:{sub} --history answer:*"));
  return { gateway, api: new Api(new URL(gateway.url), API_KEY, { timeoutMs: 60_000 }) };
}

test("stream takes each kind of iterable", limit, async (t) => {
  const { gateway, api } = await setUp(t);
  const sources = [["a", "ë"], new Response("aë").body, Readable.from([Buffer.from("a"), "ë"]), ["a", "ë"].values()];
  for (const source of sources) {
    await api.stream("answer:1", source);
    const pieces = gateway.requests.splice(0).flatMap(({ json }) => json.messages.map(({ payload }) => payload));
    assert.deepEqual([pieces.map(({ text }) => text).join(""), pieces.at(-1).end], ["aë", "ok"]);
  }
});

test("stream fails the answer if it gets no iterable, such as a promise", limit, async (t) => {
  const { gateway, api } = await setUp(t);
  await assert.rejects(api.stream("answer:1", Promise.resolve(["a"])), TypeError);
  assert.equal(gateway.requests.at(-1).json.messages.at(-1).payload.end, "failed");
});

test("an abort or a timeout of the model's request fails the answer", limit, async (t) => {
  const { api } = await setUp(t);
  for (const name of ["AbortError", "TimeoutError"]) {
    const error = new DOMException("the time is over", name);
    const body = new ReadableStream({ pull: (controller) => controller.error(error) });
    const endings = [];
    await assert.rejects(api.stream("answer:1", body, { onEnd: (ending) => endings.push(ending) }), error);
    assert.deepEqual(endings, [{ end: "failed", reason: "cancelled" }]);
  }
});

test("Stop closes each kind of source that is waiting for a chunk", limit, async (t) => {
  const { api } = await setUp(t);
  const sources = [
    (onRead, onClose) => new ReadableStream({ pull: onRead, cancel: onClose }, { highWaterMark: 0 }),
    (onRead, onClose) => new Readable({ read: onRead }).on("close", onClose),
    // This function ignores its signal.
    (onRead, onClose) => () => new ReadableStream({ pull: onRead, cancel: onClose }, { highWaterMark: 0 }),
  ];
  for (const source of sources) {
    const ticket = await api.beginAnswer("answer:1");
    let chunks;
    const closed = new Promise((resolve) => {
      chunks = source(() => void api.stopAnswer(ticket), resolve);
    });
    assert.deepEqual(await api.stream(ticket, chunks), { end: "stopped", reason: "user" });
    await closed;
  }
});

test("after Stop, an SDK finishes before onEnd, and its error is no failure", limit, async (t) => {
  const { api } = await setUp(t);
  const ticket = await api.beginAnswer("answer:1");
  const steps = [];
  async function* sdk(signal) {
    const aborted = once(signal, "abort");
    api.stopAnswer(ticket);
    await aborted;
    yield "the SDK's abort event";
    steps.push("onFinish");
    throw new AnswerFailed("model");
  }
  await api.stream(ticket, sdk, { onEnd: ({ end }) => steps.push(end) });
  assert.deepEqual(steps, ["onFinish", "stopped"]);
});

test("a body that nobody needs is canceled", limit, async (t) => {
  const { api } = await setUp(t);
  const ticket = await api.beginAnswer("answer:1");
  await api.stopAnswer(ticket);
  const cancel = t.mock.fn();
  await api.stream(ticket, new ReadableStream({ cancel }));
  assert.equal(cancel.mock.callCount(), 1);
});

test("with the web APIs, answers share no request, which an edge runtime would forbid", limit, async (t) => {
  const { gateway } = await setUp(t);
  const api = new WebApi(gateway.url, API_KEY, { timeoutMs: 60_000 });
  await Promise.all([1, 2, 3].map((n) => api.stream(`answer:${n}`, ["a"])));
  assert.deepEqual(gateway.polls.map(({ json }) => json.topics.length), [1, 1, 1]);
  for (const { json } of gateway.requests) assert.equal(new Set(json.messages.map(({ topic }) => topic)).size, 1);
});

test("on Cloudflare, the entry for Node.js shares no request either", limit, async (t) => {
  const { gateway } = await setUp(t);
  t.mock.getter(navigator, "userAgent", () => "Cloudflare-Workers");
  const api = new Api(gateway.url, API_KEY, { timeoutMs: 60_000 });
  await Promise.all([1, 2, 3].map((n) => api.stream(`answer:${n}`, ["a"])));
  assert.deepEqual(gateway.polls.map(({ json }) => json.topics.length), [1, 1, 1]);
});

test("a response waits for no timer and no request", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  t.mock.method(globalThis, "fetch", () => new Promise(() => {}));
  const api = new WebApi("http://127.0.0.1:4000", API_KEY);
  const onEnd = t.mock.fn();
  const body = api.respond("answer:1", ["a", "\ud83e", "\udd8b"], { onEnd });
  assert.equal(await new Response(body).text(), "a🦋");
  assert.equal(onEnd.mock.callCount(), 1);
});

test("waitUntil gets a promise that outlasts the last piece, and never rejects", limit, async (t) => {
  const { gateway, api } = await setUp(t);
  const log = t.mock.method(console, "error", () => {});
  const error = new Error("the model is down");
  for (const onError of [undefined, () => Promise.reject(error)]) {
    await new Promise((waitUntil) => api.respond("answer:1", () => Promise.reject(error), { onError, waitUntil }));
    assert.equal(gateway.requests.splice(0).at(-1).json.messages.at(-1).payload.end, "failed");
  }
  assert.deepEqual(log.mock.calls.map((call) => call.arguments.at(-1)), [error, error]);
});

test("respond rejects an option that is no function before it calls the model", () => {
  const respond = (options) => new FakeApi().respond("answer:1", assert.fail, options);
  assert.throws(() => respond({ waitUntil: Promise.resolve() }), /waitUntil as a function/);
  assert.throws(() => respond({ onFinish() {} }), /found onFinish/);
});

test("a test that has read the fake's response finds the whole answer, even with fake timers", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const fake = new FakeApi();
  const reader = fake.respond("answer:1", ["a", "b"]).getReader();
  while (!(await reader.read()).done);
  assert.deepEqual([fake.streamed("answer:1"), fake.ending("answer:1")], ["ab", { end: "ok", reason: null }]);
});

test("an id is never rounded, and a payload never emptied", limit, async (t) => {
  const { gateway, api } = await setUp(t);
  await assert.rejects(api.disconnect(2 ** 53), TypeError);
  await assert.rejects(api.broadcast("inbox:7", "news", { users: new Map([[7, "Ann"]]) }), TypeError);
  await assert.rejects(api.broadcast("inbox:7", "news", Promise.resolve({})), TypeError);
  await api.disconnect(2n ** 63n + 1n);
  assert.deepEqual(gateway.requests.map(({ json }) => json), [{ id: "9223372036854775809" }]);
});

test("Retry-After can be a date", limit, async (t) => {
  const { gateway, api } = await setUp(t);
  gateway.script = [page(503, { "retry-after": new Date(Date.now() + 3_600_000).toUTCString() })];
  await assert.rejects(api.disconnect(7), (error) => error instanceof WingbeatError && error.retryAfterMs > 60_000);
});

test("a time without its unit is refused", async () => {
  assert.throws(() => new Api("http://127.0.0.1:4000", API_KEY, { timeout: 5 }), /timeoutMs, found timeout/);
  await assert.rejects(signToken(SECRET, 7, { lifetime: 60 }), /lifetimeSeconds/);
  await assert.rejects(signToken(SECRET, 7, { issuedAt: Date.now() }), /as a Date/);
  await assert.rejects(signToken(SECRET, 7, { issuedAt: new Date("never") }), TypeError);
});

test("a signal of Next.js reaches it unchanged, so that no call is prerendered", limit, async (t) => {
  const { gateway, api } = await setUp(t);
  const signal = Object.assign(new Error("dynamic"), { digest: "DYNAMIC_SERVER_USAGE" });
  t.mock.method(globalThis, "fetch", async (_, { cache }) => {
    throw cache === "no-store" ? signal : new Error("the page is prerendered");
  });
  const isSignal = (error) => error === signal;
  for (const each of [api, new WebApi(gateway.url, API_KEY)]) {
    const reads = ["presence", "online", "topicInfo", "userInfo", "findAnswer"];
    for (const read of reads) await assert.rejects(each[read]("7"), isSignal);
    fetch.__nextPatched = true;
    await assert.rejects(each.broadcast("inbox:7", "news"), isSignal);
    await assert.rejects(each.revoke(7), isSignal);
  }
  assert.deepEqual(gateway.requests, []);
});

test("a connection that was idle for 30 s is not used, even if no timer has fired", limit, async (t) => {
  const { gateway, api } = await setUp(t);
  const ports = [];
  gateway.otherwise = ({ response }) => {
    ports.push(response.socket.remotePort);
    response.end("{}");
  };
  t.mock.timers.enable({ apis: ["Date"] });
  for (const idleMs of [0, 14_000, 15_000, 30_000]) {
    t.mock.timers.tick(idleMs);
    await api.broadcast("inbox:7", "news");
  }
  assert.deepEqual(ports.map((port) => port === ports[0]), [true, true, true, false]);
});

test("a process exits while its connections are idle", limit, async (t) => {
  const { gateway } = await setUp(t);
  const code = `import { Api } from "${new URL("../../../js/backend-node.js", import.meta.url)}";
    const api = new Api("${gateway.url}", "${API_KEY}", { timeoutMs: 60_000 });
    await Promise.all(Array.from({ length: 100 }, () => api.broadcast("inbox:7", "news")));
    await api.stream("answer:1", ["a"], { onEnd() {} });
    setImmediate(() => console.log(process.getActiveResourcesInfo().filter((name) => /TCP|Timeout/.test(name))));`;
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "--eval", code]);
  assert.equal(stdout, "[]\n");
});

test("a malformed response that repeats the key stays out of the error", limit, async (t) => {
  const { gateway } = await setUp(t);
  gateway.otherwise = ({ response, headers }) => response.socket.end(`? ${headers.authorization}\r\n\r\n`);
  for (const Kind of [Api, WebApi]) {
    const error = await new Kind(gateway.url, API_KEY, { timeoutMs: 1000 }).disconnect(7).catch((error) => error);
    assert.ok(error instanceof WingbeatError);
    const report = inspect(error, { depth: null, showHidden: true }) + JSON.stringify(error);
    assert.ok(!report.includes(API_KEY), report);
    assert.doesNotMatch(report, /Buffer/);
  }
});
