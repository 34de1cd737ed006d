// Tests that our presence and that of the npm package `phoenix` reach the same state, for random messages of a server.

import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { client } from "../../kit/clients.js";

const RUNS = 100;
const STEPS = 40;

/** Pseudo-random numbers, the same for the same seed. */
function randomness(seed) {
  let state = seed;
  return (below) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((state / 2 ** 32) * below);
  };
}

/** A random sequence of valid server messages: states, diffs, and joins, after which diffs must wait for the state. */
class Script {
  #refs = 0;
  /** All metas that ever joined, by key. */
  #joined = new Map();

  constructor(seed, keys) {
    this.random = randomness(seed);
    this.keys = keys;
    this.steps = [{ join: 1 }];
    let isPending = true;
    for (let step = 2; step < STEPS; step += 1) {
      const kind = this.random(10);
      if (kind === 0 && !isPending) this.steps.push({ join: step });
      else if (kind <= 2) this.steps.push({ state: this.#presences(() => this.random(2) > 0) });
      else this.steps.push({ diff: { joins: this.#presences(() => this.random(2) > 0), leaves: this.#presences(() => false) } });
      if (kind === 0) isPending = true;
      else if (kind <= 2) isPending = false;
    }
  }

  /** Returns some keys, with new metas or earlier ones. */
  #presences(isNew) {
    const entries = this.keys.filter(() => this.random(3) === 0).map((key) => {
      const known = this.#joined.get(key) ?? [];
      const metas = new Map();
      for (let count = this.random(4); count >= 0; count -= 1) {
        const old = known[this.random(known.length)];
        const meta = old && !isNew() ? old : { phx_ref: `ref-${(this.#refs += 1)}`, n: this.random(100) };
        metas.set(meta.phx_ref, meta);
      }
      this.#joined.set(key, [...known, ...metas.values()]);
      return [key, { metas: [...metas.values()], user: { n: this.random(100) } }];
    });
    return Object.fromEntries(entries);
  }
}

/** Sends the steps to one client. Returns its state and its callbacks after each step. */
function play(Presence, steps) {
  const callbacks = {};
  let joinRef = null;
  const presence = new Presence({ on: (event, callback) => (callbacks[event] = callback), joinRef: () => joinRef });
  let heard = [];
  const tell = (what) => (...told) => void heard.push(JSON.stringify([what, ...told.map((one) => one ?? null)]));
  presence.onJoin(tell("join"));
  presence.onLeave(tell("leave"));
  presence.onSync(tell("sync"));
  return steps.map((step) => {
    const { join, state, diff } = JSON.parse(JSON.stringify(step));
    heard = [];
    if (join) joinRef = `${join}`;
    if (state) callbacks.presence_state(state);
    if (diff) callbacks.presence_diff(diff);
    // The order in which keys leave is not defined. The npm client later changes the objects that it returns, so copy
    // them.
    return [structuredClone(presence.list((key, entry) => [key, entry])), presence.inPendingSyncState(), heard.sort()];
  });
}

const KEYS = ["ada", "bert", "7", "žofie 🦋", "a b"];
/** Names that every JavaScript object has. Version 1.7 confuses them with the object's own members. */
const STRANGE_KEYS = ["__proto__", "constructor", "toString"];

const ours = await client("wingbeat");
for (const [name, keys] of [["phoenix", [...KEYS, ...STRANGE_KEYS]], ["phoenix 1.7", KEYS]]) {
  const theirs = await client(name);
  describe(`presence of ${name} and ours`, () => {
    test("ch_t34_t35_any_script_comes_to_the_same", () => {
      let early = 0;
      for (let seed = 1; seed <= RUNS; seed += 1) {
        const { steps } = new Script(seed, keys);
        const expected = play(theirs.Presence, steps);
        play(ours.Presence, steps).forEach((step, at) => assert.deepEqual(step, expected[at], `seed ${seed}, step ${at}`));
        early += expected.filter(([, isPending], at) => isPending && steps[at].diff).length;
      }
      assert.ok(early > RUNS, "diffs came before their state");
    });
  });
}
