// Tests that JSON stays as it was written, such as long numbers, the order of fields and duplicates. A test called
// `cl_in8_..` covers row IN8 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds it by name.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Fields, Numeral, readJson, writeJson } from "../json.js";

test("cl_in8_json_is_shown_as_it_was_written", () => {
  for (const text of [
    '{"b":1.0,"a":12345678901234567890123,"b":9007199254740993,"10":-1e400,"2":0}',
    '[null,true,false,"",[],{},"a\\"]},:b\\\\",{"x":[{}]}]',
    '"alone"',
    "-0.50",
  ]) {
    assert.equal(writeJson(readJson(text)), text);
    assert.equal(writeJson(readJson(writeJson(readJson(text), 2))), text);
  }
  assert.deepEqual(readJson(' { "a" : [ 1 , "ä" ] } '), new Fields([["a", [new Numeral("1"), "ä"]]]));
  const plain = '{"a":[1,{"b":[]}],"c":{}}';
  assert.equal(writeJson(readJson(plain), 2), JSON.stringify(JSON.parse(plain), null, 2));
});

test("cl_in8_what_is_no_json_is_refused", () => {
  for (const text of ["", "{", "[1,]", '{"a" 1}', "01", "nothing"]) assert.throws(() => readJson(text), text);
});
