import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { Presence } from "../wingbeat.js";
import { connected, joined, latest } from "./fake.js";

/** @typedef {import("../wingbeat/presence.js").Presences} Presences */

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

/**
 * Presences in the format of the server: `who("ada", "1", "2")` is a key with two metas.
 * @param {string} key
 * @param {...string} refs
 * @returns {Presences}
 */
function who(key, ...refs) {
  return { [key]: { metas: refs.map((phx_ref) => ({ phx_ref })) } };
}

/**
 * The keys with the refs of their metas, in order.
 * @param {Presences} presences
 */
function refs(presences) {
  return Presence.list(presences, (key, { metas }) => [key, ...metas.map(({ phx_ref }) => phx_ref)].join(" "));
}

/** A joined channel with a `Presence`, and all its callbacks. */
function present() {
  const socket = connected();
  const channel = joined(socket);
  const presence = new Presence(channel);
  /** @type {string[]} */
  const heard = [];
  const tell = (/** @type {string} */ what) =>
    (/** @type {string} */ key, /** @type {any} */ other, /** @type {any} */ changed) => {
      const of = (/** @type {any} */ entry) => entry?.metas.map((/** @type {any} */ meta) => meta.phx_ref).join();
      heard.push(`${what} ${key}: ${of(other)}, ${of(changed)}`);
    };
  presence.onJoin(tell("join"));
  presence.onLeave(tell("leave"));
  presence.onSync(() => heard.push("sync"));
  const state = (/** @type {Presences} */ payload) =>
    latest().say(channel.joinRef(), null, "room:1", "presence_state", payload);
  const diff = (/** @type {Presences} */ joins, /** @type {Presences} */ leaves = {}) =>
    latest().say(null, null, "room:1", "presence_diff", { joins, leaves });
  return { socket, channel, presence, heard, state, diff };
}

test("ch_t34_diffs_before_the_state_are_kept_for_it", () => {
  const { presence, heard, state, diff } = present();
  assert.equal(presence.inPendingSyncState(), true);
  diff(who("ada", "1"));
  diff(who("bert", "2"), who("carl", "3"));
  assert.deepEqual([presence.list(), heard], [[], []]);

  state({ ...who("carl", "3"), ...who("ada", "1") });
  assert.equal(presence.inPendingSyncState(), false);
  assert.deepEqual(refs(presence.state), ["ada 1", "bert 2"]);
  assert.equal(heard.filter((call) => call === "sync").length, 1, "once for all of it");
  assert.equal(heard.at(-1), "sync");

  diff({}, who("ada", "1"));
  assert.deepEqual(refs(presence.state), ["bert 2"]);
  assert.deepEqual(heard.slice(-2), ["leave ada: , 1", "sync"]);
});

test("ch_t34_only_so_many_diffs_wait_for_a_state", () => {
  const { presence, state, diff } = present();
  diff(who("oldest", "0"));
  for (let n = 1; n <= 1000; n += 1) diff(who(`${n}`, `${n}`));
  state(who("ada", "a"));
  const names = Object.keys(presence.state);
  assert.equal(names.length, 1001, "a thousand, and who is in the state");
  assert.ok(!names.includes("oldest") && names.includes("1") && names.includes("1000"));
});

test("ch_t34_each_join_waits_for_its_own_state", () => {
  const { channel, presence, heard, state, diff } = present();
  state({ ...who("ada", "1"), ...who("bert", "2") });
  latest().drop();
  mock.timers.tick(100);
  latest().open();
  latest().reply();
  assert.equal(channel.state, "joined");
  assert.equal(presence.inPendingSyncState(), true);
  diff(who("carl", "3"));
  assert.deepEqual(refs(presence.state), ["ada 1", "bert 2"], "what was known stays until the server says more");

  // The connection is lost before the state has come. The stored diff is older than the next state, so carl is gone.
  latest().drop();
  mock.timers.tick(200);
  latest().open();
  latest().reply();
  heard.length = 0;
  state({ ...who("bert", "2"), ...who("dora", "4") });
  assert.deepEqual(refs(presence.state), ["bert 2", "dora 4"]);
  assert.deepEqual(heard, ["join dora: undefined, 4", "leave ada: , 1", "sync"]);
});

