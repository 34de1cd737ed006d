// Tests dumps of bytes, reading of typed digits, and base64. A test called `cl_in8_..` covers row IN8 of
// `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it by name.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fromBase64, hexDump, hexLine, parseHex, toBase64 } from "../hex.js";

test("cl_in8_bytes_are_dumped_with_their_letters", () => {
  const bytes = new TextEncoder().encode("Hello, WebSocket!\n");
  assert.equal(
    hexDump(bytes),
    [
      "000000  48 65 6c 6c 6f 2c 20 57  65 62 53 6f 63 6b 65 74  Hello, WebSocket",
      `000010  21 0a                    ${" ".repeat(23)}  !.`,
    ].join("\n"),
  );
  assert.equal(hexDump(new Uint8Array()), "");
  assert.deepEqual(hexLine(bytes, 1, 8), ["000008", "65 62 53 6f 63 6b 65 74", "ebSocket"]);
});

test("cl_in14_digits_are_read_as_people_type_them", () => {
  for (const text of ["81 05 ff", "0x81, 0x05, 0xFF", "8105ff", "81:05:FF", " 81\n05\tff "]) {
    assert.deepEqual([...parseHex(text)], [0x81, 0x05, 0xff], text);
  }
  assert.throws(() => parseHex("81 0g"), /"g"/);
  assert.throws(() => parseHex("810"), /two digits/);
});

test("cl_in8_base64_there_and_back", () => {
  const bytes = Uint8Array.from({ length: 256 }, (_, byte) => byte);
  assert.deepEqual(fromBase64(toBase64(bytes)), bytes);
});
