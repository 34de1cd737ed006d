// Tests that a program ends with its test.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Program } from "./program.js";
import { limit, PATIENCE } from "./wait.js";

for (const [behavior, listener, ending] of [
  ["exits", "() => process.exit(3)", [3, null]],
  ["ignores it", '() => console.log("ignored")', [null, "SIGKILL"]],
]) {
  test(`a program gets its stop signal, and ends with its test if it ${behavior}`, limit, async (t) => {
    const script = `process.on("SIGTERM", ${listener}); process.stdin.resume(); console.log("ready");`;
    t.mock.timers.enable({ apis: ["setTimeout"] });
    let program;
    await t.test("the test that starts it", async (inner) => {
      program = new Program([process.execPath, "--eval", script], { t: inner, stopSignal: "SIGTERM" });
      program.on("stdout", (line) => line === "ignored" && t.mock.timers.tick(PATIENCE));
      await program.untilPrints(/^ready/);
    });
    assert.deepEqual(await program.exited, ending);
  });
}
