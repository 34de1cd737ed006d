// Tests the texts in each column of the list: one string per line, with `|` between the columns. A test called
// `cl_in2_..` covers row IN2 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it by name.

import assert from "node:assert/strict";
import { test } from "node:test";
import { cells, COLUMNS, spoken } from "../cells.js";
import { Lines } from "../lines.js";
import { fragmented, row } from "./rows.js";

/**
 * Returns the texts of a list with these rows: one line each, with `|` between the columns.
 * @param {import("../protocol.js").Row[]} rows
 * @param {boolean} raw
 */
function drawn(rows, raw) {
  const lines = new Lines();
  lines.choose(raw, true);
  lines.add(rows);
  return lines.shown.map((line) => {
    const said = cells(line, "open", raw);
    return [...COLUMNS.map(([name]) => said[name]), ...(said.tag ? [said.tag] : [])].join("|");
  });
}

test("cl_in2_each_column_of_a_session", () => {
  const session = [
    row({ number: undefined, kind: "open", from: undefined, has_header: false, since_open: 0, preview: "GET / → 101" }),
    row(),
    row({ from: "server", mask: undefined, first_byte: 0xc1, wire_bytes: 100, message_bytes: 1290, latency: 0.0124 }),
    row({ first_byte: 0xc1, wire_bytes: 31, message_bytes: 6000 }),
    row({ kind: "close", first_byte: 0x88, fragments: 0, preview: "1000 normal" }),
    row({ first_byte: 0x91, is_error: true, violation: "RSV3 is set (§5.2)" }),
    row({ origin: "injected" }),
  ];
  assert.deepEqual(drawn(session, false), [
    "1||+0.000000|open|||||GET / → 101",
    "1|↑|+1.500000|text|F···M|11|5||Hello",
    "1|↓|+1.500000|text|F1···|100|1,290 ×12.9|12.4 ms|Hello",
    "1|↑|+1.500000|text|F1··M|31|6,000 ×194||Hello",
    "1|↑|+1.500000|close|F···M|11|5||1000 normal",
    "1|↑|+1.500000|text|F··3M|11|5||RSV3 is set (§5.2) · Hello|violation",
    "1|↑|+1.500000|text|F···M|11|5||Hello|injected",
  ]);
});

test("cl_in2_in3_frames_of_a_message_have_their_own_bits_and_lengths", () => {
  assert.deepEqual(drawn(fragmented(), true), [
    "1|↑|+1.500000|text|3 frames|23|5||Hello",
    "1|↑|+1.500000|text|····M|8|2||He",
    "1|↑|+1.500000|continuation|····M|8|2||ll",
    "1|↑|+1.500000|ping|F···M|6|0||",
    "1|↑|+1.500000|continuation|F···M|7|1||the last frame of the message",
  ]);
  assert.deepEqual(drawn(fragmented(), false).at(-1), "1|↑|+1.500000|text|3 frames|23|5||Hello");
});

test("a_message_keeps_its_kind_if_a_filter_leaves_only_its_last_frame", () => {
  assert.deepEqual(drawn(fragmented().slice(3), false), ["1|↑|+1.500000|text|3 frames|23|5||Hello"]);
});

test("a_frame_without_a_recorded_header_has_no_bits_and_no_size_on_the_wire", () => {
  assert.deepEqual(drawn([row({ has_header: false, mask: undefined })], true), ["1|↑|+1.500000|text|||5||Hello"]);
});

test("cl_in2_letters_and_arrows_have_words", () => {
  const lines = new Lines();
  lines.add([row({ first_byte: 0xc1 }), row({ from: "server", mask: undefined, first_byte: 0x01, fragments: 0 })]);
  const [one] = lines.shown;
  assert.deepEqual(one && spoken(one, true), { fromAloud: "from the client", bitsAloud: "FIN, RSV1, MASK" });
});
