// `resumableFetch` with a plain topic, a fake server and a fake clock. `conformance/manual/recipes/answers.test.js` has the real
// server's histories.

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settle } from "node:timers/promises";
import { resumableFetch } from "../stream.js";
import { fakePage, latest } from "./fake.js";
import { acceptJoin, accepted, joined, lastJoin, pass, quietSocket, read, reconnect, resetClock, say, send, TOPIC, URL } from "./fake_answers.js";

beforeEach(resetClock);

test("passes the request on, and returns the pieces as an event stream with the backend's headers", async () => {
  const init = { method: "POST", body: "{}" };
  const headers = { "x-chat": "1", "content-length": "22", "content-encoding": "gzip" };
  const fetch = mock.fn(async () => Response.json({ topic: TOPIC }, { status: 202, headers }));
  const response = await resumableFetch(quietSocket(), { fetch })(URL, init);
  assert.deepEqual(fetch.mock.calls[0]?.arguments, [URL, init]);
  assert.equal(response.status, 200);
  assert.deepEqual(Object.fromEntries(response.headers), { "content-type": "text/event-stream", "x-chat": "1" });
  await acceptJoin();
  await send([0, ""], [1, "Grü"], [2, ""], [3, "ße 🦋"], [4, "!", "ok"]);
  assert.equal(await response.text(), "Grüße 🦋!");
  assert.equal(latest().events.at(-1), "phx_leave");
});

test("returns every other response unread, and joins nothing", async (t) => {
  const socket = quietSocket();
  const responses = [
    ...[200, 401, 500].map((status) => Response.json({ topic: TOPIC }, { status })),
    ...['{"job":1}', '{"topic":7}', '{"topic":""}', "null", "Accepted", null].map((body) => new Response(body, { status: 202 })),
    new Response(null, { status: 204 }),
    new Response(new ReadableStream(), { status: 202, headers: { "content-type": "text/event-stream" } }),
  ];
  const fetch = resumableFetch(socket);
  for (const response of responses) {
    t.mock.method(globalThis, "fetch", async () => response);
    assert.equal(await fetch(URL), response);
    assert.equal(response.bodyUsed, false);
  }
  assert.deepEqual(latest().events, []);
});

test("refuses wrong arguments at once", () => {
  assert.throws(() => resumableFetch(/** @type {any} */ (null)), /expected a Socket/);
  for (const silenceMs of [0, -1, NaN]) assert.throws(() => resumableFetch(quietSocket(), { silenceMs }), /silenceMs/);
});

test("drops repeated pieces and runs, and takes a run that fills a hole", async () => {
  const answer = await joined();
  await send([0, "a"], [0, "a"], [1, "b"], [0, "a"], [1, "b"], [3, "d"], [2, "c"], [3, "d"], [4, "e", "ok"], [4, "e", "ok"]);
  assert.deepEqual([answer.text, answer.outcome], ["abcde", "whole"]);
});

/** @type {Record<string, [text: string, ...pieces: [unknown, unknown][]]>} */
const HOLES = {
  "a lost start": ["", [1, "b"], [2, "c"]],
  "a hole": ["a", [0, "a"], [2, "c"]],
  "a hole just before the end": ["ab", [0, "a"], [1, "b"]],
  "a wrong order": ["ab", [0, "a"], [2, "c"], [1, "b"]],
  "a piece without text": ["a", [0, "a"], [1, undefined], [2, "c"]],
  "a number that is text": ["a", [0, "a"], ["1", "b"], [2, "c"]],
};
for (const [name, [text, ...pieces]] of Object.entries(HOLES)) {
  test(`after ${name}, the answer waits for its end, and then is incomplete`, async () => {
    const answer = await joined();
    await send(...pieces);
    assert.equal(answer.outcome, "open");
    await send([3, "d", "ok"]);
    assert.deepEqual([answer.text, answer.outcome], [text, "incomplete"]);
    assert.equal(answer.message, "Part of the answer didn't arrive.");
    assert.match(answer.detail, new RegExp(`piece ${text.length} is missing`));
  });
}

