// Tests that the state file doesn't wake an idle server, and that a sleeping server still notices what others write.

import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { eventually, limit } from "../../kit/wait.js";
import { api, now, serve, sign, startBackend } from "./server.js";
import { User } from "./user.js";

/** @typedef {import("../../kit/program.js").Program} Server */

/** A state file in a directory that doesn't exist yet. Linux reports all changes in tmpfs. @param {import("node:test").TestContext} t */
function stateFile(t) {
  const folder = mkdtempSync("/dev/shm/wingbeat-");
  process.on("exit", () => rmSync(folder, { recursive: true, force: true }));
  const path = `${folder}/state/state.db`;
  return { path, start: (variables = {}) => serve(t, `--allow team:* --offline-after 1s --state ${path}`, variables) };
}

/** Waits for a second in which the thread of the state file doesn't wake at all. @param {Server} server */
function untilAsleep({ child }) {
  const read = (/** @type {string} */ thread) => readFileSync(`/proc/${child.pid}/task/${thread}/status`, "utf8");
  const findKeeper = () => readdirSync(`/proc/${child.pid}/task`).map(read).find((status) => status.includes("wingbeat-state"));
  const sleeps = () => Number(/State:\sS.*\nvoluntary_ctxt_switches:\s(\d+)/s.exec(findKeeper() ?? "")?.[1]);
  return eventually("the thread of the state file sleeps for a second", async () => {
    const before = sleeps();
    await sleep(1_000);
    return sleeps() === before;
  });
}

/** Checks that `reader` enforces a revocation of `writer`. @param {Server} writer @param {Server} reader @param {number} id */
async function assertShares(writer, reader, id) {
  const user = await User.connect(reader, sign({ sub: id, iat: now() - 600 }));
  await api(writer, "revoke", { id });
  assert.equal(await user.closed, 1001);
}

describe("the state file of an idle server", { concurrency: 3, skip: process.platform !== "linux" }, () => {
  test("wakes it only when another server creates or changes the file", limit, async (t) => {
    const { start } = stateFile(t);
    const [reader, writer] = await Promise.all([start(), start()]);
    for (const id of [1, 2]) {
      await untilAsleep(reader);
      await assertShares(writer, reader, id);
    }
    await Promise.all([reader, writer].map(untilAsleep));
  });

  test("is still read after a backup program has switched it to a write-ahead log", limit, async (t) => {
    const { path, start } = stateFile(t);
    const [reader, writer] = await Promise.all([start(), start()]);
    await assertShares(writer, reader, 1);
    await untilAsleep(reader);
    using backup = new DatabaseSync(path, { timeout: limit.timeout });
    assert.equal(backup.prepare("PRAGMA journal_mode = WAL").get()?.journal_mode, "wal");
    for (const id of [2, 3]) await assertShares(writer, reader, id);
  });

  test("lets it take over the users of a server that has crashed, and sleep again", limit, async (t) => {
    const backend = await startBackend(t);
    const { start } = stateFile(t);
    const [survivor, victim] = await Promise.all([start(backend.variables), start(backend.variables)]);
    await untilAsleep(survivor);
    await User.connect(victim, sign({ sub: 7 }));
    await eventually("the user is reported online", () => backend.events().includes("user.online 7"));
    await untilAsleep(victim);
    await victim.stop("SIGKILL");
    await eventually("the user is reported offline", () => backend.events().includes("user.offline 7"));
    await untilAsleep(survivor);
  });
});
