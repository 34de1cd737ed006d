// Tests a `Presence` that is created after the join, and the objects that a `Presence` gives to the application.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { Presence } from "../wingbeat.js";
import { connected, joined, latest } from "./fake.js";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

/** @param {string[]} names */
const users = (names) => Object.fromEntries(names.map((name) => [name, { metas: [{ phx_ref: name }] }]));
/** @param {string[]} names */
const sayState = (...names) => latest().say(null, null, "room:1", "presence_state", users(names));
/** @param {string[]} joins @param {string[]} leaves */
const sayDiff = (joins, leaves = []) => latest().say(null, null, "room:1", "presence_diff", { joins: users(joins), leaves: users(leaves) });
/** @param {Presence} presence */
const names = (presence) => presence.list((name) => name).join();

for (const isDiffFirst of [false, true]) {
  test(`a late list starts with the current users, and reports them ${isDiffFirst ? "before the next diff" : "by itself"}`, async () => {
    const channel = joined(connected());
    sayState("ann", "__proto__");
    sayDiff(["cleo"], ["ann"]);
    const presence = new Presence(channel);
    assert.equal(names(presence), "__proto__,cleo");
    /** @type {string[]} */
    const log = [];
    presence.onJoin((name) => log.push(name));
    presence.onSync(() => log.push("sync"));
    if (!isDiffFirst) await settled();
    assert.equal(log.length, isDiffFirst ? 0 : 3);
    sayDiff(["dan"]);
    await settled();
    assert.deepEqual(log, ["__proto__", "cleo", "sync", "dan", "sync"]);
  });
}

test("a late list has the diffs that came before the state", () => {
  const channel = joined(connected());
  sayDiff(["bob"]);
  const beforeState = new Presence(channel);
  sayState("ann");
  assert.deepEqual([names(beforeState), names(new Presence(channel))], ["ann,bob", "ann,bob"]);
});

test("a second state within one join replaces the list, including for a late list", () => {
  const channel = joined(connected());
  const early = new Presence(channel);
  sayState("ann", "bob");
  sayDiff(["cleo"]);
  sayState("bob", "dan");
  // The diffs that follow a new state may repeat what it has.
  sayDiff(["dan"], ["ann"]);
  sayDiff(["eve"]);
  assert.deepEqual([names(early), names(new Presence(channel))], ["bob,dan,eve", "bob,dan,eve"]);
});

test("a late list has nothing from an earlier join", () => {
  const channel = joined(connected());
  sayState("ann");
  latest().drop();
  const lists = [new Presence(channel)];
  mock.timers.tick(100);
  latest().open();
  latest().reply();
  lists.push(new Presence(channel));
  assert.deepEqual(lists.map(names), ["", ""]);
  sayState("bob");
  assert.deepEqual(lists.map(names), ["bob", "bob"]);
});

test("what the application does to a payload or to a list doesn't reach a later list", () => {
  const channel = joined(connected());
  channel.on("presence_state", (state) => state.ann.metas.pop());
  sayState("ann");
  new Presence(channel).list()[0]?.metas.pop();
  assert.deepEqual(new Presence(channel).list(), [{ metas: [{ phx_ref: "ann" }] }]);
});

test("an application may use the events' names for other payloads", () => {
  const channel = joined(connected());
  const heard = mock.fn();
  channel.on("presence_diff", heard);
  for (const event of ["presence_state", "presence_diff"]) latest().say(null, null, "room:1", event, null);
  assert.equal(heard.mock.callCount(), 1);
});

test("a state never changes once the application has it, even in the middle of a diff", () => {
  const presence = new Presence(joined(connected()));
  /** @type {object[]} */
  const states = [];
  presence.onJoin(() => states.push(Object.freeze(presence.state)));
  sayState("ann");
  states.push(Object.freeze(presence.state));
  sayDiff(["bob", "cleo"], ["ann"]);
  states.push(Presence.syncDiff(presence.state, { joins: users(["dan"]), leaves: {} }));
  assert.deepEqual(states.map((state) => Object.keys(state).join()), ["", "ann", "bob,cleo", "bob,cleo", "bob,cleo,dan"]);
});
