// Measures the memory of a new node and its time until ready, with a full history of 64 MiB and with one of 640 MiB.
// An argument replaces the 64.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { setTimeout as pause } from "node:timers/promises";

import { api, inFlight, launch, notes, serve, sign } from "../../conformance/standalone/server.js";
import { User } from "../../conformance/standalone/user.js";
import { median, report, withBroker } from "./brokers.mjs";

const MEBIBYTES = Number(process.argv[2] ?? 64);
const ROUNDS = 3;
const BATCH = 100;
const NOTES_PER_USER = 10;

/** This many notes nearly fill one MiB of a history. */
const NOTES_PER_MEBIBYTE = 3_000;

/** @param {import("./brokers.mjs").Name} name @param {number} mebibytes */
function measure(name, mebibytes) {
  return withBroker(name, async (t, url) => {
    const flags = `--allow inbox:{sub} --history inbox:*=100/1h/${mebibytes}MiB --${name} ${url}`;
    const writer = await serve(t, flags, { WINGBEAT_API_RATE: "off" });
    const count = mebibytes * NOTES_PER_MEBIBYTE;
    await inFlight(8, count / BATCH, (call) => api(writer, "batch", notes(call * BATCH, BATCH, count / NOTES_PER_USER)));
    await writer.stop("SIGTERM");
    const times = [];
    const peaks = [];
    while (times.length < ROUNDS) {
      const since = performance.now();
      const node = await launch(t, flags).untilListening();
      while (!(await fetch(`${node.url}/ready`)).ok) await pause(10);
      times.push((performance.now() - since) / 1_000);
      peaks.push(Number(/VmHWM:\s*(\d+)/.exec(await readFile(`/proc/${node.child.pid}/status`, "utf8"))?.[1]) / 1_024);
      const user = await User.connect(node, sign({ sub: "0" }));
      await user.join("inbox:0", { phx_history: { last: NOTES_PER_USER } });
      assert.equal((await user.first("inbox:0", "phx_history")).missed, NOTES_PER_USER, "the node has the oldest note");
      await node.stop();
    }
    return { seconds: median(times), memory: median(peaks) };
  });
}

const columns = ["peak MiB", "tenfold", "ratio", "seconds until ready", "tenfold", "ratio"];
await report("memory and time grow no more than tenfold", columns, async (name) => {
  const small = await measure(name, MEBIBYTES);
  const large = await measure(name, 10 * MEBIBYTES);
  const memory = large.memory / small.memory;
  const time = large.seconds / small.seconds;
  return { figures: [small.memory, large.memory, memory, small.seconds, large.seconds, time], isMet: memory <= 10 && time <= 10 };
});
