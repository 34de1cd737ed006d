// @ts-nocheck

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { SendQueue } from "../wingbeat.js";
import { connected, FakeTransport, fakePage, joined, latest } from "./fake.js";

const REFUSALS = JSON.parse(readFileSync(new URL("refusals.json", import.meta.url), "utf8"));
const stored = new Map();

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
  stored.clear();
  const value = { getItem: (key) => stored.get(key), setItem: stored.set.bind(stored), removeItem: stored.delete.bind(stored) };
  Object.defineProperty(globalThis, "sessionStorage", { value, configurable: true });
});

async function pass(ms) {
  await settled();
  mock.timers.tick(ms);
  await settled();
}

function overChannel(options, socketOptions) {
  const socket = connected({ heartbeatIntervalMs: 1e9, ...socketOptions });
  const channel = joined(socket);
  return { socket, channel, queue: new SendQueue((message) => channel.push("say", message), options) };
}

const said = () => FakeTransport.dialled.flatMap(({ sent }) => sent.filter((it) => it[3] === "say").map((it) => it[4]));
const texts = (messages) => messages.map(({ text }) => text);
const statuses = (queue) => queue.unsent.map(({ message, status }) => `${message.text} ${status}`);

test("messages go out one at a time, each with its own ID", async () => {
  const seen = [];
  const { queue } = overChannel({ onSent: ({ text }, reply) => seen.push([text, reply, queue.unsent.length]) });
  const one = queue.add({ text: "one" });
  const two = queue.add({ text: "two" });
  assert.match(one.id, /^[0-9a-f]{32}$/);
  assert.notEqual(one.id, two.id);
  assert.deepEqual(said(), [one]);
  latest().reply("ok", { number: 1 });
  await settled();
  assert.deepEqual(said(), [one, two]);
  assert.deepEqual(seen, [["one", { number: 1 }, 2]]);
  assert.deepEqual(statuses(queue), ["two sending"]);
});

test("a message outlasts any number of lost connections, and keeps its ID and place", async () => {
  const { queue } = overChannel();
  const one = queue.add({ text: "one" });
  queue.add({ text: "two" });
  for (let cut = 0; cut < 8; cut++) {
    latest().drop();
    await pass(1000);
    assert.deepEqual(statuses(queue), ["one retrying", "two sending"]);
    latest().open();
    latest().reply();
  }
  assert.deepEqual(said(), Array(9).fill(one));
});

test("connections that die in silence don't count as crashes", async () => {
  const { queue } = overChannel({}, { heartbeatIntervalMs: 1000 });
  queue.add({ text: "one" });
  while (FakeTransport.dialled.length < 12) {
    await pass(100);
    if (latest().readyState !== 0) continue;
    latest().open();
    latest().reply();
  }
  assert.ok(said().length > 8);
  assert.deepEqual(statuses(queue), ["one retrying"]);
});

const TEMPORARY = ["busy", "room busy", "room unavailable", "no answer", "not saved", "unmatched topic"];
for (const response of [...TEMPORARY.map((reason) => ({ reason })), { retry: true }, { retry_after_ms: 0 }]) {
  test(`${JSON.stringify(response)} is retried`, async () => {
    const { queue } = overChannel();
    queue.add({ text: "one" });
    latest().reply("error", response);
    await pass(500);
    assert.deepEqual(texts(said()), ["one", "one"]);
  });
}

test("a retry waits as long as the server asks", async () => {
  const { queue } = overChannel();
  queue.add({ text: "one" });
  latest().reply("error", { reason: "rate_limited", retry_after_ms: 3000 });
  await pass(2999);
  assert.equal(said().length, 1);
  await pass(501);
  assert.equal(said().length, 2);
});

test("a rejected message stays with its error, lets the next one pass, and can be added again", async () => {
  const { queue } = overChannel();
  const one = queue.add({ text: "one" });
  const two = queue.add({ text: "two" });
  latest().reply("error", { reason: "too long" });
  await settled();
  assert.deepEqual(queue.unsent[0], { message: one, status: "rejected", error: { reason: "too long" } });
  assert.deepEqual(said(), [one, two]);
  queue.add(two);
  queue.add(one);
  assert.deepEqual(statuses(queue), ["two sending", "one sending"]);
});

test("a message that keeps crashing its channel is given up", async () => {
  const { queue, channel } = overChannel({}, { rejoinAfterMs: () => 100 });
  queue.add({ text: "poison" });
  for (let crash = 0; crash < 5; crash++) {
    latest().say(channel.joinRef(), channel.joinRef(), channel.topic, "phx_error", {});
    await pass(100);
    if (channel.isJoining()) latest().say(channel.joinRef(), channel.joinRef(), channel.topic, "phx_reply", { status: "ok" });
    for (let step = 0; step < 80 && said().length === crash + 1; step++) await pass(100);
  }
  assert.equal(said().length, 5);
  assert.deepEqual(statuses(queue), ["poison rejected"]);
});

