// Streams each job's answers with wingbeat/backend. The arguments are the server's URL and its API key.

import { setTimeout as pause } from "node:timers/promises";

import { Api } from "../../js/backend-node.js";
import { model, nowMs, serveJobs } from "./model.js";

const PROBE_MS = 50;

const [url = "", key = ""] = process.argv.slice(2);
const api = new Api(url, key);

/** @param {import("./model.js").Job} job @param {string} topic */
async function answer(job, topic) {
  await api.stream(await api.beginAnswer(topic), () => model(job), { onEnd() {} });
}

/**
 * Returns the time until the model starts, plus the time that its first word takes to reach the body's reader.
 * @param {import("./model.js").Job} job
 * @param {string} topic
 */
async function respond(job, topic) {
  const calledAt = nowMs();
  let startedAt = Number.NaN;
  function start() {
    startedAt = nowMs();
    return model(job);
  }
  let delay;
  for await (const chunk of api.respond(topic, start, { onEnd() {} })) {
    const stamp = /"delta":"(\d+)"/.exec(Buffer.from(chunk).toString())?.[1];
    if (stamp) delay ??= startedAt - calledAt + nowMs() - Number(stamp) / 100;
  }
  return delay ?? Number.NaN;
}

/** Stamps each broadcast with the time at which it was due. @param {string} topic @param {() => boolean} isOver */
async function probe(topic, isOver) {
  while (!isOver()) {
    const dueAt = nowMs() + PROBE_MS;
    await pause(PROBE_MS);
    await api.broadcast(topic, "probe", { dueAt });
  }
}

await serveJobs(async (job, respondDelays) => {
  let isOver = false;
  const probing = job.probeTopic && probe(job.probeTopic, () => isOver);
  const answers = job.topics.map(async (topic, index) => {
    await pause((job.rampMs * index) / job.topics.length);
    if (job.respond) respondDelays.push(await respond(job, topic));
    else await answer(job, topic);
  });
  await Promise.all(answers);
  isOver = true;
  await probing;
});
