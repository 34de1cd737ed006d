// Each value that a program may pass either arrives whole, or gets an error that names the cause.

import assert from "node:assert/strict";
import { test } from "node:test";
import { runInNewContext } from "node:vm";

import * as web from "../../backend.js";
import { FakeApi } from "../../backend/testing.js";
import * as node from "../../backend-node.js";

const SECRET = "s".repeat(32);

const cycle = { list: [] };
cycle.list.push(cycle);

const LOSSY = [
  [new Error("lost"), /Error in "value"/],
  [runInNewContext("new TypeError()"), /Error in "value"/],
  [new DOMException("lost"), /Error in "value"/],
  [new Date("never"), /invalid Date/],
  [7n, /BigInt/],
  [Object(Number.NaN), /NaN/],
  [{ toJSON: () => Number.NaN }, /NaN/],
  [new Map([[1, 2]]), /Map/],
  [new WeakMap(), /WeakMap/],
  [new Set([1]).values(), /Set Iterator/],
  [new Float32Array(2), /Float32Array/],
  [new ArrayBuffer(2), /ArrayBuffer/],
  [new Response("lost"), /Response/],
  [new Headers({ a: "lost" }), /Headers/],
  [new FormData(), /FormData/],
  [new Blob(["lost"]), /Blob/],
  [/lost/, /RegExp/],
  [Promise.resolve(), /Promise/],
  [cycle, /circular/],
];

class Order {
  id = 12;
}

const WHOLE = [
  [new Date(0), "1970-01-01T00:00:00.000Z"],
  [Object("text"), "text"],
  [new URL("http://localhost/"), "http://localhost/"],
  [new Order(), { id: 12 }],
  [Object.assign(Object.create(null), { constructor: 1 }), { constructor: 1 }],
  [runInNewContext("({ list: [{}] })"), { list: [{}] }],
  [{ missing: undefined }, {}],
  ["🐦".slice(0, 1), "\ud83d"],
  [2 ** 60, 2 ** 60],
];

const claimsOf = (token) => JSON.parse(Buffer.from(token.split(".")[1], "base64url"));

test("a value that JSON would lose is an error in every call", async () => {
  const api = new FakeApi();
  for (const [value, message] of LOSSY) {
    const expected = { name: "TypeError", message };
    await assert.rejects(api.broadcast("inbox:7", "news", { value }), expected);
    await assert.rejects(api.batch([{ topic: "inbox:7", event: "news", payload: { value: [value] } }]), expected);
    await assert.rejects(node.signToken(SECRET, 7, { info: { value } }), expected);
    await assert.rejects(node.signToken(SECRET, 7, { claims: { value } }), expected);
    if (value !== cycle) await assert.rejects(api.broadcast("inbox:7", "news", value), TypeError);
  }
  assert.deepEqual(api.messages, []);
});

test("other values arrive", async () => {
  const api = new FakeApi();
  for (const [value, expected] of WHOLE) {
    await api.broadcast("inbox:7", "news", { value });
    assert.deepEqual(api.messages.at(-1).payload, { value: expected });
    assert.deepEqual(claimsOf(await node.signToken(SECRET, 7, { info: { value } })).info, { value: expected });
  }
});

test("a String object counts as its text", async () => {
  const api = new FakeApi();
  await api.broadcast(Object("inbox:7"), Object("news"));
  await api.revokeTopics(Object("45"), Object("team:1"));
  await api.stream(Object("answer:1"), [Object("Hello")]);
  assert.deepEqual(api.messages[0], { topic: "inbox:7", event: "news", payload: {} });
  assert.deepEqual(api.calls, [{ route: "revoke", body: { ids: ["45"], topics: ["team:1"] } }]);
  assert.equal(api.streamed("answer:1"), "Hello");
});

test("both entries sign the same token, with a secret in any form", async () => {
  const options = { issuedAt: new Date(0), info: { name: "Zoë 🐦" } };
  const expected = await node.signToken(SECRET, 7, options);
  const slice = Buffer.from(`--${SECRET}--`).subarray(2, -2);
  for (const { signToken } of [node, web]) {
    for (const secret of [SECRET, Object(SECRET), `\ufeff${SECRET}\r\n`, slice, Uint8Array.from(slice)]) {
      assert.equal(await signToken(secret, 7n, options), expected);
    }
  }
});

test("the fake works with fake timers", async (t) => {
  t.mock.timers.enable();
  const api = new FakeApi();
  await Promise.all(Array.from({ length: 100 }, () => api.broadcast("inbox:7", "news")));
  assert.equal(api.messages.length, 100);
  await api.stream("answer:1", ["a".repeat(100_000), "b"]);
  assert.equal(api.streamed("answer:1").length, 100_001);

  const ticket = await api.beginAnswer("answer:1");
  const stalled = new ReadableStream({ pull: () => api.stopAnswer("answer:1") }, { highWaterMark: 0 });
  assert.deepEqual(await api.stream(ticket, stalled, { onEnd() {} }), { end: "stopped", reason: "user" });
});

test("a token has the exact name and permissions of each topic", async () => {
  const lists = [[], ["join"], ["watch"], ["presence"], ["send"], ["join", "send", "watch"]];
  const characters = [...Array.from({ length: 128 }, (_, code) => String.fromCharCode(code)), "ë", "🐦"];
  for (const [index, character] of characters.filter((character) => character !== "*").entries()) {
    const topics = { [`a${character}`]: lists[index % lists.length], [character]: ["join"] };
    assert.deepEqual(claimsOf(await node.signToken(SECRET, 7, { topics })).topics, topics);
  }
  for (const name of ["", "a*", "a:{sub}", "a\ud800"]) {
    await assert.rejects(node.signToken(SECRET, 7, { topics: { [name]: ["join"] } }), RangeError);
  }
  await assert.rejects(node.signToken(SECRET, 7, { topics: { a: ["join", 'send"'] } }), /expected the permission/);
});

test("a token grants no inherited topic", async () => {
  const topics = Object.create({ admin: ["join"] });
  assert.deepEqual(claimsOf(await node.signToken(SECRET, 7, { topics })).topics, {});
});

test("a token that no server would accept is an error", async () => {
  const topics = Object.fromEntries(Array.from({ length: 100 }, (_, n) => [`${n}:${"x".repeat(150)}`, "join"]));
  await assert.rejects(node.signToken(SECRET, 7, { topics }), /at most 12288 bytes/);
  await assert.rejects(node.signToken(SECRET, 7, { claims: { nbf: new Date() } }), /nbf as a number/);
  assert.equal(claimsOf(await node.signToken(SECRET, 7, { claims: { nbf: 12 } })).nbf, 12);
});

test("the fake checks the arguments of fail", () => {
  const api = new FakeApi();
  assert.throws(() => api.fail(2), /an Error as the first argument/);
  assert.throws(() => api.fail(null, "2"), /times as a number/);
  assert.throws(() => api.fail(null, -1), RangeError);
});

test("the fake has a message that a handler did not await as soon as the handler has returned", async () => {
  const api = new FakeApi();
  const handler = async () => void api.broadcast("inbox:7", "news");
  await handler();
  assert.equal(api.messages.length, 1);
});
