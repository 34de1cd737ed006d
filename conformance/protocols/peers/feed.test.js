// Runs the guide's reader of a feed, unchanged, against `ws` and Python's `websockets` behind a faulty proxy, with tokens
// that expire. FEED_SECONDS says how long the faults last.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Program, variable } from "../../kit/program.js";
import { FAULTS, startProxy } from "./feed-faults.js";

const SECONDS = Number(process.env.FEED_SECONDS ?? 10);
const READERS = 100;
/** Longer than a connection must last for the delays to start again. */
const TOKEN_MS = 6000;
/** A reader needs 300 s to notice a stalled connection. Its memory needs a few connections to reach its level. */
const IS_LONG = SECONDS >= 120;
/** How much the memory may grow after the first quarter. In ten minutes, this is about 100 bytes per connection. */
const MAX_GROWTH_KIB = 256;
const SERVERS = { ws: [process.execPath, "feed-server.js"], websockets: [".venv/bin/python", "feed_server.py"] };
/** What readers must have reported. */
const REASONS = [/answered 401/, /answered 404/, /answered 503/, /the login answered 500/, /before it answered/];
REASONS.push(/handshake took longer/, /closed with 4001/, /without a Close/, /connection reset/);

/** Starts a program that stops when the test ends, and passes its lines to `onLine`. */
const start = (t, command, onLine, onErrorLine) =>
  new Program(command, { t, isQuiet: true }).on("stdout", onLine).on("stderr", onErrorLine).child;

/** Gives out tokens. While the `run` is faulty, some requests fail and some tokens have expired. */
async function startLogin(t, run) {
  let count = 0;
  const login = createServer((_, response) => {
    count += 1;
    if (run.isFaulty && count % 11 === 0) return response.writeHead(500).end();
    // Tokens after the faults outlast the test, so that all readers are connected at the same time.
    const lifetime = run.isFaulty ? (count % 13 === 0 ? -1 : TOKEN_MS) : 3_600_000;
    if (!run.isFaulty) run.lasting.add(count);
    response.end(`${count}-${Date.now() + lifetime}`);
  });
  t.after(() => login.close());
  await once(login.listen(0, "127.0.0.1"), "listening");
  return login.address().port;
}

/** Starts a server, and returns its port. Each token serves one attempt, so it identifies the connection. */
function startServer(t, command, run) {
  return new Promise((resolve, reject) => {
    const onLine = (line) => {
      const [event, value] = line.split(" ");
      if (event === "listening") resolve(Number(value));
      else run[event].push(value);
      run.check();
    };
    start(t, command, onLine, console.error).on("exit", reject);
  });
}

/** The memory of a process without the pages of its program, in KiB. */
const memoryOf = ({ pid }) => Number(/RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))[1]);

async function readFeed(t, command) {
  const run = { isFaulty: true, lasting: new Set(), accepted: [], subscribed: [], check() {} };
  const [next, settled, reasons, disorder] = [new Map(), new Set(), new Map(), []];
  const faults = FAULTS.filter((fault) => IS_LONG || fault !== "stall");
  let attempts = 0;
  const nextFault = () => (run.isFaulty ? faults[attempts++ % faults.length] : "none");
  const proxy = await startProxy(t, await startServer(t, command, run), nextFault);
  const onMessage = (line) => {
    const [, token, number] = /^Text\("(\S+) (\d+)"\)$/.exec(line);
    if (Number(number) !== (next.get(token) ?? 0)) disorder.push(line);
    next.set(token, Number(number) + 1);
    if (run.lasting.has(Number.parseInt(token, 10))) settled.add(token);
    run.check();
  };
  const onReason = (reason) => reasons.set(reason, (reasons.get(reason) ?? 0) + 1);
  const urls = [`ws://127.0.0.1:${proxy}/feed`, `http://127.0.0.1:${await startLogin(t, run)}`];
  const reader = start(t, [variable("WINGBEAT_FEED_READER"), ...urls, READERS], onMessage, onReason);

  const memory = [];
  for (let quarter = 0; quarter < 4; quarter++) {
    await sleep(SECONDS * 250);
    memory.push(memoryOf(reader));
  }
  run.isFaulty = false;
  await new Promise((resolve) => {
    run.check = () => {
      if (settled.size === READERS && [...settled].every((token) => run.subscribed.includes(token))) resolve();
    };
  });

  const messages = [...next.values()].reduce((sum, count) => sum + count);
  t.diagnostic(`${run.accepted.length} connections, ${messages} messages, memory in KiB: ${memory.join(", ")}`);
  for (const [reason, count] of reasons) t.diagnostic(`${count} times: ${reason}`);
  assert.deepEqual(run.subscribed.toSorted(), run.accepted.toSorted(), "each connection is subscribed once");
  assert.deepEqual([...next.keys()].sort(), run.accepted.toSorted(), "each connection is read");
  assert.deepEqual(disorder, [], "the messages of a connection have no hole");
  for (const reason of IS_LONG ? [...REASONS, /did not answer a Ping/] : REASONS) {
    assert.match([...reasons.keys()].join("\n"), reason);
  }
  if (IS_LONG) assert.ok(memory[3] - memory[0] <= MAX_GROWTH_KIB, `the memory grows: ${memory}`);
}

test("the reader is the one of the guide, which has 15 lines", () => {
  const [, example] = /```rust,no_run\n(.*?)```/s.exec(readFileSync("../../../docs/guide/clients.md", "utf8"));
  const lines = example.split("\n").filter((line) => line && !line.startsWith("use my_app::"));
  assert.ok(lines.length <= 15, `${lines.length} lines`);
  const reader = lines.filter((line) => !line.startsWith("use ")).join("\n");
  assert.ok(readFileSync("../../src/bin/feed-reader.rs", "utf8").includes(reader));
});

describe("a reader misses no connection", { concurrency: true }, () => {
  for (const [name, command] of Object.entries(SERVERS)) {
    test(name, { timeout: (SECONDS + (IS_LONG ? 420 : 120)) * 1000 }, (t) => readFeed(t, command));
  }
});
