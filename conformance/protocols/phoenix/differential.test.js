// Runs the same random calls and network events on our client and on the npm package `phoenix`. Both must send the same
// frames and call the same callbacks at the same times, except where differential/README.md names a difference.
//
// `SEEDS=50000 node --test differential.test.js` searches longer.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import * as phoenix from "phoenix";
import { reactive } from "vue";

import * as wingbeat from "../../../js/wingbeat.js";
import { ROWS } from "./differential/exceptions.js";
import { Run } from "./differential/run.js";

// The random calls often join a topic twice, which our client warns of.
console.warn = () => {};

const SEEDS = Number(process.env.SEEDS ?? 500);
const STEPS = 120;
const ALL_ROWS = Object.values(ROWS);
const REFERENCE = { ...phoenix, isReference: true };

/** Describes the first difference between a client and npm phoenix, if there is one. */
function findDifference(client, rows, seeds) {
  for (let seed = 1; seed <= seeds; seed++) {
    const [theirs, ours] = [REFERENCE, client].map((each) => new Run(each, seed, rows).play(STEPS));
    const at = theirs.findIndex((line, index) => line !== ours[index]);
    if (at < 0) continue;
    const [common, after] = [theirs.slice(Math.max(0, at - 30), at), (trace) => trace.slice(at, at + 5)];
    return [`seed ${seed}, both:`, ...common, "npm phoenix:", ...after(theirs), "wingbeat:", ...after(ours)].join("\n");
  }
  return undefined;
}

function assertSame(client, seeds) {
  const difference = findDifference(client, ALL_ROWS, seeds);
  assert.ok(difference === undefined, difference);
}

test("our client does what npm phoenix does", () => assertSame(wingbeat, SEEDS));

for (const [name, classes] of [
  ["everything", [Object]],
  ["only the socket", [wingbeat.Socket]],
  ["only channels and presences", [wingbeat.Channel, wingbeat.Presence]],
]) {
  test(`it does the same with ${name} in Vue's proxies`, () => {
    const wrap = (object) => (classes.some((kind) => object instanceof kind) ? reactive(object) : object);
    assertSame({ ...wingbeat, wrap }, SEEDS / 5);
  });
}

test("the runs reach every kind of callback and frame, and nothing throws", () => {
  const lines = Array.from({ length: 100 }, (_, seed) => new Run(wingbeat, seed + 1, ALL_ROWS).play(STEPS)).flat().join("\n");
  const events = ["phx_join", "phx_leave", "say", "heartbeat_timeout", "connection_error", "timeout", "left", "pong"];
  const callbacks = ["onOpen", "onClose", "onError", "said", "pushReply", "channelClose", "onJoin", "onLeave"];
  assert.deepEqual([...events, ...callbacks].filter((word) => !lines.includes(`"${word}"`)), []);
  assert.doesNotMatch(lines, /"throws".*/);
});

const list = await readFile(new URL("differential/README.md", import.meta.url), "utf8");

for (const row of ALL_ROWS) {
  test(`the list names this difference, and the runs find it without its exception: ${row}`, () => {
    assert.ok(list.includes(`\n| ${row} |`), "the list has no such row");
    assert.ok(findDifference(wingbeat, ALL_ROWS.filter((other) => other !== row), 500), "no run differs");
  });
}