test("a diff from before the reply to the join is not applied", () => {
  const { presence, state, diff } = present();
  latest().drop();
  mock.timers.tick(100);
  latest().open();
  diff(who("ghost", "1"));
  latest().reply();
  state(who("ada", "2"));
  assert.deepEqual(refs(presence.state), ["ada 2"]);
});

test("ch_t35_keys_of_every_name_are_keys", () => {
  const { presence, state, diff } = present();
  const names = ["__proto__", "constructor", "toString", "hasOwnProperty"];
  state({ ...who("__proto__", "1"), ...who("constructor", "1") });
  for (const name of names) diff(who(name, "2"));
  assert.deepEqual(refs(presence.state), ["__proto__ 1 2", "constructor 1 2", "toString 2", "hasOwnProperty 2"]);
  for (const name of names) diff({}, who(name, "2"));
  assert.deepEqual(refs(presence.state), ["__proto__ 1", "constructor 1"]);
  state({});
  assert.deepEqual(refs(presence.state), []);
  assert.equal(/** @type {any} */ ({}).metas, undefined, "nothing was written where all objects would see it");

  // The static functions, with plain objects.
  const synced = Presence.syncDiff({}, { joins: who("constructor", "1"), leaves: who("valueOf", "1") });
  assert.deepEqual(refs(Presence.syncState(synced, who("__proto__", "1"))), ["__proto__ 1"]);
});

test("cl_presence_tells_what_has_changed", () => {
  const { presence, heard, state, diff } = present();
  state(who("ada", "1"));
  diff(who("ada", "2"));
  diff(who("ada", "3"), who("ada", "1"));
  diff({}, who("nobody", "9"));
  state(who("ada", "3", "4"));
  assert.deepEqual(heard, [
    "join ada: undefined, 1", "sync",
    "join ada: 1, 2", "sync",
    "join ada: 1,2, 3", "leave ada: 2,3, 1", "sync",
    "sync",
    "join ada: 2,3, 4", "leave ada: 3,4, 2", "sync",
  ]);
  assert.deepEqual(refs(presence.state), ["ada 3 4"]);
  assert.deepEqual(presence.list(), [{ metas: [{ phx_ref: "3" }, { phx_ref: "4" }] }]);
});

test("cl_presence_keeps_what_the_server_adds_beside_the_metas", () => {
  const { presence, state, diff } = present();
  state({ ada: { metas: [{ phx_ref: "1" }], user: { name: "Ada" } } });
  diff({ ada: { metas: [{ phx_ref: "2" }], user: { name: "Ada L." } } }, who("ada", "1"));
  assert.deepEqual(presence.list((key, { user }) => [key, user.name]), [["ada", "Ada L."]]);
});

test("cl_presence_hands_out_what_stays_as_it_was", () => {
  const { presence, state, diff } = present();
  state(who("ada", "1"));
  const [one] = presence.list();
  diff(who("ada", "2"));
  const [two] = presence.list();
  diff({}, who("ada", "1"));
  assert.deepEqual([one, two], [{ metas: [{ phx_ref: "1" }] }, { metas: [{ phx_ref: "1" }, { phx_ref: "2" }] }]);
});

test("cl_presence_hears_events_of_other_names", () => {
  const channel = joined(connected());
  const presence = new Presence(channel, { events: { state: "all", diff: "some" } });
  latest().say(channel.joinRef(), null, "room:1", "all", who("ada", "1"));
  latest().say(null, null, "room:1", "some", { joins: who("bert", "2"), leaves: {} });
  assert.deepEqual(refs(presence.state), ["ada 1", "bert 2"]);
});

test("cl_presence_stays_right_when_a_callback_throws", (t) => {
  t.mock.method(globalThis, "queueMicrotask", () => {});
  const { presence, state, diff } = present();
  presence.onJoin(() => {
    throw new Error("mine");
  });
  state({ ...who("ada", "1"), ...who("bert", "2") });
  diff(who("carl", "3"), who("ada", "1"));
  assert.deepEqual(refs(presence.state), ["bert 2", "carl 3"]);
});
