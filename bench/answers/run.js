// Measures what streaming through Wingbeat adds to a model's answer, in both languages, and checks the bounds.
//
//   WINGBEAT_BINARY=target/release/wingbeat node bench/answers/run.js [word] [respond] [chunk] [cpu] [crowd]

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { fileURLToPath } from "node:url";

import { pathOf } from "../../conformance/kit/installed.js";
import { holdPort } from "../../conformance/kit/port.js";
import { Program, variable } from "../../conformance/kit/program.js";
import { PYTHON } from "../../conformance/packages/sdk/packages.js";
import { fetchAnswers, joinTopics } from "./pages.js";

const KEY = "the-api-key-of-the-benchmark";
const MAX_FIRST_WORD_MS = 10;
const MAX_RESPOND_MS = 2;
const MAX_LARGE_CHUNK_MS = 200;
const MAX_CPU_SHARE = 0.5;
const MAX_BROADCAST_MS = 250;

/** @typedef {Omit<import("./model.js").Job, "topics"> & { answers: number, isOwnWarmUp?: boolean }} Load */
/** @typedef {{ cpuMs: number, delays: number[], probes: number[], respondDelays: number[] }} Result */

/** @param {string} name */
const script = (name) => fileURLToPath(new URL(name, import.meta.url));

const PACKAGES = { "Node.js": [process.execPath, script("backend.js")], Python: [PYTHON, "-B", script("backend.py")] };

/** Lets connections open and the compiler optimize. @type {Load} */
const WARM_UP = { answers: 200, rampMs: 1000, thinkMs: 0, words: 75, gapMs: 20 };

/** Each prints its rows. @type {Record<string, () => Promise<void>>} */
const MEASUREMENTS = {
  async word() {
    const load = { answers: 50, rampMs: 2650, thinkMs: 250, words: 2, gapMs: 20 };
    for (const [name, command] of Object.entries(PACKAGES)) {
      const { delays } = await withWingbeat(command, load, 1);
      report(`first word, median, ${name}`, quantile(delays, 0.5), "ms", MAX_FIRST_WORD_MS);
    }
  },

  async respond() {
    // The answers don't overlap, so each also pays for starting the package's timers and threads.
    const load = { answers: 25, rampMs: 10_000, thinkMs: 50, words: 2, gapMs: 20, isOwnWarmUp: true };
    /** @type {[string, string[], Load["respond"]][]} */
    const kinds = [
      ["Node.js", PACKAGES["Node.js"], "async"],
      ["Python, AsyncApi", PACKAGES.Python, "async"],
      ["Python, Api", PACKAGES.Python, "blocking"],
    ];
    for (const [name, command, respond] of kinds) {
      const { respondDelays } = await withWingbeat(command, { ...load, respond });
      assert.equal(respondDelays.length, load.answers, "a response is missing");
      report(`first word of respond, median, ${name}`, quantile(respondDelays, 0.5), "ms", MAX_RESPOND_MS);
    }
  },

  async chunk() {
    const load = { answers: 9, rampMs: 3600, thinkMs: 150, words: 1, gapMs: 20, imageBytes: 1 << 20 };
    for (const [name, command] of Object.entries(PACKAGES)) {
      const { delays } = await withWingbeat(command, load);
      report(`chunk of 1 MiB, median, ${name}`, quantile(delays, 0.5), "ms", MAX_LARGE_CHUNK_MS);
    }
  },

  async cpu() {
    const load = { answers: 100, rampMs: 1000, thinkMs: 250, words: 1000, gapMs: 20 };
    await compareCpu(load);
    await compareCpu({ ...load, answers: 1000, words: 400 });
    // With 1,000 answers, the model alone would take most of a core in Python.
    reportCost("100 answers, Python", await withWingbeat(PACKAGES.Python, load));
  },

  async crowd() {
    // At this pace, each word follows a pause and is urgent, so the packages have to slow down.
    const load = { answers: 3000, rampMs: 5000, thinkMs: 250, words: 100, gapMs: 110, probeTopic: "probe" };
    for (const [name, command] of Object.entries(PACKAGES)) {
      const { delays, probes } = await withWingbeat(command, load);
      report(`3000 answers, median delay, ${name}`, quantile(delays, 0.5), "ms");
      report(`3000 answers, slowest other broadcast, ${name}`, quantile(probes, 1), "ms", MAX_BROADCAST_MS);
    }
  },
};

