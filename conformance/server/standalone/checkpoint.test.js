// Tests the checkpoint with which a server without a broker passes its histories to the next one.

import assert from "node:assert/strict";
import { existsSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { stateFolder } from "../../kit/program.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, call, notes, now, serve, sign } from "./server.js";
import { User } from "./user.js";

/** @typedef {import("node:test").TestContext} TestContext */
/** @typedef {Awaited<ReturnType<typeof serve>>} Server */

const pathOf = (/** @type {TestContext} */ t) => join(stateFolder(t), "state.db");

/** @param {TestContext} t */
const start = (t, histories = "--history inbox:*") => serve(t, `--allow * --state ${pathOf(t)} ${histories}`);

/** Stops `server` gracefully, and starts the next. @param {TestContext} t @param {Server} server @param {string} [histories] */
async function restart(t, server, histories) {
  assert.equal(await server.stop("SIGTERM"), 0);
  return start(t, histories);
}

/** @param {Server} server @param {number} n */
const send = (server, n, topic = "inbox:0") => api(server, "broadcast", { topic, event: "note", payload: { n } });

/** Joins with this request for history. Returns the answer's position, and its state followed by the missed notes. @param {Server} server */
async function visit(server, request = {}, topic = "inbox:0") {
  const user = await User.connect(server, sign({ sub: 7 }));
  await user.join(topic, { phx_history: request });
  const { state, at, missed } = await user.first(topic, "phx_history");
  await eventually("the missed notes have come", () => user.all(topic, "note").length >= missed);
  user.socket.close();
  return { at, seen: [state, ...user.all(topic, "note").map(({ n }) => n)] };
}

/** What a client gets that returns with the position of `earlier`. @param {Server} server @param {{ at: string }} earlier */
const catchUp = async (server, { at }, topic = "inbox:0") => (await visit(server, { at, last: 9 }, topic)).seen;

describe("the checkpoint in the state file", { concurrency: 2 }, () => {
  test("positions last through several restarts, and the file has payloads only in between", limit, async (t) => {
    let server = await start(t);
    const page = await visit(server);
    await send(server, 1);
    assert.ok(!existsSync(stateFolder(t)), "a running server must write nothing");
    await server.stop("SIGTERM");
    assert.ok(readFileSync(pathOf(t)).includes('{"n":1}'));
    server = await start(t);
    assert.ok(!readFileSync(pathOf(t)).includes('{"n":1}'));
    await send(server, 2);
    server = await restart(t, await restart(t, server));
    assert.deepEqual(await catchUp(server, page), ["recovered", 1, 2]);
  });

  test("a call that is retried after the restart arrives once", limit, async (t) => {
    const key = { "idempotency-key": "k" };
    let server = await start(t);
    await api(server, "batch", notes(1, 2, 1), key);
    server = await restart(t, await restart(t, server));
    await api(server, "batch", notes(1, 2, 1), key);
    assert.equal((await call(server, "batch", notes(3, 2, 1), key)).status, 422);
    assert.deepEqual((await visit(server, { last: 9 })).seen, ["new", 1, 2]);
  });

  test("an answer keeps its state and all its pieces", limit, async (t) => {
    const ids = { answer: "1".padStart(20, "0"), attempt: "2".padStart(20, "0") };
    const pieces = Array.from({ length: 150 }, (_, n) => ({ ...ids, n, text: "a", end: n === 149 ? "ok" : undefined }));
    let server = await start(t);
    await api(server, "batch", { messages: pieces.map((payload) => ({ topic: "inbox:0", event: "piece", payload })) });
    server = await restart(t, server);
    assert.deepEqual((await api(server, "answers", { topics: ["inbox:0"] })).answers, [{ ...ids, end: "ok", reason: null }]);
    const user = await User.connect(server, sign({ sub: 7 }));
    await user.join("inbox:0", { phx_history: { last: 1_000 } });
    await user.first("inbox:0", "piece", ({ end }) => end);
    assert.equal(user.all("inbox:0", "piece").length, pieces.length);
  });

  test("an event stream continues from its last id", limit, async (t) => {
    /** Reads a stream up to the end of the event that has `word`. @param {Server} server @param {string} word */
    const readUntil = async (server, word, headers = {}) => {
      const response = await fetch(`${server.url}/socket/sse?topic=inbox:0&token=${sign({ sub: 7 })}`, { headers });
      let text = "";
      for await (const chunk of response.body?.pipeThrough(new TextDecoderStream()) ?? []) {
        text += chunk;
        if (text.includes(word) && text.endsWith("\n\n")) break;
      }
      return text;
    };
    const server = await start(t);
    const id = /^id: (.*)/m.exec(await readUntil(server, "phx_history"))?.[1];
    await send(server, 1);
    assert.match(await readUntil(await restart(t, server), '{"n":1}', { "last-event-id": id }), /recovered/);
  });

  test("a second signal ends the drain, but the server still saves", limit, async (t) => {
    const server = await start(t);
    const page = await visit(server);
    await send(server, 1);
    // This client never answers the Close, so the drain waits for it.
    (await User.connect(server, sign({ sub: 8 }))).socket.pause();
    server.child.kill("SIGTERM");
    await server.untilPrints(/shutting down/);
    await server.stop("SIGTERM");
    assert.deepEqual(await catchUp(await start(t), page), ["recovered", 1]);
  });

  test("the server waits for a busy file after a silent client has used up the drain", limit, async (t) => {
    const server = await restart(t, await start(t));
    const page = await visit(server);
    await send(server, 1);
    (await User.connect(server, sign({ sub: 8 }))).socket.pause();
    using backup = new DatabaseSync(pathOf(t), { timeout: 5_000 });
    backup.exec("BEGIN; SELECT * FROM sqlite_schema");
    const stopped = server.stop("SIGTERM");
    await sleep(5_500);
    backup.exec("COMMIT");
    assert.equal(await stopped, 0);
    assert.deepEqual(await catchUp(await start(t), page), ["recovered", 1]);
  });

  test("a server that cannot listen leaves the checkpoint for the next one", limit, async (t) => {
    const server = await start(t);
    const page = await visit(server);
    await send(server, 1);
    await server.stop("SIGTERM");
    const other = await serve(t, "--allow * --state off");
    for (const listener of [`--api-listen ${new URL(other.url).host}`, `--unix ${stateFolder(t)}/none/http.sock`]) {
      await assert.rejects(start(t, `--history inbox:* ${listener}`), /cannot listen/);
    }
    assert.deepEqual(await catchUp(await start(t), page), ["recovered", 1]);
  });

  test("messages keep aging while no server runs", limit, async (t) => {
    const histories = "--history inbox:*=100/2s";
    const server = await start(t, histories);
    const page = await visit(server);
    await send(server, 1);
    await server.stop("SIGTERM");
    await sleep(2_000);
    assert.deepEqual(await catchUp(await start(t, histories), page), ["gap"]);
  });

  test("after a crash all positions get a gap, and a backup never validates those of the crashed server", limit, async (t) => {
    const first = await start(t);
    const early = await visit(first);
    await first.stop("SIGTERM");
    const backup = readFileSync(pathOf(t));
    const second = await start(t);
    await send(second, 1);
    const late = await visit(second);
    await second.stop("SIGKILL");

    const third = await start(t);
    for (const page of [early, late]) assert.deepEqual(await catchUp(third, page), ["gap"]);
    await third.stop("SIGTERM");
    writeFileSync(pathOf(t), backup);
    const restored = await start(t);
    for (const n of [2, 3]) await send(restored, n);
    assert.deepEqual(await catchUp(restored, early), ["recovered", 2, 3]);
    assert.deepEqual(await catchUp(restored, late), ["gap", 2, 3]);
  });

  /** The rules of each server in turn, and what a page of the first gets from the last. @type {[string[], unknown[]][]} */
  const CHANGES = [
    [["inbox:*", "inbox:*=2/5m"], ["gap", 2, 3]],
    [["inbox:*", "other:* inbox:0 inbox:*"], ["recovered", 1, 2, 3]],
    [["inbox:0 inbox:*", "inbox:*"], ["recovered", 1, 2, 3]],
    [["inbox:*", "*"], ["gap", 1, 2, 3]],
    [["inbox:*", "inbox:1", "inbox:*"], ["gap"]],
    [["inbox:*", "", "inbox:*"], ["gap"]],
  ];
  for (const [rules, expected] of CHANGES) {
    test(`the current rules apply: ${JSON.stringify(rules)}`, limit, async (t) => {
      const [first, ...later] = rules.map((patterns) => patterns.replace(/\S+/g, "--history $&"));
      let server = await start(t, first);
      const page = await visit(server);
      for (const n of [1, 2, 3]) await send(server, n);
      for (const histories of later) server = await restart(t, server, histories);
      assert.deepEqual(await catchUp(server, page), expected);
    });
  }

  test("of two servers on one file, only the last one saves", limit, async (t) => {
    const [old, next] = await Promise.all([start(t), start(t)]);
    const pages = await Promise.all([visit(old), visit(next)]);
    await send(old, 1);
    await send(next, 2);
    await old.stop("SIGTERM");
    await old.untilPrints(/saving no checkpoint, because another server uses the state file/);
    const third = await restart(t, next);
    assert.deepEqual(await catchUp(third, pages[0]), ["gap", 2]);
    assert.deepEqual(await catchUp(third, pages[1]), ["recovered", 2]);
  });

  for (const signal of /** @type {const} */ (["SIGTERM", "SIGKILL"])) {
    test(`a checkpoint that cannot be deleted is not loaded, not even after ${signal}`, limit, async (t) => {
      const first = await start(t);
      const page = await visit(first);
      await first.stop("SIGTERM");
      // SQLite does not follow this link, so it cannot begin a write.
      rmSync(`${pathOf(t)}-journal`);
      symlinkSync("nowhere", `${pathOf(t)}-journal`);
      const second = await start(t);
      assert.deepEqual(await catchUp(second, page), ["gap"]);
      await send(second, 1);
      assert.equal(await second.stop(signal), signal === "SIGTERM" ? 0 : null);
      rmSync(`${pathOf(t)}-journal`);
      assert.deepEqual(await catchUp(await start(t), page), ["gap"]);
    });
  }

  /** @type {Record<string, (bytes: Buffer, at: number) => unknown>} */
  const DAMAGE = {
    "a changed payload": (bytes, at) => bytes.write("y", at),
    "a lost page": (bytes, at) => bytes.fill(0, at & -4_096, (at & -4_096) + 4_096),
  };
  for (const [name, damage] of Object.entries(DAMAGE)) {
    test(`${name} costs only the histories, and only once`, limit, async (t) => {
      let server = await start(t);
      const page = await visit(server);
      await api(server, "revoke", { id: 8 });
      await api(server, "batch", notes(1, 50, 1, 2_000));
      await server.stop("SIGTERM");
      const bytes = readFileSync(pathOf(t));
      damage(bytes, bytes.indexOf("xxxx", bytes.length - 50_000));
      writeFileSync(pathOf(t), bytes);

      server = await start(t);
      assert.deepEqual(await catchUp(server, page), ["gap"]);
      await assert.rejects(User.connect(server, sign({ sub: 8, iat: now() - 600 })), /403/);
      await eventually("the checkpoint is deleted", () => statSync(pathOf(t)).size < 100_000);
      const later = await visit(server);
      await send(server, 1);
      assert.deepEqual(await catchUp(await restart(t, server), later), ["recovered", 1]);
    });
  }
});