test("the end `failed` fails the answer, even after a hole", async () => {
  for (const [n, end] of /** @type {const} */ ([[1, "failed"], [5, "failed"]])) {
    const answer = await joined();
    await send([0, "a"], [n, "", end]);
    assert.deepEqual([answer.text, answer.outcome, latest().events.at(-1)], ["a", "failed", "phx_leave"]);
  }
});

test("a rejoin continues at its position, and a gap does harm only if a piece is missing", async () => {
  for (const [n, outcome] of /** @type {const} */ ([[1, "whole"], [2, "incomplete"]])) {
    const answer = await joined();
    await send([0, "a"]);
    await reconnect();
    assert.equal(lastJoin()[4].phx_history.at, "@0");
    await acceptJoin({ state: "gap", at: "@9" });
    await send([0, "a"], [n, "b", "ok"]);
    assert.deepEqual([answer.text, answer.outcome], [n === 1 ? "ab" : "a", outcome]);
  }
});

test("a worker that starts late or sends only empty pieces is not silent, but one that stops is", async () => {
  const answer = await joined();
  for (const n of [0, 1, 3]) {
    await pass(59_999);
    await send([n, ""]);
  }
  await pass(59_999);
  assert.equal(answer.outcome, "open");
  await pass(1);
  assert.deepEqual([answer.outcome, latest().events.at(-1)], ["silent", "phx_leave"]);
});

test("silenceMs is the time for the first piece, too", async () => {
  const answer = await joined(undefined, {}, { silenceMs: 300_000 });
  await pass(299_999);
  assert.equal(answer.outcome, "open");
  await pass(1);
  assert.equal(answer.outcome, "silent");
});

test("a piece that was on its way, or a dead connection, is no silence", async () => {
  const answer = await joined();
  mock.timers.tick(60_000);
  await send([0, "a"]);
  latest().reply();
  mock.timers.tick(60_000);
  await reconnect();
  await acceptJoin();
  await send([1, "b", "ok"]);
  assert.deepEqual([answer.text, answer.outcome], ["ab", "whole"]);
});

test("a hidden tab without a connection is not silent, and gets the whole time again after its rejoin", async (t) => {
  const page = fakePage();
  t.after(page.remove);
  const answer = await joined();
  page.hide();
  latest().drop();
  await pass(3_600_000);
  page.show();
  latest().open();
  await acceptJoin();
  await pass(59_999);
  assert.equal(answer.outcome, "open");
  await pass(1);
  assert.equal(answer.outcome, "silent");
});

test("time does not count while the channel is errored on a connection that works", async () => {
  const answer = await joined();
  await say("phx_error", {});
  await pass(60_000);
  assert.equal(answer.outcome, "open");
});

test("an answer waits while the page has disconnected its socket", async () => {
  const answer = await joined();
  await send([0, "a"]);
  answer.socket.disconnect();
  latest().drop(1000);
  await pass(3_600_000);
  answer.socket.connect();
  latest().open();
  await acceptJoin();
  await send([1, "b", "ok"]);
  assert.deepEqual([answer.text, answer.outcome], ["ab", "whole"]);
});

test("a refused join fails the answer, and is not repeated", async () => {
  const answer = await read();
  await say("phx_reply", { status: "error", response: { reason: "too many channels joined" } });
  await pass(60_000);
  assert.equal(answer.outcome, "refused");
  assert.match(answer.detail, /"answer:7:a".*too many channels joined/);
  assert.deepEqual([answer.socket.channels, latest().events], [[], ["phx_join"]]);
});

test("a temporary refusal only delays the answer", async () => {
  for (const response of [{ reason: "not ready" }, { reason: "token_expired" }, { reason: "rate_limited", retry_after_ms: 0 }]) {
    const answer = await read();
    await say("phx_reply", { status: "error", response });
    await pass(2000);
    await acceptJoin();
    await send([0, "a", "ok"]);
    assert.deepEqual([answer.text, answer.outcome], ["a", "whole"]);
  }
});

test("a channel that the server closes, or another channel of the page replaces, fails the answer", async () => {
  const kicked = await joined();
  await say("phx_close", {});
  assert.equal(kicked.outcome, "refused");

  const replaced = await joined();
  replaced.socket.channel(TOPIC, { other: true }).join();
  await pass(10_000);
  assert.equal(replaced.outcome, "refused");
});

