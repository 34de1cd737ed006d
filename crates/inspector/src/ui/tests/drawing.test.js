// Tests the layout of a frame header: each bit has its place in a row, as in RFC 6455 §5.2. A test called `cl_in2_..`
// covers row IN2 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it by name.

import assert from "node:assert/strict";
import { test } from "node:test";
import { bytesOf, drawing, headerBytes } from "../drawing.js";

/** Creates consecutive fields from names and bits. @param {[string, string][]} named */
function fields(named) {
  let at = 0;
  return named.map(([name, bits]) => {
    const field = { name, at, bits, value: "", meaning: "", section: "" };
    at += bits.length;
    return field;
  });
}

/** The header of the masked `Hello` in RFC 6455 §5.7. */
const hello = fields([
  ["FIN", "1"],
  ["RSV1", "0"],
  ["RSV2", "0"],
  ["RSV3", "0"],
  ["opcode", "0001"],
  ["MASK", "1"],
  ["Payload len", "0000101"],
  ["Masking-key", "00110111111110100010000100111101"],
]);

/** @param {ReturnType<typeof drawing>} lines */
const drawn = (lines) =>
  lines.map((line) =>
    line.map(({ field, column, width }) => `${column}+${width} ${field?.name ?? "payload"}`).join(", "),
  );

test("cl_in2_the_header_is_drawn_in_lines_of_32_bits_as_in_the_rfc", () => {
  assert.deepEqual(drawn(drawing(hello, 32)), [
    "0+1 FIN, 1+1 RSV1, 2+1 RSV2, 3+1 RSV3, 4+4 opcode, 8+1 MASK, 9+7 Payload len, 16+16 Masking-key",
    "0+16 Masking-key, 16+16 payload",
  ]);
  const [, [key] = []] = drawing(hello, 32);
  assert.deepEqual([key?.bits, key?.isContinued], ["0010000100111101", true]);
});

test("cl_in2_where_there_is_no_space_lines_have_16_bits", () => {
  assert.deepEqual(drawn(drawing(hello, 16)).slice(1), ["0+16 Masking-key", "0+16 Masking-key"]);
});

test("cl_in2_no_bit_is_lost", () => {
  for (const length of [16, 32, 80, 112]) {
    const header = fields([
      ["FIN", "1"],
      ["others", "010".repeat(40).slice(0, length - 1)],
    ]);
    for (const columns of [16, 32]) {
      const bits = drawing(header, columns)
        .flat()
        .map((piece) => piece.bits)
        .join("");
      assert.equal(bits, header.map((field) => field.bits).join(""), `${length} in ${columns}`);
      for (const line of drawing(header, columns))
        assert.equal(
          line.reduce((all, { width }) => all + width, 0),
          columns,
        );
    }
  }
});

test("cl_in8_fields_know_their_bytes", () => {
  assert.deepEqual([...headerBytes(hello)], [0x81, 0x85, 0x37, 0xfa, 0x21, 0x3d]);
  assert.deepEqual(hello.map(bytesOf).slice(4), [
    [0, 1],
    [1, 2],
    [1, 2],
    [2, 6],
  ]);
});