test("a message that is too large for the server does not close the connection forever", async () => {
  const { queue } = overChannel();
  queue.add({ text: "large" });
  queue.add({ text: "small" });
  for (let close = 0; close < 5; close++) {
    latest().drop(1009);
    await pass(1000);
    latest().open();
    latest().reply();
    for (let step = 0; step < 80 && said().length === close + 1; step++) await pass(100);
  }
  assert.deepEqual(texts(said()), [...Array(5).fill("large"), "small"]);
  assert.deepEqual(statuses(queue), ["large rejected", "small sending"]);
  assert.equal(queue.unsent[0].error.reason, "too_large");
});

for (const end of ["remove", "stop"]) {
  test(`after ${end}, a message that waits for the join is never sent`, async () => {
    const { queue } = overChannel();
    latest().drop();
    queue[end](queue.add({ text: "one" }).id);
    await pass(100);
    latest().open();
    latest().reply();
    await pass(1000);
    assert.deepEqual(said(), []);
  });
}

test("removing the message whose broadcast has arrived sends the next one", async () => {
  const { queue } = overChannel();
  const one = queue.add({ text: "one" });
  queue.add({ text: "two" });
  queue.remove(one.id);
  assert.deepEqual(texts(said()), ["one", "two"]);
});

test("no message is sent as the socket's next user", async () => {
  const tokens = ["bob", "cleo", "cleo"];
  const { socket, queue } = overChannel({}, { params: () => ({ token: tokens.shift() ?? "cleo" }) });
  queue.add({ text: "one" });
  queue.add({ text: "two" });
  latest().reply("error", { retry_after_ms: 2000 });
  socket.channel("inbox:cleo").join();
  latest().reply("error", REFUSALS["no right"]);
  latest().reply("error", REFUSALS["other user"]);
  await pass(100);
  latest().open();
  await pass(2500);
  assert.deepEqual(statuses(queue), ["one rejected", "two rejected"]);
  assert.equal(queue.unsent[1].error.reason, "user_changed");
  assert.deepEqual(texts(said()), ["one"]);
});

test("a reload restores unsent and rejected messages, and confirmed ones leave nothing behind", async () => {
  const before = overChannel({ storageKey: "ann" }).queue;
  const one = before.add({ text: "one" });
  const two = before.add({ text: "two" });
  latest().reply("error", { reason: "too long" });
  await settled();
  before.stop();

  const onChange = mock.fn();
  const { queue } = overChannel({ storageKey: "ann", onChange });
  assert.equal(onChange.mock.callCount(), 0);
  await settled();
  assert.equal(onChange.mock.callCount(), 1);
  assert.deepEqual(said(), [two]);
  assert.deepEqual(overChannel({ storageKey: "bob" }).queue.unsent, []);
  queue.remove(one.id);
  queue.remove(two.id);
  assert.equal(stored.size, 0);
});

test("a broken storage does not stop the sending", () => {
  stored.set("ann", "{");
  sessionStorage.setItem = () => assert.fail("the storage is full");
  overChannel({ storageKey: "ann" }).queue.add({ text: "one" });
  assert.deepEqual(texts(said()), ["one"]);
});

/** Sends one message to a backend that always responds in the same way. Returns the queue and the attempts' signals. */
async function overHttp(respond) {
  const signals = [];
  const replies = [];
  const send = async (_message, signal) => signals.push(signal) && respond();
  const queue = new SendQueue(send, { onSent: (_message, reply) => replies.push(reply) });
  queue.add({ text: "one" });
  for (let step = 0; step < 100; step++) await pass(1000);
  queue.stop();
  return { queue, signals, replies };
}

test("an HTTP status decides whether a message is confirmed, rejected or retried", async () => {
  assert.deepEqual((await overHttp(() => Response.json({ number: 1 }))).replies, [{ number: 1 }]);
  assert.deepEqual((await overHttp(() => new Response(null, { status: 204 }))).replies, [""]);
  for (const [status, attempts] of [[400, 1], [401, 1], [404, 1], [500, 5]]) {
    const { queue, signals } = await overHttp(() => Response.json({ why: "no" }, { status }));
    assert.deepEqual(statuses(queue), ["one rejected"]);
    assert.deepEqual(queue.unsent[0].error, { status, body: { why: "no" } });
    assert.equal(signals.length, attempts);
  }
  for (const status of [408, 429, 502, 503, 504]) {
    const { queue, signals } = await overHttp(() => new Response("<html>", { status }));
    assert.deepEqual(statuses(queue), ["one retrying"]);
    assert.ok(signals.length > 10);
  }
  const patient = await overHttp(() => new Response("", { status: 429, headers: { "Retry-After": "60" } }));
  assert.equal(patient.signals.length, 2);
});

test("a redirect to a login page is no confirmation", async () => {
  const { queue } = await overHttp(() => Object.defineProperty(new Response("<html>"), "redirected", { value: true }));
  assert.deepEqual(statuses(queue), ["one rejected"]);
});

