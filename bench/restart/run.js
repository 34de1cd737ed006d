// Measures what the state file costs: the stop and the start with a full history, and the bytes written for each visit.
// Usage: WINGBEAT_BINARY=target/release/wingbeat node bench/restart/run.js

import assert from "node:assert/strict";
import { readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { stateFolder } from "../../conformance/kit/program.js";
import { api, launch, notes, serve, sign, startBackend } from "../../conformance/server/standalone/server.js";
import { User } from "../../conformance/server/standalone/user.js";

const NO_LIMITS = { WINGBEAT_RATE_LIMITS: "off" };
const HISTORY_BYTES = 64 << 20;
const VISITS = 30;

/** The size of a payload, and the number of topics. */
const SHAPES = [
  { bytes: 40, topics: 1_000_000 },
  { bytes: 200, topics: 5_000 },
  { bytes: 10_000, topics: 100 },
];

/** Returns how many milliseconds `action` takes. @param {() => Promise<unknown>} action */
async function time(action) {
  const start = performance.now();
  await action();
  return Math.round(performance.now() - start);
}

for (const { bytes, topics } of SHAPES) {
  for (const hasFile of [false, true]) {
    test(`a full history with payloads of ${bytes} bytes, ${hasFile ? "with" : "without"} a state file`, async (t) => {
      const path = join(stateFolder(t), "state.db");
      const flags = `--allow inbox:* --history inbox:*=1000000/1h/64MiB --state ${hasFile ? path : "off"}`;
      const old = await serve(t, flags, NO_LIMITS);
      const batch = Math.min(1_000, Math.floor(500_000 / bytes));
      // A history needs more than 80 bytes for a message, in addition to its payload.
      for (let sent = 0; sent * (bytes + 80) < HISTORY_BYTES; sent += batch) await api(old, "batch", notes(sent, batch, topics, bytes));
      await old.untilPrints(/a history is full/);

      const stopMs = await time(() => old.stop("SIGTERM"));
      const fileBytes = hasFile ? statSync(path).size : 0;
      const next = launch(t, flags);
      const startMs = await time(() => next.untilListening());
      if (hasFile) await next.untilPrints(/loaded the checkpoint/);
      t.diagnostic(`stop ${stopMs} ms, start ${startMs} ms, file ${fileBytes} bytes`);
    });
  }
}

test("one visit a second, with a webhook", { skip: process.platform !== "linux" }, async (t) => {
  const backend = await startBackend(t);
  const server = await serve(t, `--allow inbox:* --offline-after 1s --state ${stateFolder(t)}/state.db`, backend.variables);
  const written = () => Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${server.child.pid}/io`, "utf8"))?.[1]);
  // The first write creates the file.
  await api(server, "revoke", { id: "nobody" });
  const before = written();
  for (let sub = 0; sub < VISITS; sub++) {
    const user = await User.connect(server, sign({ sub }));
    await sleep(500);
    user.socket.close();
    await sleep(500);
  }
  const perVisit = Math.round((written() - before) / VISITS);
  assert.ok(perVisit > 0, "expected a disk; set TMPDIR to a folder that is not in memory");
  t.diagnostic(`${perVisit} bytes for each visit, ${((perVisit * 86_400) / 1e9).toFixed(1)} GB a day`);
});
