// `follow`, with a mock server and clock.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settle } from "node:timers/promises";
import { follow } from "../wingbeat.js";
import { fakePage } from "./fake.js";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

/** @param {string} text */
const said = (text) => `data: {"topic":"a","event":"said","payload":{"text":"${text}"}}\n`;
/** A whole event. @param {string} topic @param {string} event @param {object} payload */
const block = (topic, event, payload) => `data: ${JSON.stringify({ topic, event, payload })}\nid: 1\n\n`;
/** The events that begin a topic. @param {string} topic @param {string} state */
const joined = (topic, state) => [block(topic, "phx_reply", { status: "ok" }), block(topic, "phx_history", { state })];
const LATER = "the server asks for a later token";
const KEEP_ALIVE = 'data: {"topic":"phoenix","event":"phx_stream","payload":{}}\nevent: phx_stream\n';

/** @param {number} ms */
async function pass(ms) {
  mock.timers.tick(ms);
  await settle();
}

/** A client and its server. The streams ignore an abort, like those that a browser has dropped without an error. */
class Run {
  /** @type {string[]} without their random part */ urls = [];
  /** @type {(string | undefined)[]} */ nonces = [];
  /** @type {(string | undefined)[]} */ tokens = [];
  /** @type {string[]} */ accepts = [];
  /** @type {string[]} */ texts = [];
  /** @type {(string | number)[]} */ errors = [];
  /** @type {ReadableStreamDefaultController | undefined} */ stream;
  /** @type {AbortSignal | null | undefined} */ signal;
  /** @type {string[]} of each `phx_history` */ states = [];
  url = "/sse?topic=a";
  status = 200;
  refusal = "";
  /** @type {(skipCache?: boolean) => Promise<string>} */
  token = async () => `t${this.urls.length}`;
  stop = () => {};

  async start() {
    globalThis.fetch = async (url, { signal, headers } = {}) => {
      signal?.throwIfAborted();
      this.accepts.push(Object(headers).Accept);
      this.tokens.push(Object(headers).Authorization?.replace(/^Bearer /, ""));
      this.signal = signal;
      const [address = "", nonce] = `${url}`.split(/&_wingbeat_nonce=/);
      this.urls.push(address);
      this.nonces.push(nonce);
      const body = new ReadableStream({ start: (stream) => Object.assign(this, { stream }) });
      return new Response(this.status === 200 ? body : this.refusal, { status: this.status });
    };
    this.stop = follow(
      this.url,
      (skipCache) => this.token(skipCache),
      ({ topic, payload }) => {
        if (payload.state) this.states.push(`${topic} ${payload.state}`);
        else if (payload.text === "stop") this.stop();
        else this.texts.push(payload.text);
      },
      { onError: ({ status, message }) => this.errors.push(status ?? message) },
    );
    await settle();
    return this;
  }

  /** @param {(string | Buffer)[]} pieces */
  send(...pieces) {
    for (const piece of pieces) this.stream?.enqueue(Buffer.from(piece));
    return settle();
  }

  end() {
    this.stream?.close();
    return settle();
  }
}

test("after a cut at any byte, the next request has the id of the last whole event and a fresh token", async () => {
  const bytes = Buffer.from(`${said("é\u2028")}id: 2\n\n`);
  for (let length = 0; length <= bytes.length; length += 1) {
    const run = await new Run().start();
    await run.send(`${KEEP_ALIVE}id: 1\n\n`, ...Array.from(bytes.subarray(0, length), (byte) => Buffer.of(byte)));
    await run.end();
    await pass(5000);
    await run.send(`${said("next")}id: 3\n\n`);
    const isWhole = length === bytes.length;
    assert.deepEqual(run.texts, isWhole ? ["é\u2028", "next"] : ["next"]);
    assert.deepEqual(run.urls, ["/sse?topic=a", `/sse?topic=a&last_event_id=${isWhole ? 2 : 1}`]);
    assert.deepEqual(run.tokens, ["t0", "t1"]);
    run.stop();
  }
});

test("each topic is new once, wherever the first stream is cut", async () => {
  const first = [...joined("a", "new"), ...joined("b", "new")];
  const expected = [
    ["a new", "b new"],
    ["a new", "a recovered", "b new"],
    ["a new", "a recovered", "b new"],
    ["a new", "b new", "a recovered", "b recovered"],
  ];
  for (const [index, states] of expected.entries()) {
    const run = await Object.assign(new Run(), { url: "/sse?topic=a&topic=b" }).start();
    await run.send(...first.slice(0, index + 1));
    await run.end();
    await pass(5000);
    await run.send(...joined("a", "recovered"), ...joined("b", "recovered"));
    assert.deepEqual(run.states, states);
    run.stop();
  }
});

