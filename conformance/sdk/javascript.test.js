// What only wingbeat/backend has, and the table therefore cannot test.

import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { test } from "node:test";

import { Api, signToken, WingbeatError } from "../../crates/channels/js/backend.js";
import { limit } from "../kit/wait.js";
import { API_KEY, SECRET, serve } from "../standalone/server.js";
import { Gateway, page } from "./gateway.js";

async function setUp(t) {
  const gateway = await Gateway.start(t, await serve(t, "--allow inbox:{sub}"));
  return { gateway, api: new Api(new URL(gateway.url), API_KEY, { timeoutMs: 60_000 }) };
}

test("stream takes each kind of iterable", limit, async (t) => {
  const { gateway, api } = await setUp(t);
  const sources = [["a", "ë"], new Response("aë").body, Readable.from([Buffer.from("a"), "ë"]), ["a", "ë"].values()];
  for (const source of sources) {
    await api.stream("answer:1", source);
    const pieces = gateway.requests.splice(0).map(({ json }) => json.payload);
    assert.deepEqual([pieces.map(({ text }) => text).join(""), pieces.at(-1).end], ["aë", "ok"]);
  }
});

test("stream fails the answer if it gets no iterable, such as a promise", limit, async (t) => {
  const { gateway, api } = await setUp(t);
  await assert.rejects(api.stream("answer:1", Promise.resolve(["a"])), TypeError);
  assert.equal(gateway.requests.at(-1).json.payload.end, "failed");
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
