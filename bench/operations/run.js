// Measures the standalone server's CPU time for each operation of `rows.js`, with a small and a large input.
//
// Each cell has its own server. The servers of a row take short turns, and a ratio is the median over the rounds, so a
// change in the machine's speed affects all of them alike.

import { randomUUID } from "node:crypto";
import { join } from "node:path";
import { parseArgs } from "node:util";

import { stateFolder } from "../../conformance/kit/program.js";
import { closeAll, ROWS } from "./rows.js";
import { cpuTimeOnceIdle, startServer } from "./server.js";

/** @typedef {import("./rows.js").Row} Row */

const USAGE = "usage: cargo xtask bench operations [--wingbeat PATH] [--only TEXT] [--rounds N]";

/** @param {number[]} values */
const median = (values) => [...values].sort((a, b) => a - b)[values.length >> 1] ?? Number.NaN;

/** The median of the ratios within each round. @param {number[]} times @param {number[]} others */
const ratio = (times, others) => median(times.map((time, round) => time / Number(others[round]))).toFixed(1);

/** @param {number[]} times */
const microseconds = (times) => Number(median(times).toPrecision(3)).toLocaleString("en-US");

/** Starts a server, and warms it up. @param {Row} row @param {Row["variants"][number]} variant @param {number} size */
async function startCell(row, variant, size) {
  const server = await startServer(variant.hasStateFile ? join(stateFolder(), `${randomUUID()}.db`) : "off");
  const { clients, reset, run } = await row.prepare(server, size, variant);
  /** Returns the microseconds for one operation. */
  const takeTurn = async () => {
    await reset?.();
    const before = await cpuTimeOnceIdle(server);
    const count = await run();
    return ((await cpuTimeOnceIdle(server)) - before) / count;
  };
  const stop = async () => {
    await closeAll(clients);
    await server.stop();
  };
  await takeTurn();
  return { takeTurn, stop, times: /** @type {number[]} */ ([]) };
}

/** Prints a line for each variant. @param {Row} row @param {number} rounds */
async function measure(row, rounds) {
  const lines = [];
  for (const variant of row.variants) {
    lines.push({ variant, small: await startCell(row, variant, row.sizes[0]), large: await startCell(row, variant, row.sizes[1]) });
  }
  const cells = lines.flatMap(({ small, large }) => [small, large]);
  for (let round = 0; round < rounds; round++) {
    for (const { takeTurn, times } of cells.reverse()) times.push(await takeTurn());
  }
  for (const { stop } of cells) await stop();

  const sizes = `${row.sizes.map((size) => size.toLocaleString("en-US")).join(" and ")} ${row.unit}`;
  for (const line of lines) {
    const first = lines[0] ?? line;
    const format = (/** @type {"small" | "large"} */ size) =>
      microseconds(line[size].times) + (line === first ? "" : ` (${ratio(line[size].times, first[size].times)})`);
    const growth = ratio(line.large.times, line.small.times);
    console.log(`| ${row.name} | ${line.variant.name} | ${sizes} | ${format("small")} | ${format("large")} | ${growth} |`);
  }
}

const { values } = parseArgs({ options: { only: { type: "string", default: "" }, rounds: { type: "string", default: "7" } } });
const rows = ROWS.filter(({ name }) => name.includes(values.only));
if (rows.length === 0 || !(Number(values.rounds) >= 1)) throw new Error(USAGE);

console.log("| CPU time in µs (ratio to the first variant) | variant | sizes | small | large | large / small |");
console.log("|---|---|---|--:|--:|--:|");
for (const row of rows) await measure(row, Number(values.rounds));
