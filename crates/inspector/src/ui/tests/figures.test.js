// Tests how numbers, sizes and times are written, the shapes in charts, and which lines of a list are visible. A test
// called `cl_in17_..` covers row IN17 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it by name.

import assert from "node:assert/strict";
import { test } from "node:test";
import { steps, window } from "../chart.js";
import { bytes, counted, duration, memory, moment, offset } from "../figures.js";
import { visible } from "../list.js";

test("cl_in17_numbers_are_written_for_people", () => {
  assert.deepEqual([0, 999, 1000, 12_345, 999_499, 999_500, 5e9].map(bytes), [
    "0 B",
    "999 B",
    "1 kB",
    "12.3 kB",
    "999 kB",
    "1 MB",
    "5 GB",
  ]);
  assert.deepEqual([999, 1536, 64 * 2 ** 20].map(memory), ["999 B", "1.5 KiB", "64 MiB"]);
  assert.deepEqual([0.000_42, 0.0124, 0.9999, 59.9, 60, 200, 7500, 100_000].map(duration), [
    "0.42 ms",
    "12.4 ms",
    "1 s",
    "59.9 s",
    "1 min 0 s",
    "3 min 20 s",
    "2 h 5 min",
    "1 d 3 h",
  ]);
  assert.deepEqual([offset(1.5), offset(-0.25)], ["+1.500000", "−0.250000"]);
  assert.equal(moment(new Date(2026, 0, 2, 3, 4, 5, 6).getTime() / 1000), "2026-01-02 03:04:05.006");
  assert.equal(moment(81.5), "not recorded");
  assert.deepEqual([counted(1, "frame"), counted(1200, "frame")], ["1 frame", "1,200 frames"]);
});

test("cl_in17_what_clients_say_goes_up_what_servers_say_goes_down", () => {
  assert.equal(steps([10, 0, 5], 10, 1), "M0 60V0H200V60H400V30H600V60Z");
  assert.equal(steps([10], 10, -1), "M0 60V120H600V60Z");
  assert.equal(steps([], 0, 1), "M0 60V60Z");
});

test("cl_in17_seconds_of_silence_are_seconds", () => {
  const seconds = [
    { at: 100.2, frames: 1 },
    { at: 103, frames: 4 },
  ];
  const shown = window(seconds, 104.9, 4, (at) => ({ at, frames: 0 }));
  assert.deepEqual(
    shown.map(({ frames }) => frames),
    [0, 0, 4, 0],
  );
});

test("cl_in9_only_lines_that_can_be_seen_are_drawn", () => {
  for (const [scrolled, count, expected] of /** @type {[number, number, number[]][]} */ ([
    [0, 100_000, [0, 10]],
    [24, 100_000, [1, 11]],
    [30, 100_000, [1, 12]],
    [2_399_760, 100_000, [99_990, 100_000]],
    [0, 3, [0, 3]],
    [-20, 3, [0, 3]],
    [9999, 3, [3, 3]],
  ])) {
    assert.deepEqual(visible(scrolled, 240, 24, count), expected, `${scrolled}`);
  }
});
