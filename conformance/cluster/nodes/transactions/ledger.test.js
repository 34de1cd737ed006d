// Tests that the check of the transactions fails for each way to break the promise.

import assert from "node:assert/strict";
import { test } from "node:test";

import { faultsOf } from "./ledger.js";

test("a committed change arrives once and in its row's order, or a gap stands in its place", () => {
  // The first digit is the row, the second one its version.
  const changes = [11, 12, 13, 21].map((n) => ({ n, row: Math.floor(n / 10), version: n % 10 }));
  for (const [received, expected] of [
    ["11 12 13 21", undefined],
    ["11 21 12 13", undefined],
    ["11 gap 21 13", undefined],
    ["11 gap", undefined],
    ["11 13 21", "got change 3 of row 1 after change 1"],
    ["gap 11 13 21", "got change 3 of row 1 after change 1"],
    ["11 13 gap 21", "got change 3 of row 1 after change 1"],
    ["gap 12 11 13", "got change 1 of row 1 after change 2"],
    ["11 11 12 13 21", "got change 1 of row 1 after change 1"],
    ["11 gap 11", "got change 1 of row 1 after change 1"],
    ["11 12 13", "lacks change 1 of row 2"],
    ["gap 11 12 21", "lacks change 3 of row 1"],
    ["gap 14", "got transaction 14, which was not committed"],
  ]) {
    const events = received.split(" ").map((event) => Number(event) || event);
    assert.equal(faultsOf(events, changes)[0], expected, received);
  }
});
