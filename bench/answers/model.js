// A scripted model, and the loop that both backends in Node.js share. `backend.py` has the same in Python.

import { createInterface } from "node:readline";

/**
 * The answers that a backend streams in one measurement.
 * @typedef {object} Job
 * @property {string[]} topics one for each answer
 * @property {number} rampMs the answers start evenly over this time
 * @property {number} thinkMs the pause between the SDK's first event and the first word
 * @property {number} words in each answer
 * @property {number} gapMs between two words
 * @property {number} [imageBytes] the size of an image that comes with each word
 * @property {string} [probeTopic] gets an ordinary broadcast every 50 ms
 * @property {"async" | "blocking"} [respond] uses `respond`; only Python has a blocking kind
 */

/** All processes of a machine share this clock. */
export const nowMs = () => Number(process.hrtime.bigint()) / 1e6;

/** An event as the AI SDK streams it. The time takes the place of the word. */
const word = () => `data: {"type":"text-delta","id":"0123456789abcdef","delta":"${Math.round(nowMs() * 100)}"}\n\n`;

/** One timer paces all answers, so that the model adds little to the CPU time of the library that is measured. */
const TICK_MS = 10;

/** @type {(() => void)[][]} the functions to call at each of the next ticks */
const schedule = [];
setInterval(() => {
  for (const call of schedule.shift() ?? []) call();
}, TICK_MS).unref();

/** @param {number} delayMs @param {() => void} call */
function later(delayMs, call) {
  const ticks = Math.ceil(delayMs / TICK_MS);
  while (schedule.length < ticks) schedule.push([]);
  schedule[ticks - 1]?.push(call);
}

/** @param {Job} job @returns {ReadableStream<string>} */
export function model({ thinkMs, words, gapMs, imageBytes }) {
  const image = imageBytes ? `data: ${"x".repeat(imageBytes)}\n\n` : "";
  return new ReadableStream({
    start(controller) {
      controller.enqueue('data: {"type":"start"}\n\n');
      let left = words;
      function write() {
        controller.enqueue(image + word());
        left -= 1;
        if (left > 0) later(gapMs, write);
        else controller.close();
      }
      setTimeout(() => {
        controller.enqueue('data: {"type":"text-start"}\n\n');
        write();
      }, thinkMs);
    },
  });
}

/**
 * Runs each job from the standard input, and prints its CPU time, with the delays that `respond` has added.
 * @param {(job: Job, respondDelays: number[]) => Promise<unknown>} run
 */
export async function serveJobs(run) {
  for await (const line of createInterface({ input: process.stdin })) {
    const before = process.cpuUsage();
    /** @type {number[]} */
    const respondDelays = [];
    await run(JSON.parse(line), respondDelays);
    const { user, system } = process.cpuUsage(before);
    console.log(JSON.stringify({ cpuMs: (user + system) / 1000, respondDelays }));
  }
}
