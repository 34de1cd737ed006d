// Compares the browser client's CPU time per received message with that of npm `phoenix` and `centrifuge`, and then
// times the React hooks with `hooks.js`.
//
// Each library has its own process, so it pays for its own garbage. The libraries take short turns, and a ratio is the
// median over the rounds, so a change in the machine's speed affects all of them alike.

import { fork } from "node:child_process";
import { once } from "node:events";

import { LIBRARIES } from "./libraries.js";
import { median } from "./median.js";

const TOPIC_COUNTS = [1, 100, 1000];
const WARM_UP_MS = 300;
const TURN_MS = 40;
const ROUNDS = 21;

/** Starts a library's process, and warms it up. @param {string} name @param {number} topicCount */
async function start(name, topicCount) {
  const child = fork(new URL("client.js", import.meta.url), [name, String(topicCount)]);
  child.on("exit", (status) => {
    if (status) throw new Error(`expected times from ${name}, but its process has ended with ${status}`);
  });
  const measure = async (/** @type {number} */ milliseconds) => {
    child.send(milliseconds);
    return Number((await once(child, "message"))[0]);
  };
  await once(child, "message");
  await measure(WARM_UP_MS);
  return { child, measure, times: /** @type {number[]} */ ([]) };
}

const names = Object.keys(LIBRARIES);
console.log(`| topics | ${names.join(" | ")} | ratio to the better one |\n|--:|--:|--:|--:|--:|`);
for (const topicCount of TOPIC_COUNTS) {
  const clients = [];
  for (const name of names) clients.push(await start(name, topicCount));
  for (let round = 0; round < ROUNDS; round++) {
    for (const { measure, times } of round % 2 === 0 ? clients : [...clients].reverse()) times.push(await measure(TURN_MS));
  }
  for (const { child } of clients) child.disconnect();

  const [ours = [], ...others] = clients.map(({ times }) => times);
  const [best = []] = [...others].sort((a, b) => median(a) - median(b));
  const ratio = median(ours.map((time, round) => time / Number(best[round])));
  const cells = [ours, ...others].map((times) => `${median(times).toFixed(2)} µs`);
  console.log(`| ${topicCount} | ${cells.join(" | ")} | ${ratio.toFixed(2)}${ratio > 1 ? " missed" : ""} |`);
  if (ratio > 1) process.exitCode = 1;
}

console.log();
await import("./hooks.js");