test("an abort leaves the topic, and fails the body with the signal's reason", async () => {
  const stop = new AbortController();
  const answer = await joined(undefined, { signal: stop.signal });
  stop.abort();
  await settle();
  assert.deepEqual([answer.outcome, latest().events.at(-1)], ["AbortError", "phx_leave"]);
});

test("an abort before the join rejects, even if the signal is that of a Request", async () => {
  const stop = new AbortController();
  const response = resumableFetch(quietSocket(), { fetch: accepted })(new Request(URL, { signal: stop.signal }));
  stop.abort();
  await assert.rejects(response, { name: "AbortError" });
  assert.deepEqual(latest().events, []);
});

test("a cancelled body leaves the topic, and keeps no timer and no listener", async () => {
  const { signal } = new AbortController();
  const answer = await joined(undefined, { signal });
  await answer.reader.cancel();
  latest().reply();
  await pass(60_000);
  assert.deepEqual(latest().events, ["phx_join", "phx_leave"]);
  assert.deepEqual([answer.socket.channels, getEventListeners(signal, "abort")], [[], []]);
});

test("a second resume gets the start without another join, and neither doubles nor ends the first", async () => {
  const first = await joined();
  await send([0, "a"]);
  const second = await read(first.socket);
  await send([1, "b", "ok"]);
  for (const answer of [first, second]) assert.deepEqual([answer.text, answer.outcome], ["ab", "whole"]);
  assert.deepEqual(latest().events, ["phx_join", "phx_leave"]);
});

test("the topic is left only with the last of two resumes", async () => {
  const socket = quietSocket();
  const [first, second] = await Promise.all([read(socket), read(socket)]);
  await acceptJoin();
  await second.reader.cancel();
  await send([0, "a"]);
  assert.deepEqual([first.text, latest().events.at(-1)], ["a", "phx_join"]);
  await first.reader.cancel();
  assert.equal(latest().events.at(-1), "phx_leave");
});

test("a body that nobody reads holds 16 MiB, and one that is read has no limit", async () => {
  const socket = quietSocket();
  const unread = await resumableFetch(socket, { fetch: accepted })(URL);
  const answer = await joined(socket);
  const text = "x".repeat(1024 * 1024);
  for (let n = 0; n <= 16; n++) await send([n, text, n === 16 ? "ok" : undefined]);
  const error = await unread.text().catch((error) => error);
  assert.equal(error.code, "incomplete");
  assert.match(error.cause.message, /16777216 bytes of the body unread/);
  assert.deepEqual([answer.text.length, answer.outcome], [17 * text.length, "whole"]);
});

test("a topic keeps a limited text for later resumes, which then wait for the end", async () => {
  const early = await joined();
  const text = "x".repeat(1024 * 1024);
  for (let n = 0; n < 34; n++) await send([n, text]);
  const late = await read(early.socket);
  await send([34, text]);
  assert.deepEqual([late.text, late.outcome], ["", "open"]);
  await send([35, "", "ok"]);
  assert.deepEqual([early.text.length, early.outcome], [35 * text.length, "whole"]);
  assert.deepEqual([late.text, late.outcome], ["", "incomplete"]);
});

test("the response has a body in React Native, whose Response cannot hold a stream", async (t) => {
  const socket = quietSocket();
  const ticket = await accepted();
  class TextResponse {
    text = async () => "[object ReadableStream]";
  }
  const real = { Response };
  Object.assign(globalThis, { Response: TextResponse });
  t.after(() => Object.assign(globalThis, real));
  const fetch = resumableFetch(socket, { fetch: async () => ticket });
  const [streamed, whole] = [await fetch(URL), await fetch(URL)];
  await acceptJoin();
  await send([0, "Grü"], [1, "ße", "ok"]);
  assert.equal(`${Buffer.from((await streamed.body?.getReader().read())?.value ?? [])}`, "Grü");
  assert.equal(await whole.text(), "Grüße");
});

test("an abort is an AbortError in React Native, whose signals have no reason", async () => {
  const signal = /** @type {any} */ (new EventTarget());
  const answer = await joined(undefined, { signal });
  signal.dispatchEvent(new Event("abort"));
  await settle();
  assert.equal(answer.outcome, "AbortError");
});
