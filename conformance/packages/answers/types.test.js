// The type checks of examples/ai-chat, which need the example's own packages.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";

import { buildExample, EXAMPLE, PYTHON } from "./example.js";

test("the example's TypeScript and Python pass their type checks", () => {
  buildExample();
  const mypy = join(EXAMPLE, "../../conformance/packages/sdk/.venv/bin/mypy");
  for (const [program, ...args] of [
    ["npm", "run", "check"],
    [mypy, "--strict", "--python-executable", PYTHON, "backend", "run.py"],
  ]) {
    const { status, stdout, stderr, error } = spawnSync(program, args, { cwd: EXAMPLE, encoding: "utf8" });
    assert.equal(status, 0, error ?? stdout + stderr);
  }
});