/** @param {Load} given */
async function compareCpu(given) {
  // After the short warm-up, V8 is still compiling, which a long-lived process does only once.
  const load = { ...given, isOwnWarmUp: true };
  const theirs = await withResumableStream(load);
  reportCost(`${load.answers} answers, resumable-stream`, theirs);
  const ours = await withWingbeat(PACKAGES["Node.js"], load);
  reportCost(`${load.answers} answers, Node.js`, ours);
  report(`${load.answers} answers, Node.js, share of CPU time`, ours.cpuMs / theirs.cpuMs, "", MAX_CPU_SHARE);
}

/**
 * Streams a load through a new server with default options.
 * @param {string[]} command
 * @param {Load} load
 * @param {number} [wordsPerAnswer] how many of each answer's delays count
 */
async function withWingbeat(command, load, wordsPerAnswer) {
  const flags = ["--listen", "127.0.0.1:0", "--public", "answer:*", "--public", "probe", "--history", "answer:*"];
  const env = { WINGBEAT_API_KEY: KEY, RUST_LOG: "error" };
  const server = await Program.start([variable("WINGBEAT_BINARY"), "serve", ...flags], { env });
  const backend = new Program([...command, server.url, KEY]);
  try {
    return await measure(backend, load, (job) => joinTopics(server.address, job), wordsPerAnswer);
  } finally {
    await Promise.all([backend.stop(), server.stop()]);
  }
}

/** @param {Load} load */
async function withResumableStream(load) {
  const port = await holdPort();
  const redis = new Program([pathOf("redis-server"), "--bind", "127.0.0.1", "--port", `${port}`, "--save", ""]);
  await redis.untilAccepts(port);
  const backend = await Program.start([process.execPath, script("resumable.js"), `redis://127.0.0.1:${port}`]);
  try {
    return await measure(backend, load, async (job) => ({ done: fetchAnswers(backend.url, job), probes: [] }));
  } finally {
    await backend.stop();
    await redis.stop();
  }
}

/**
 * @param {Program} backend
 * @param {Load} load
 * @param {(job: import("./model.js").Job) => Promise<{ done: Promise<number[][]>, probes: number[] }>} openPages
 * @param {number} [wordsPerAnswer]
 * @returns {Promise<Result>}
 */
async function measure(backend, load, openPages, wordsPerAnswer) {
  /** @param {Load} load */
  async function run(load) {
    const job = { ...load, topics: Array.from({ length: load.answers }, () => `answer:${randomUUID()}`) };
    const { done, probes } = await openPages(job);
    backend.child.stdin.write(`${JSON.stringify(job)}\n`);
    const crashed = backend.exited.then(() => assert.fail("the backend has ended"));
    const [[line], answers] = await Promise.race([Promise.all([once(backend, "stdout"), done]), crashed]);
    for (const delays of answers) assert.equal(delays.length, load.words, "a word is missing");
    return { ...JSON.parse(line), delays: answers.flatMap((delays) => delays.slice(0, wordsPerAnswer)), probes };
  }
  await run(load.isOwnWarmUp ? load : WARM_UP);
  return run(load);
}

/** @param {number[]} values @param {number} share */
function quantile(values, share) {
  return Float64Array.from(values).sort()[Math.round(share * (values.length - 1))] ?? Number.NaN;
}

/** @param {string} name @param {Result} result */
function reportCost(name, { cpuMs, delays }) {
  report(`${name}, CPU time`, cpuMs, "ms");
  report(`${name}, median delay`, quantile(delays, 0.5), "ms");
}

/** @param {string} name @param {number} value @param {string} unit @param {number} [bound] */
function report(name, value, unit, bound) {
  const isKept = bound === undefined || value <= bound;
  const verdict = bound === undefined ? "" : `${isKept ? "within" : "EXCEEDS"} ${bound}`;
  console.log(`${name.padEnd(52)} ${value.toFixed(unit ? 1 : 2).padStart(9)} ${unit.padEnd(2)}  ${verdict}`.trimEnd());
  if (!isKept) process.exitCode = 1;
}

const known = Object.keys(MEASUREMENTS);
const names = process.argv.length > 2 ? process.argv.slice(2) : known;
const unknown = names.find((name) => !known.includes(name));
if (unknown) throw new Error(`expected one of ${known.join(", ")}, found ${unknown}`);
for (const name of names) await MEASUREMENTS[name]?.();
process.exit();
