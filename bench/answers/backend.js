// Streams each job's answers with wingbeat/backend. The arguments are the server's URL and its API key.

import { setTimeout as pause } from "node:timers/promises";

import { Api } from "../../js/backend-node.js";
import { model, nowMs, serveJobs } from "./model.js";

const PROBE_MS = 50;

const [url = "", key = ""] = process.argv.slice(2);
const api = new Api(url, key);

/** @param {import("./model.js").Job} job @param {string} topic @param {number} index */
async function answer(job, topic, index) {
  await pause((job.rampMs * index) / job.topics.length);
  await api.stream(await api.beginAnswer(topic), () => model(job), { onEnd() {} });
}

/** Stamps each broadcast with the time at which it was due. @param {string} topic @param {() => boolean} isOver */
async function probe(topic, isOver) {
  while (!isOver()) {
    const dueAt = nowMs() + PROBE_MS;
    await pause(PROBE_MS);
    await api.broadcast(topic, "probe", { dueAt });
  }
}

await serveJobs(async (job) => {
  let isOver = false;
  const probing = job.probeTopic && probe(job.probeTopic, () => isOver);
  await Promise.all(job.topics.map((topic, index) => answer(job, topic, index)));
  isOver = true;
  await probing;
});
