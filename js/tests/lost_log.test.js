// Tests shared joins with a position from a log that the broker has lost. If that position is ahead of the new log, the
// server first answers `recovered`, and sends the gap only two seconds later. A further join in that time cancels the gap.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { connected, latest } from "./fake.js";

/** @import { Socket } from "../wingbeat.js" */
/** @import { History } from "../wingbeat/channel.js" */

const LOST = "@lost.75.0";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

/** @param {Socket} socket @param {History} [history] */
function mount(socket, history) {
  const channel = socket.channel("room:1", {}, { history });
  /** @type {unknown[]} */
  const log = [];
  channel.on("said", ({ n }) => log.push(n));
  channel.onLoad((reason) => log.push(`load ${reason}`));
  channel.join();
  return log;
}

const joins = () => latest().sent.filter((message) => message[3] === "phx_join");
/** @param {number} n */
const positionOf = (n) => `@new.${n}.0`;

/** Accepts the latest join, and replays the messages with these numbers. @param {string} state @param {string} at @param {number[]} missed */
function accept(state, at, missed = []) {
  const [ref] = joins().at(-1);
  latest().say(ref, ref, "room:1", "phx_reply", { status: "ok", response: {} });
  latest().say(ref, null, "room:1", "phx_history", { state, at, missed: missed.length, self: "me" });
  for (const n of missed) latest().say(null, positionOf(n), "room:1", "said", { n });
}

/** Replies to the heartbeat before a repeated join. While a channel is ahead of the server, the reply has no position. */
function answerHeartbeat(response = {}) {
  const [, ref] = latest().sent.filter((message) => message[3] === "heartbeat").at(-1);
  latest().say(null, ref, "phoenix", "phx_reply", { status: "ok", response });
}

test("a channel loads if a join for another channel has canceled its gap", () => {
  const socket = connected();
  const first = mount(socket, { at: LOST });
  accept("recovered", LOST);
  const second = mount(socket, { last: 2 });
  answerHeartbeat();
  accept("new", positionOf(3), [4, 5]);
  latest().say(null, positionOf(6), "room:1", "said", { n: 6 });
  assert.deepEqual([first, second], [["load gap", 6], ["load join", 4, 5, 6]]);
});

test("such a channel then gets its own last messages", () => {
  const socket = connected();
  const first = mount(socket, { at: LOST, last: 2 });
  accept("recovered", LOST);
  const second = mount(socket, { at: positionOf(4) });
  answerHeartbeat();
  accept("recovered", positionOf(4), [5]);
  answerHeartbeat({ at: positionOf(5) });
  assert.deepEqual(joins().at(-1)[4].phx_history, { last: 2 });
  accept("new", positionOf(3), [4, 5]);
  assert.deepEqual([first, second], [["load gap", 4, 5], [5]]);
});

test("a channel loads if a reconnect has canceled its gap, and the join has another channel's position", () => {
  const socket = connected();
  const first = mount(socket);
  accept("new", positionOf(4));
  const second = mount(socket, { at: LOST });
  answerHeartbeat();
  accept("recovered", LOST);
  latest().drop();
  mock.timers.tick(1000);
  latest().open();
  accept("recovered", positionOf(4), [5]);
  assert.deepEqual([first, second], [["load join", 5], ["load gap"]]);
});

test("a channel that has attached without a join shares the doubt", async () => {
  const socket = connected();
  mount(socket, { at: LOST });
  accept("recovered", LOST);
  const attached = mount(socket);
  answerHeartbeat({ joins: "plain" });
  await settled();
  assert.deepEqual([attached, joins().length], [["load join"], 1]);
  mount(socket, { last: 1 });
  answerHeartbeat();
  await settled();
  answerHeartbeat();
  accept("new", positionOf(4), [5]);
  assert.deepEqual(attached, ["load join", "load gap"]);
});

const CONFIRMATIONS = {
  "a heartbeat": () => answerHeartbeat({ at: positionOf(5) }),
  "a message"() {
    latest().say(null, positionOf(5), "room:1", "other", {});
    answerHeartbeat();
  },
  "a handover"() {
    answerHeartbeat();
    latest().say(joins()[0][0], null, "room:1", "phx_handover", {});
  },
};

for (const [name, confirm] of Object.entries(CONFIRMATIONS)) {
  test(`a channel doesn't load once ${name} has confirmed its position`, () => {
    const socket = connected();
    const first = mount(socket, { at: positionOf(4) });
    accept("recovered", positionOf(4));
    mount(socket, { last: 1 });
    confirm();
    accept("new", positionOf(3), [4]);
    latest().say(null, positionOf(6), "room:1", "said", { n: 6 });
    assert.deepEqual(first, [6]);
  });
}
