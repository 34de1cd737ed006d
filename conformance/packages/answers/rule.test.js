// Pages derive the same state from a topic's pieces as the server and the fakes do.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { beforeEach, test } from "node:test";

import { watchAnswers } from "../../../js/stream.js";
import { broadcast, pass, quietSocket, replay, resetClock, TOPIC } from "../../../js/tests/fake_answers.js";

const TABLE = JSON.parse(readFileSync(new URL("../sdk/answer-states.json", import.meta.url), "utf8"));

beforeEach(resetClock);

/** Returns the state that a page has after these steps. */
async function stateAfter(steps) {
  const socket = quietSocket();
  let state;
  const watch = () => watchAnswers(socket, TOPIC, (reported) => (state = reported));
  watch();
  await replay("new");
  for (const step of steps) await (step?.wait_seconds ? pass(1000 * step.wait_seconds) : broadcast(step));
  // Only a new watcher reports a Stop while its worker is still writing.
  if (steps.some((step) => step?.end === "stopped")) watch();
  await pass(0);
  return state;
}

for (const { name, steps, state } of TABLE.cases) {
  test(name, async () => assert.deepEqual(await stateAfter(steps), state));
}

test("only payloads with the exact shape of a piece count", async () => {
  for (const piece of TABLE.pieces) assert.notEqual(await stateAfter([piece]), null, JSON.stringify(piece));
  for (const other of [...TABLE.not_pieces, [], "text", 7, null]) {
    assert.equal(await stateAfter([other]), null, JSON.stringify(other));
  }
});