test("a first gap stays a gap, and a page that gives its own id is not new", async () => {
  const cases = [["", "gap", "a gap"], ["1", "recovered", "a recovered"], ["", "recovered", "a new"]];
  for (const [id, state = "", expected] of cases) {
    const run = await Object.assign(new Run(), { url: `/sse?last_event_id=${id}&topic=a` }).start();
    await run.send(...joined("a", state));
    assert.deepEqual(run.states, [expected]);
    run.stop();
  }
});

test("a stream that goes on without a topic is followed by a fresh token if a permission was missing", async () => {
  const cases = { fresh: { right: "join", stale: "socket" }, cached: { reason: "room is full" } };
  for (const [token, response] of Object.entries(cases)) {
    const run = new Run();
    run.token = async (skipCache) => (skipCache ? "fresh" : "cached");
    await run.start();
    await run.send(...joined("a", "new"), block("b", "phx_reply", { status: "error", response }));
    await run.end();
    await pass(5000);
    assert.deepEqual(run.tokens, ["cached", token]);
    run.stop();
  }
});

test("a silent stream is replaced, and its late events are dropped", async () => {
  const run = await new Run().start();
  await pass(35_000);
  assert.ok(run.signal?.aborted);
  await run.send(`${said("late")}id: 1\n\n`);
  await pass(5000);
  assert.deepEqual(run.errors, ["expected input within 35000 ms, got none"]);
  assert.deepEqual([run.texts, run.tokens[1]], [[], "t1"]);
});

test("a slow event and blocks without data are no silence", async () => {
  const run = await new Run().start();
  for (const piece of [":\n\n", "id: 1\n\n", ...said("slow"), "\n"]) {
    await pass(34_000);
    await run.send(piece);
  }
  assert.deepEqual([run.texts, run.errors], [["slow"], []]);
  await run.end();
  await pass(5000);
  assert.match(`${run.urls[1]}`, /last_event_id=1$/);
});

test("it waits as long as the server asks, but at most an hour", async () => {
  for (const asked of [700, 60_000, 2 ** 40]) {
    const run = await new Run().start();
    await run.send(`retry: ${asked}\n${KEEP_ALIVE}id:\n\n`);
    await run.end();
    await pass(Math.min(asked, 3_600_000) - 1);
    assert.equal(run.urls.length, 1);
    await pass(1);
    assert.equal(run.urls.length, 2);
    run.stop();
  }
});

test("it tries again after a refusal, and after a token that fails or never comes", async () => {
  const run = await Object.assign(new Run(), { status: 403 }).start();
  run.token = () => Promise.reject(new Error("offline"));
  await pass(5000);
  run.token = () => new Promise(() => {});
  await pass(5000);
  await pass(40_000);
  await pass(1000);
  Object.assign(run, { status: 200, token: () => undefined });
  await pass(5000);
  assert.deepEqual(run.errors, [LATER, "offline", "expected input within 35000 ms, got none"]);
  assert.equal(run.urls[1], "/sse?topic=a");
});

test("nothing happens after a stop, within an event or between two requests", async () => {
  for (const isOpen of [true, false]) {
    const run = await new Run().start();
    if (isOpen) await run.send(`${said("stop")}id: 1\n\n${said("late")}id: 2\n\n`);
    else await run.end().then(run.stop);
    for (const ms of [35_000, 5000]) await pass(ms);
    assert.deepEqual([run.texts, run.urls.length, run.errors.length], [[], 1, isOpen ? 0 : 1]);
    assert.ok(run.signal?.aborted);
  }
});

test("a refusal makes the function skip its cache, and one that asks for a later token has no status", async () => {
  const run = Object.assign(new Run(), { status: 403, refusal: '{"retry_after_ms":300}' });
  run.token = async (skipCache) => (skipCache ? "fresh" : "cached");
  await run.start();
  run.refusal = "{}";
  for (const ms of [5000, 30_000, 5000]) await pass(ms);
  assert.deepEqual(run.errors, [LATER, 403, 403, 403]);
  assert.deepEqual(run.tokens, ["cached", "fresh", "fresh", "cached"]);
});

