import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { refusalKind } from "../wingbeat/token/refusal.js";

test("a refusal has its kind from its fields", () => {
  const cases = JSON.parse(readFileSync(new URL("refusal_kinds.json", import.meta.url), "utf8"));
  for (const [kind, response] of cases) assert.equal(refusalKind(response), kind, JSON.stringify(response));
});
