// Tests which lines the list shows: fragments below their message, hidden heartbeats, and the limit for old lines. A
// test called `cl_in3_..` covers row IN3 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it by name.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Lines } from "../lines.js";
import { fragmented, row } from "./rows.js";

/** @param {Lines} lines */
const shown = (lines) => lines.shown.map(({ number, place }) => `${number} ${place}`);

test("cl_in3_a_message_stands_above_its_frames_and_the_ping_between_them", () => {
  const lines = new Lines();
  lines.choose(true, true);
  lines.add(fragmented());
  assert.deepEqual(shown(lines), ["4 message", "1 part", "2 part", "3 between", "4 last"]);
  const [message, , , , last] = lines.shown;
  assert.deepEqual(
    [message?.kind, message?.preview, message?.fragments, message?.wire_bytes],
    ["text", "Hello", 3, 23],
  );
  assert.equal(last?.ownBytes, 7, "23 bytes in all, 16 before");
});

test("cl_in3_among_messages_it_is_one_line_where_it_ends", () => {
  const lines = new Lines();
  lines.add(fragmented());
  assert.deepEqual(shown(lines), ["3 between", "4 last"]);
  assert.equal(lines.shown[1]?.kind, "text");
});

test("cl_in3_what_never_ends_is_there_among_frames", () => {
  const lines = new Lines();
  lines.choose(true, true);
  lines.add([...fragmented().slice(0, 2), row({ number: undefined, kind: "end", from: undefined, first_byte: 0 })]);
  assert.deepEqual(shown(lines), ["1 message", "1 part", "2 part", "undefined whole"]);
  assert.equal(lines.shown[0]?.wire_bytes, 16);
  lines.add([row({ number: 3 })]);
  assert.equal(shown(lines).at(-1), "3 whole");
});

test("cl_in3_messages_of_several_sides_do_not_mix", () => {
  const lines = new Lines();
  lines.choose(true, true);
  const [one, two] = fragmented();
  const other = row({ number: 9, from: "server", first_byte: 0x89, kind: "ping" });
  lines.add([/** @type {any} */ (one), other, /** @type {any} */ (two)]);
  assert.deepEqual(shown(lines), ["1 message", "1 part", "9 whole", "2 part"]);
});

test("cl_in3_a_filter_may_leave_only_the_last_frame", () => {
  const lines = new Lines();
  lines.choose(true, true);
  lines.add(fragmented().slice(3));
  assert.deepEqual(shown(lines), ["4 message", "4 last"]);
  assert.equal(lines.shown[1]?.ownBytes, undefined, "nobody knows");
});

test("a_message_whose_end_a_filter_hides_does_not_join_the_next_one", () => {
  const lines = new Lines();
  lines.choose(true, true);
  lines.add([...fragmented().slice(0, 1), row({ number: 9, first: 8, first_byte: 0x80, fragments: 2 })]);
  assert.deepEqual(shown(lines), ["1 message", "1 part", "9 message", "9 last"]);
  assert.equal(lines.shown[3]?.ownBytes, undefined);
});

test("cl_in7_heartbeats_and_pings_are_hidden_errors_never", () => {
  const lines = new Lines();
  lines.add([
    row({ number: 1, is_heartbeat: true }),
    row({ number: 2, kind: "ping", first_byte: 0x89 }),
    row({ number: 3, kind: "pong", first_byte: 0x8a, is_error: true }),
    row({ number: 4 }),
  ]);
  assert.equal(lines.shown.length, 4);
  lines.choose(false, false);
  assert.deepEqual(shown(lines), ["3 whole", "4 whole"]);
  lines.choose(false, true);
  assert.equal(lines.shown.length, 4);
});

test("cl_in9_the_oldest_go_and_are_counted", () => {
  const lines = new Lines(100);
  const rows = Array.from({ length: 100 }, (_, index) => row({ number: index + 1, is_heartbeat: index % 2 === 0 }));
  lines.choose(false, false);
  assert.equal(lines.add(rows), 0);
  const chosen = lines.shown[30] ?? null;
  assert.equal(chosen?.number, 62);
  assert.equal(lines.add([row({ number: 101 })]), 5, "of eleven that went, five were shown");
  assert.deepEqual([lines.length, lines.forgotten, lines.shown.length], [90, 11, 46]);
  assert.equal(lines.indexOf(chosen), 25, "what is chosen stays so");
  const [first] = lines.shown;
  assert.equal(first?.number, 12);
  lines.add(rows);
  assert.equal(lines.indexOf(chosen), -1);
});
