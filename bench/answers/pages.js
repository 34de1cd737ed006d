// The pages: they check that each answer is whole, and measure how long after its production each word arrives.

import assert from "node:assert/strict";
import { once } from "node:events";
import { get } from "node:http";
import { setTimeout as pause } from "node:timers/promises";
import { WebSocket } from "ws";

import { nowMs } from "./model.js";

/** Fewer sockets leave more of the machine to the programs that are measured. */
const TOPICS_PER_SOCKET = 10;

const STAMP = /"delta":"(\d+)"/g;

/** The delays of one answer's words, in milliseconds. */
class Words {
  /** @type {number[]} */
  delays = [];
  #rest = "";

  /** @param {string} text */
  add(text) {
    const end = text.lastIndexOf("}\n\n") + 1;
    if (end > 0) {
      const now = nowMs();
      const events = this.#rest + text.slice(0, end);
      for (const [, stamp] of events.matchAll(STAMP)) this.delays.push(now - Number(stamp) / 100);
      this.#rest = "";
    }
    // A word can be split between two pieces, but an image need not be kept.
    this.#rest = (this.#rest + text.slice(end)).slice(-100);
  }
}

/**
 * Joins the job's topics. `done` resolves to the delays of each answer when all have ended.
 * @param {string} address
 * @param {import("./model.js").Job} job
 */
export async function joinTopics(address, job) {
  /** @type {WebSocket[]} */
  const sockets = [];
  /** @type {Map<string, (payload: any) => void>} */
  const handlers = new Map();
  /** @type {number[]} */
  const probes = [];
  const answers = job.topics.map((topic) => new Promise((resolve) => handlers.set(topic, pieceHandler(resolve))));
  const groups = [];
  for (let start = 0; start < job.topics.length; start += TOPICS_PER_SOCKET) {
    groups.push(job.topics.slice(start, start + TOPICS_PER_SOCKET));
  }
  if (job.probeTopic) {
    groups.push([job.probeTopic]);
    handlers.set(job.probeTopic, ({ dueAt }) => probes.push(nowMs() - dueAt));
  }
  for (const topics of groups) sockets.push(await connect(address, topics, handlers));
  const heartbeats = setInterval(() => {
    for (const socket of sockets) socket.send('[null,"0","phoenix","heartbeat",{}]');
  }, 30_000);
  const done = /** @type {Promise<number[][]>} */ (Promise.all(answers)).finally(() => {
    clearInterval(heartbeats);
    for (const socket of sockets) socket.terminate();
  });
  return { done, probes };
}

/** Requests each answer over HTTP. @param {string} url @param {import("./model.js").Job} job */
export function fetchAnswers(url, { topics, rampMs }) {
  return Promise.all(topics.map(async (topic, index) => {
    await pause((rampMs * index) / topics.length);
    const [response] = await once(get(`${url}/${topic}`), "response");
    const words = new Words();
    await once(response.setEncoding("utf8").on("data", (/** @type {string} */ text) => words.add(text)), "end");
    return words.delays;
  }));
}

/** @param {(delays: number[]) => void} onEnd */
function pieceHandler(onEnd) {
  const words = new Words();
  let next = 0;
  return (/** @type {any} */ { n, text, end }) => {
    if (n === undefined || n < next) return;
    assert.equal(n, next, "a piece is missing");
    next += 1;
    words.add(text);
    if (!end) return;
    assert.equal(end, "ok");
    onEnd(words.delays);
  };
}

/** @param {string} address @param {string[]} topics @param {Map<string, (payload: any) => void>} handlers */
async function connect(address, topics, handlers) {
  const socket = new WebSocket(`ws://${address}/socket/websocket?vsn=2.0.0`, { perMessageDeflate: false });
  await once(socket, "open");
  socket.on("message", (/** @type {Buffer} */ data) => {
    const [, , topic, event, payload] = JSON.parse(`${data}`);
    if (event === "piece" || event === "probe") handlers.get(topic)?.(payload);
    else if (event === "phx_reply") socket.emit("reply", payload);
  });
  for (const topic of topics) {
    socket.send(JSON.stringify(["1", "1", topic, "phx_join", {}]));
    const [reply] = await once(socket, "reply");
    assert.equal(reply.status, "ok", JSON.stringify(reply));
  }
  return socket;
}