test("a function that fails with the argument is next called without it", async () => {
  const run = Object.assign(new Run(), { status: 403 });
  run.token = async (skipCache) => (skipCache ? assert.fail("no such path") : "t");
  await run.start();
  for (const ms of [5000, 5000]) await pass(ms);
  assert.deepEqual(run.errors, [LATER, "no such path", LATER]);
});

test("no two requests have the same URL or Accept, even with the same token", async () => {
  const run = Object.assign(new Run(), { status: 502, token: async () => "t" });
  await run.start();
  await pass(5000);
  assert.equal(run.urls[0], run.urls[1]);
  assert.notEqual(run.nonces[0], run.nonces[1]);
  assert.notEqual(run.accepts[0], run.accepts[1]);
  assert.match(run.accepts[0] ?? "", /^text\/event-stream; nonce=[a-z0-9]+$/);
});

/** @param {import("node:test").TestContext} t */
function pageFor(t) {
  const page = fakePage();
  t.after(page.remove);
  return page;
}

test("a page in the back/forward cache has no request, and resumes from its last id when it returns", async (t) => {
  const page = pageFor(t);
  const run = await new Run().start();
  await run.send(`${said("one")}id: 1\n\n${said("cut")}`);
  page.leave();
  assert.ok(run.signal?.aborted);
  await run.send("id: 2\n\n");
  for (const ms of [35_000, 5000]) await pass(ms);
  assert.equal(run.urls.length, 1);

  // A browser reports the return with several events.
  page.show();
  page.comeBack();
  await settle();
  await run.send(`${said("two")}id: 2\n\n`);
  assert.deepEqual(run.urls.slice(1), ["/sse?topic=a&last_event_id=1"]);
  assert.deepEqual([run.texts, run.errors], [["one", "two"], []]);
});

test("a hidden tab keeps its stream", async (t) => {
  const page = pageFor(t);
  const run = await new Run().start();
  page.hide();
  page.show();
  page.goOnline();
  await settle();
  assert.deepEqual([run.signal?.aborted, run.urls.length], [false, 1]);
});

test("a page that was left between two requests makes none while it is away, and still waits when it returns", async (t) => {
  const page = pageFor(t);
  const run = await new Run().start();
  await run.send("retry: 20000\n\n").then(() => run.end());
  page.leave();
  await pass(20_000);
  page.comeBack();
  await pass(19_999);
  assert.equal(run.urls.length, 1);
  await pass(1);
  assert.equal(run.urls.length, 2);
});

test("a call that was to skip the cache is repeated if the user leaves the page during it", async (t) => {
  const page = pageFor(t);
  const run = await Object.assign(new Run(), { status: 403 }).start();
  run.token = () => new Promise(() => {});
  await pass(5000);
  page.leave();
  run.token = async (skipCache) => (skipCache ? "fresh" : "cached");
  page.comeBack();
  await settle();
  assert.equal(run.tokens[1], "fresh");
});

test("a stopped stream does not return with its page", async (t) => {
  const page = pageFor(t);
  const run = await new Run().start();
  page.leave();
  run.stop();
  page.comeBack();
  await pass(5000);
  assert.equal(run.urls.length, 1);
});

test("a revoked topic is requested again with a fresh token, and the other topics go on meanwhile", async () => {
  const run = new Run();
  run.token = async (skipCache) => (skipCache ? "fresh" : "cached");
  await run.start();
  run.send(block("b", "phx_close", { reason: "revoked" }));
  await pass(0);
  await pass(999);
  run.send(block("a", "said", { text: "meanwhile" }));
  await pass(0);
  assert.deepEqual([run.tokens, run.texts.at(-1)], [["cached"], "meanwhile"]);
  await pass(1001);
  run.send(block("b", "phx_reply", { status: "error", response: { right: "join" } }));
  await pass(0);
  await pass(10_000);
  assert.deepEqual([run.tokens, run.errors], [["cached", "fresh"], []]);
  run.stop();
});

test("a topic whose new tokens are revoked too costs a limited number of streams, and a kick none", async () => {
  for (const [reason, streams] of /** @type {[string, number][]} */ ([["revoked", 5], ["kicked", 1]])) {
    const run = await new Run().start();
    run.send(block("b", "phx_close", { reason }));
    for (let round = 0; round < 10; round++) {
      await pass(0);
      await pass(2000);
      run.send(block("b", "phx_reply", { status: "error", response: { right: "join", stale: "socket" } }));
    }
    assert.equal(run.urls.length, streams);
    run.stop();
  }
});
