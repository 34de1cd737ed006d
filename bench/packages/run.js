// Compares the CPU time of each call of the backend packages with that of similar libraries.
//
// Each library has its own process, so it pays for its own garbage and threads. The libraries take short turns, and a
// ratio is the median over the rounds, so a change in the machine's speed affects all of them alike.

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";

import { ROWS } from "./rows.js";
import { startServer } from "./server.js";

/** @typedef {import("./rows.js").Row} Row */
/**
 * One line of a library's input. It replies with the microseconds of CPU time per call, or `null` if it lacks the call.
 * Python ignores `minCalls`, because it needs no long warm-up.
 * @typedef {{ call: string, args: unknown[], concurrency: number, milliseconds: number, minCalls: number }} Turn
 */

const USAGE = "usage: cargo xtask bench packages [--package Node.js|Api|AsyncApi] [--call TEXT] [--rounds N]";

const TURN_MS = 100;

const WARM_UP_MS = 200;

/** V8 is still compiling after 15,000 requests, so a row with a bound warms up with this many calls. */
const WARM_UP_CALLS = 20_000;

/** The libraries also take turns while they warm up, because V8 discards optimized code in a process that is idle for seconds. */
const WARM_UP_TURNS = 10;

/** Fewer batches suffice, because each has many messages. */
const WARM_UP_BATCHES = 3000;

/** @param {string} path */
const beside = (path) => fileURLToPath(new URL(path, import.meta.url));

const NODE = [process.execPath, beside("javascript.js")];
const PYTHON = [beside(".venv/bin/python"), "-B", beside("python.py")];

const PACKAGES = [
  { name: "Node.js", command: NODE, peers: ["pusher", "node:http", "fast-jwt"] },
  { name: "Api", command: PYTHON, peers: ["pusher", "cent"] },
  { name: "AsyncApi", command: PYTHON, peers: ["cent.AsyncClient"] },
];

/** The process that makes the calls of one library. */
class Library {
  #child;
  #replies;

  /** @param {string} name @param {string[]} command @param {string} url */
  constructor(name, [program = "", ...args], url) {
    this.name = name;
    // The variables of this process could name a proxy.
    this.#child = spawn(program, [...args, name, url], { env: {}, stdio: ["pipe", "pipe", "inherit"] });
    this.#replies = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]();
  }

  /** @param {Row} row @param {number} milliseconds @returns {Promise<number | null>} */
  async measure({ name, call, args, concurrency = 1 }, milliseconds, minCalls = 1) {
    this.#child.stdin.write(`${JSON.stringify({ call, args, concurrency, milliseconds, minCalls })}\n`);
    const reply = await this.#replies.next();
    if (reply.done) throw new Error(`expected the time of "${name}" from ${this.name}, but its process has ended`);
    return JSON.parse(reply.value);
  }

  stop() {
    this.#child.kill();
  }
}

/** @param {number[]} values */
const median = (values) => [...values].sort((a, b) => a - b)[values.length >> 1] ?? Number.NaN;

/**
 * Returns the time in each round, for each of the libraries that has the call.
 * @param {Library[]} libraries
 * @param {Row} row
 * @param {number} rounds
 */
async function takeTurns(libraries, row, rounds) {
  /** @type {{ library: Library, times: number[] }[]} */
  const results = [];
  for (const library of libraries) {
    if ((await library.measure(row, WARM_UP_MS)) !== null) results.push({ library, times: [] });
  }
  const warmUpCalls = row.call === "batch" ? WARM_UP_BATCHES : WARM_UP_CALLS;
  for (let turn = 0; row.bounds && turn < WARM_UP_TURNS; turn++) {
    for (const { library } of results) await library.measure(row, 0, warmUpCalls / WARM_UP_TURNS);
  }
  for (let round = 0; round < rounds; round++) {
    for (const { library, times } of round % 2 === 0 ? results : [...results].reverse()) {
      times.push(Number(await library.measure(row, TURN_MS)));
    }
  }
  return results.map(({ library, times }) => ({ name: library.name, times }));
}

/** @param {number[]} times */
const microseconds = (times) => `${Number(median(times).toPrecision(3)).toLocaleString("en-US")} µs`;

/** @param {unknown[]} cells */
const printRow = (cells) => console.log(`| ${cells.join(" | ")} |`);

/**
 * Prints the table of one package. Returns whether it kept all bounds.
 * @param {(typeof PACKAGES)[number]} tested
 * @param {{ url: string, rows: Row[], rounds: number }} options
 */
async function compare({ name, command, peers }, { url, rows, rounds }) {
  const libraries = [name, ...peers].map((library) => new Library(library, command, url));
  console.log(`\n${name}\n`);
  printRow(["call", "ours", "other library", "its time", "ratio", "bound"]);
  printRow(["---", "--:", "---", "--:", "--:", "--:"]);
  let keepsBounds = true;
  for (const row of rows) {
    const bound = row.bounds?.[name];
    const [ours, ...others] = await takeTurns(libraries, row, bound ? 3 * rounds : rounds);
    if (ours?.name !== name) continue;
    if (others.length === 0) printRow([row.name, microseconds(ours.times), "", "", "", ""]);
    const fastestFirst = others.sort((a, b) => median(a.times) - median(b.times));
    for (const other of fastestFirst) {
      const ratio = median(ours.times.map((time, round) => time / Number(other.times[round])));
      let verdict = "";
      if (bound !== undefined && other === fastestFirst[0]) {
        if (ratio > bound) keepsBounds = false;
        verdict = `${bound.toFixed(1)}${ratio > bound ? " missed" : ""}`;
      }
      printRow([row.name, microseconds(ours.times), other.name, microseconds(other.times), ratio.toFixed(2), verdict]);
    }
  }
  for (const library of libraries) library.stop();
  return keepsBounds;
}

const { values } = parseArgs({
  options: {
    package: { type: "string" },
    call: { type: "string", default: "" },
    rounds: { type: "string", default: "5" },
  },
});
const packages = PACKAGES.filter(({ name }) => name === (values.package ?? name));
const rows = ROWS.filter(({ name }) => name.includes(values.call));
const rounds = Number(values.rounds);
if (packages.length === 0 || rows.length === 0 || !(rounds >= 1)) {
  console.error(USAGE);
  process.exit(2);
}

const url = await startServer();
for (const tested of packages) {
  if (!(await compare(tested, { url, rows, rounds }))) process.exitCode = 1;
}