test("a request that fails, hangs or never ends its body is retried", async () => {
  const failed = await overHttp(() => Promise.reject(new TypeError("Failed to fetch")));
  assert.deepEqual(statuses(failed.queue), ["one retrying"]);
  for (const respond of [() => new Promise(() => {}), () => new Response(new ReadableStream())]) {
    const { signals } = await overHttp(respond);
    assert.equal(signals.length, 4, "the attempts take 10, 20 and 40 seconds");
    assert.ok(signals.slice(0, -1).every(({ aborted }) => aborted));
  }
});

test("a function that throws or returns nothing rejects the message and reports the bug", async (context) => {
  const reports = context.mock.method(globalThis, "queueMicrotask", () => {});
  for (const send of [() => {}, () => assert.fail("a bug")]) {
    const queue = new SendQueue(send);
    queue.add({ text: "one" });
    await settled();
    assert.deepEqual(statuses(queue), ["one rejected"]);
  }
  assert.equal(reports.mock.callCount(), 2);
});

test("an error that carries a status is judged by it", async () => {
  const body = { why: "no" };
  const used = (status) => ({ status, bodyUsed: true, text: assert.fail });
  const errorsOf = (status) => [
    () => Response.json(body, { status }),
    () => ({ response: Response.json(body, { status }) }),
    () => ({ response: used(status), data: body }),
    () => ({ response: { status, data: body, headers: {} }, config: "credentials" }),
    () => ({ status, data: body }),
    () => ({ statusCode: status, data: body }),
  ];
  for (const [status, attempts] of [[422, 1], [500, 5]]) {
    for (const createError of errorsOf(status)) {
      const { queue, signals } = await overHttp(() => Promise.reject(createError()));
      assert.deepEqual([statuses(queue), queue.unsent[0].error, signals.length], [["one rejected"], { status, body }, attempts]);
    }
  }
  for (const createError of [...errorsOf(503), () => ({ status: 0 }), () => ({ status: "error" }), () => undefined]) {
    const { queue } = await overHttp(() => Promise.reject(createError()));
    assert.deepEqual(statuses(queue), ["one retrying"]);
  }
});

test("a slow request gets through, and the next message starts with the usual timeout", async () => {
  const attempts = [];
  const queue = new SendQueue(({ text }) => {
    attempts.push(text);
    return new Promise((resolve) => setTimeout(() => resolve(Response.json({})), 35_000));
  });
  queue.add({ text: "one" });
  queue.add({ text: "two" });
  for (let step = 0; step < 150; step++) await pass(1000);
  assert.deepEqual([attempts, queue.unsent], [["one", "one", "one", "two", "two", "two"], []]);
});

test("a push gets more time after it has timed out on its way, but not after it has waited in the buffer", async () => {
  const channel = joined(connected({ heartbeatIntervalMs: 1e9 }));
  const pushes = mock.method(channel, "push");
  const queue = new SendQueue((message) => channel.push("say", message));
  queue.add({ text: "one" });
  await pass(10_000);
  await pass(500);
  await pass(19_999);
  latest().say(...latest().sent.findLast((message) => message[3] === "say").slice(0, 3), "phx_reply", { status: "ok" });
  await settled();
  assert.deepEqual([said().length, queue.unsent], [2, []]);

  latest().drop();
  queue.add({ text: "two" });
  await pass(10_000);
  await pass(500);
  assert.deepEqual(pushes.mock.calls.map(({ result }) => result.timeout), [10_000, 20_000, 10_000, 10_000]);
});

/** Opens a page whose requests hang. `sent` has their texts. */
function pageWithQueue(t) {
  const page = fakePage();
  t.after(page.remove);
  const sent = [];
  const queue = new SendQueue(({ text }) => new Promise(() => sent.push(text)), { storageKey: "ann" });
  return { page, queue, sent };
}

const storeFromAnotherPage = (text) => stored.set("ann", JSON.stringify([{ message: { id: text, text }, status: "sending" }]));

test("a page from the back/forward cache continues with the tab's messages", (t) => {
  const { page, queue, sent } = pageWithQueue(t);
  queue.add({ text: "discarded" });
  page.hide();
  page.show();
  page.leave();
  storeFromAnotherPage("added");
  page.show();
  page.comeBack();
  assert.deepEqual([statuses(queue), sent], [["added sending"], ["discarded", "added"]]);
  queue.stop();
  page.leave();
  page.comeBack();
  assert.equal(sent.length, 2);
});

test("such a page keeps the messages that didn't fit into the storage", (t) => {
  const { page, queue } = pageWithQueue(t);
  sessionStorage.setItem = () => assert.fail("the storage is full");
  queue.add({ text: "large" });
  page.leave();
  storeFromAnotherPage("added");
  page.comeBack();
  assert.deepEqual(statuses(queue), ["large sending", "added sending"]);
});
