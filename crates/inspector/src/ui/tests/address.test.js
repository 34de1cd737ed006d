// Tests how the view is written to the URL and read again. Node has no `location`, so `address.js` must not use it
// while it loads. A test called `cl_in7_..` covers row IN7 of `conformance/protocols/rows/clients.tsv`; `cargo xtask spec` finds
// it by name.

import assert from "node:assert/strict";
import { test } from "node:test";
import { read, write } from "../address.js";

test("cl_in7_what_is_looked_at_survives_a_reload", () => {
  for (const search of [
    "",
    "?connection=3",
    "?connection=12&filter=topic%3Achat%3A*+%22a+b%22&show=frames&heartbeats=hidden&time=previous&tab=rates&open=12.345",
  ]) {
    assert.equal(write(read(search)), search);
  }
});

test("cl_in7_an_address_that_makes_no_sense_shows_everything", () => {
  assert.deepEqual(read("?connection=-1&time=never&show=all"), read(""));
  assert.equal(read("?connection=x").connection, null);
});
