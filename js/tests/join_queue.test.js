// Tests pages with more topics than the server's limits allow.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { connected, joined, latest } from "./fake.js";

/** @import { Socket } from "../wingbeat.js" */

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

const TOO_MANY = { reason: "too many channels joined" };
const open = () => connected({ heartbeatIntervalMs: 1e9 });
const joinedTopics = () => latest().sent.filter((message) => message[3] === "phx_join").map((message) => message[2]);

/** @param {Socket} socket @param {string} topic */
function join(socket, topic) {
  const channel = socket.channel(topic);
  return { channel, push: channel.join() };
}

/** Answers the client as a server with the default rate of joins: 50 per second, after a burst of 500. @param {number} maxChannels */
function limitedServer(maxChannels) {
  const counts = { joins: 0, tooFast: 0 };
  const topics = new Set();
  let answered = 0;
  let paidUntil = -Infinity;
  /** @param {string} topic */
  function rejectionOf(topic) {
    counts.joins += 1;
    const wait = paidUntil - Date.now() - 499 * 20;
    if (wait > 0) {
      counts.tooFast += 1;
      return { reason: "rate_limited", retry_after_ms: wait };
    }
    paidUntil = Math.max(paidUntil, Date.now()) + 20;
    if (topics.size >= maxChannels) return TOO_MANY;
    topics.add(topic);
    return undefined;
  }
  /** @param {number} ms */
  function run(ms) {
    for (let passed = 0; passed < ms; passed += 10) {
      while (answered < latest().sent.length) {
        const [joinRef, ref, topic, event] = latest().sent[answered++];
        if (event === "phx_leave") topics.delete(topic);
        const response = event === "phx_join" ? rejectionOf(topic) : undefined;
        latest().say(joinRef, ref, topic, "phx_reply", { status: response ? "error" : "ok", response });
      }
      mock.timers.tick(10);
    }
  }
  return { counts, run };
}

/** Opens a socket whose queue sends one join per second. */
function slowed() {
  const socket = open();
  const first = join(socket, "first");
  latest().reply("error", { reason: "rate_limited", retry_after_ms: 1000 });
  return { socket, first };
}

test("3,000 topics join at the server's pace, without a timeout and with few rejections", () => {
  const socket = open();
  const server = limitedServer(Infinity);
  const rows = Array.from({ length: 3000 }, (_, n) => join(socket, `row:${n}`));
  for (const { push } of rows) push.receive("timeout", assert.fail);
  assert.equal(joinedTopics().length, 500);
  server.run(52_000);
  assert.ok(rows.every(({ channel }) => channel.isJoined()));
  assert.ok(server.counts.tooFast < 600, `${server.counts.tooFast} rejections`);

  server.run(11_000);
  const before = joinedTopics().length;
  for (let n = 0; n < 200; n++) join(socket, `later:${n}`);
  assert.equal(joinedTopics().length, before + 200, "the pace has ended");
});

test("topics above the limit send nothing until others are left", () => {
  const socket = open();
  const server = limitedServer(100);
  const rows = Array.from({ length: 1000 }, (_, n) => join(socket, `row:${n}`).channel);
  server.run(20_000);
  const { joins } = server.counts;
  for (const row of rows.splice(900)) row.leave();
  server.run(60_000);
  assert.equal(server.counts.joins, joins);
  for (const row of rows.splice(0, 30)) row.leave();
  server.run(5000);
  assert.deepEqual([rows.filter((row) => row.isJoined()).length, server.counts.joins], [100, joins + 30]);
});

test("a free place passes to the next topic if the first one leaves or is rejected", () => {
  const socket = open();
  const holder = joined(socket);
  const waiting = ["a", "b", "c"].map((topic) => {
    const { channel } = join(socket, topic);
    latest().reply("error", TOO_MANY);
    return channel;
  });
  holder.leave();
  latest().reply();
  waiting[0]?.leave();
  mock.timers.tick(1000);
  latest().reply("error", { reason: "forbidden" });
  mock.timers.tick(1000);
  assert.deepEqual(joinedTopics().slice(4), ["b", "c"]);
});

test("retries and repeated joins wait in the same queue, and retries go last", () => {
  const socket = open();
  joined(socket);
  join(socket, "first");
  latest().reply("error", { reason: "rate_limited", retry_after_ms: 1000 });
  for (const topic of ["a", "b", "c", "room:1"]) join(socket, topic);
  for (let second = 1; second <= 6; second++) {
    mock.timers.tick(1000);
    if (second === 3) join(socket, "d");
    if (latest().events.at(-1) === "heartbeat") latest().reply();
    assert.equal(joinedTopics().length, 2 + second);
  }
  assert.deepEqual(joinedTopics().slice(2), ["a", "b", "c", "room:1", "d", "first"]);
});

test("a join's timeout starts when it leaves the queue", async () => {
  const { socket, first } = slowed();
  first.channel.leave();
  const rows = Array.from({ length: 15 }, (_, n) => join(socket, `row:${n}`));
  let endedAt = 0;
  rows.at(-1)?.push.answer().catch(() => {
    endedAt = Date.now();
  });
  while (!endedAt && Date.now() < 60_000) {
    mock.timers.tick(1000);
    await settled();
  }
  assert.equal(endedAt, 25_000);
});

test("a lost connection ends the waiting and the pace", async () => {
  const { socket } = slowed();
  const answer = join(socket, "a").push.answer();
  latest().drop();
  mock.timers.tick(10_000);
  await assert.rejects(answer, { status: "timeout" });
  latest().open();
  assert.deepEqual(joinedTopics(), ["first", "a"]);
});

test("a topic that is left in the queue is joined only for its pushes", () => {
  const { socket, first } = slowed();
  first.channel.leave();
  join(socket, "a").channel.leave();
  const { channel } = join(socket, "b");
  channel.push("save");
  channel.leave();
  mock.timers.tick(1000);
  assert.deepEqual(latest().sent.slice(1).map((message) => `${message[2]} ${message[3]}`), ["b phx_join", "b save", "b phx_leave"]);
});

test("a long delay for one topic, or one for another reason, doesn't hold up the others", () => {
  const socket = open();
  join(socket, "busy");
  latest().reply("error", { reason: "room busy", retry_after_ms: 60_000 });
  join(socket, "limited");
  latest().reply("error", { reason: "rate_limited", retry_after_ms: 60_000 });
  join(socket, "other");
  mock.timers.tick(1000);
  assert.deepEqual(joinedTopics(), ["busy", "limited", "other"]);
});

test("a topic that is rejected while a left channel is still ending is retried without another leave", () => {
  const socket = open();
  const left = join(socket, "room:1").channel;
  latest().reply();
  left.leave();
  latest().reply();
  const { channel } = join(socket, "room:2");
  latest().reply("error", TOO_MANY);
  mock.timers.tick(1000);
  latest().reply();
  assert.equal(channel.state, "joined");
});
