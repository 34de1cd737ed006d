// Plays the backend and the server for the tests of `wingbeat/stream`, on a fake clock.

import { mock } from "node:test";
import { setImmediate as settle } from "node:timers/promises";
import { resumableFetch } from "../stream.js";
import { connected, latest } from "./fake.js";

export function resetClock() {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
}

export const TOPIC = "answer:7:a";
export const URL = "http://backend/chat";
export const accepted = async () => Response.json({ topic: TOPIC }, { status: 202 });

/** A socket whose only heartbeats are those of `resumableFetch`. */
export const quietSocket = () => connected({ heartbeatIntervalMs: 1e9, reconnectAfterMs: () => 100 });

/** Requests an answer, and reads it. `outcome` is "open", "whole", or the error's code or name. */
export async function read(socket = quietSocket(), /** @type {RequestInit} */ init = {}, options = {}) {
  const response = await resumableFetch(socket, { fetch: accepted, ...options })(URL, init);
  const reader = /** @type {ReadableStream} */ (response.body).getReader();
  const answer = { socket, reader, text: "", outcome: "open", message: "", detail: "", name: "", reason: undefined };
  const readAll = async () => {
    for (let part = await reader.read(); !part.done; part = await reader.read()) answer.text += Buffer.from(part.value);
  };
  readAll().then(
    () => Object.assign(answer, { outcome: "whole" }),
    ({ code, name, message, reason, cause }) =>
      Object.assign(answer, { outcome: typeof code === "string" ? code : name, name, message, reason, detail: cause?.message }),
  );
  return answer;
}

export const lastJoin = () => latest().sent.filter((message) => message[3] === "phx_join").at(-1);

/** Sends an event of the latest join. @param {string} event @param {object} payload */
export async function say(event, payload) {
  const [ref] = lastJoin();
  latest().say(ref, ref, TOPIC, event, payload);
  await settle();
}

export async function acceptJoin(/** @type {object} */ history = { state: "new", at: "@0" }) {
  await say("phx_reply", { status: "ok", response: {} });
  await say("phx_history", history);
}

/** Like `read`, and accepts the join. @param {Parameters<typeof read>} args */
export async function joined(...args) {
  const answer = await read(...args);
  await acceptJoin();
  return answer;
}

/** @param {...[n: unknown, text: unknown, end?: string]} pieces */
export async function send(...pieces) {
  await broadcast(...pieces.map(([n, text, end]) => ({ n, text, end })));
}

/** Broadcasts `piece` events. @param {...any} payloads */
export async function broadcast(...payloads) {
  for (const payload of payloads) latest().say(null, `@${payload?.n}`, TOPIC, "piece", payload);
  await settle();
}

/** Accepts the join, and replays a history. @param {"new" | "gap" | "recovered"} state @param {...object} payloads */
export async function replay(state, ...payloads) {
  await acceptJoin({ state, at: "@0", missed: payloads.length });
  for (const payload of payloads) await broadcast(payload);
}

/** The IDs of answers and attempts, in ascending order. */
export const [A, B, C, FIRST, SECOND] = /** @type {[string, string, string, string, string]} */ (
  ["a", "b", "c", "1", "2"].map((digit) => digit.repeat(20))
);

/** The options with which `read` gets the ticket of an answer. @param {string} answer */
export const ticketOf = (answer) => ({ fetch: async () => Response.json({ topic: TOPIC, answer }, { status: 202 }) });

/** Returns a function that makes the writes of an attempt. @param {string} answer */
export function writer(answer, attempt = FIRST) {
  return (/** @type {number} */ n, /** @type {string} */ text, fields = {}) => ({ answer, attempt, n, text, ...fields });
}

/** Lets time pass on a connection that works. @param {number} ms */
export async function pass(ms) {
  mock.timers.tick(ms);
  if (latest().readyState === 1 && latest().events.at(-1) === "heartbeat") latest().reply();
  await settle();
}

export async function reconnect() {
  latest().drop();
  await pass(100);
  latest().open();
}
