import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { connected, latest } from "./fake.js";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

/**
 * A channel with history that has joined at the position `@a.1`, and the messages that it gets.
 * @param {true | import("../wingbeat/channel.js").History} history
 */
function following(history = true) {
  const channel = connected().channel("room:1", { a: 1 }, { history });
  /** @type {any[]} */
  const heard = [];
  channel.on("said", ({ n }) => heard.push(n));
  channel.on("phx_history", ({ state }) => heard.push(state));
  channel.join();
  return { channel, heard };
}

/** Accepts the join, at this position. */
function letIn(at = "@a.1", state = "new") {
  const [joinRef] = latest().sent.at(-1);
  latest().reply();
  latest().say(joinRef, null, "room:1", "phx_history", { state, missed: 0, at, self: "me" });
}

/** Drops the connection and reconnects. Returns what the join requests. */
function rejoin() {
  latest().drop();
  mock.timers.tick(100);
  latest().open();
  return latest().sent[0][4];
}

test("cl_history_is_asked_for_beside_the_params", () => {
  following();
  assert.deepEqual(latest().sent[0][4], { a: 1, phx_history: {} });
  following({ last: 20 });
  assert.deepEqual(latest().sent[0][4], { a: 1, phx_history: { last: 20 } });
  letIn();
  assert.deepEqual(rejoin(), { a: 1, phx_history: { last: 20, at: "@a.1", self: "me" } });
});

test("cl_history_of_a_topic_without_one_takes_no_position_of_other_topics", () => {
  const { heard } = following();
  letIn("none");
  latest().say(null, "9", "phoenix", "phx_reply", { status: "ok", response: { at: "@a.6" } });
  assert.deepEqual([heard, rejoin().phx_history.at], [["new"], "none"]);
});

test("cl_history_goes_on_at_the_newest_position", () => {
  for (const [message, at] of [
    [[null, "@a.2", "room:1", "said", { n: 2 }], "@a.2"],
    // Messages without a position, or of another topic, do not count.
    [[null, null, "room:1", "presence_diff", { joins: {}, leaves: {} }], "@a.1"],
    [[null, "@a.2", "room:2", "said", {}], "@a.1"],
    // The position of a binary message comes in a separate event.
    [[null, null, "room:1", "phx_history", { at: "@a.3" }], "@a.3"],
    [[null, null, "room:1", "phx_history", { state: "gap", at: "@a.4" }], "@a.4"],
    [["0", null, "room:1", "phx_history", { state: "new", at: "@a.5" }], "@a.1"],
    [[null, "9", "phoenix", "phx_reply", { status: "ok", response: { at: "@a.6" } }], "@a.6"],
    [[null, "9", "phoenix", "phx_reply", { status: "ok", response: {} }], "@a.1"],
    [[null, "9", "phoenix", "phx_reply", { status: "ok" }], "@a.1"],
  ]) {
    following();
    letIn();
    latest().say(.../** @type {any[]} */ (message));
    assert.deepEqual(rejoin().phx_history, { at, self: "me" }, JSON.stringify(message));
  }
});

test("cl_history_of_an_earlier_join_comes_again", () => {
  const { channel, heard } = following();
  letIn();
  latest().say(channel.joinRef(), null, "room:1", "phx_error", {});
  // The channel has failed, so this position does not count: it would skip the missed messages.
  latest().say(null, "9", "phoenix", "phx_reply", { status: "ok", response: { at: "@a.9" } });
  mock.timers.tick(1000);
  assert.deepEqual(latest().sent.at(-1)[4].phx_history, { at: "@a.1", self: "me" });
  latest().say(null, "@a.2", "room:1", "said", { n: 2 });
  letIn("@a.1", "recovered");
  latest().say(null, "@a.2", "room:1", "said", { n: 2 });
  assert.deepEqual(heard, ["new", "recovered", 2]);
});

test("a channel takes no position before the server has sent one, and no message of an earlier join", () => {
  const channel = connected().channel("room:1", { a: 1 });
  /** @type {any[]} */
  const heard = [];
  channel.on("said", (_, ref) => heard.push(ref));
  channel.join();
  latest().say(null, "@a.1", "room:1", "said", {});
  latest().reply();
  latest().say(null, "@a.2", "room:1", "said", {});
  assert.deepEqual(heard, ["@a.2"]);
  assert.deepEqual(rejoin(), { a: 1 });
});
