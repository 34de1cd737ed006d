// Drives a client of server-sent events: opens its streams in a host, and turns their events into reports.

import assert from "node:assert/strict";

import { EVENTS } from "../script.js";

/** @typedef {import("../script.js").Options} Options */

/** The lifetime of a token that outlasts each run, in milliseconds. */
export const LONG_LIFETIME = 3_600_000;

/**
 * @param {string} library
 * @param {import("./hosts.js").Host} host
 * @returns {(options: Options) => Promise<import("../script.js").Driver>}
 */
export function withStreams(library, host) {
  return async ({ address, separatesTopics, checksTokens, report }) => {
    const send = await host.start(address);
    /** @type {string[]} */
    const joins = [];
    /** @type {number[]} */
    const ids = [];

    /** @param {string[]} topics */
    function open(topics) {
      const id = host.listen((event) => (event ? reportEvent(event, report) : reportEnd(topics, report)));
      const query = new URLSearchParams(topics.map((topic) => ["topic", topic]));
      const url = `http://${address}/${checksTokens ? "expiring_socket" : "socket"}/sse?${query}`;
      ids.push(id);
      send({ type: "open", id, library, url, lifetime: LONG_LIFETIME });
    }

    return {
      run(command) {
        if (command.type !== "join") throw new Error(`expected the command join for a stream, got ${command.type}`);
        if (separatesTopics) open([command.topic]);
        else if (joins.push(command.topic) === 1) queueMicrotask(() => open(joins.splice(0)));
      },
      setTokenLifetime: (lifetime) => Promise.all(ids.map((id) => send({ type: "lifetime", id, lifetime }))),
      stop: () => Promise.all(ids.map((id) => send({ type: "close", id }))),
    };
  };
}

/** @param {import("./runner.js").StreamEvent} event @param {Options["report"]} report */
function reportEvent({ topic, event, payload }, report) {
  assert.notEqual(event, "phx_stream", "a recipe skips the named event");
  const { n, length, status, response, state, kept } = payload;
  if (EVENTS.includes(event)) report({ type: "message", topic, n, length });
  if (event === "phx_reply" && status === "ok") report({ type: "join", topic, items: response.items });
  if (event === "phx_reply" && status !== "ok") report({ type: "refusal", topic, reason: response.reason });
  // A topic without a history reports a gap after each reconnect. That must not excuse anything.
  if (event === "phx_history" && state === "gap" && kept !== false) report({ type: "gap", topic });
}

/** @param {string[]} topics @param {Options["report"]} report */
function reportEnd(topics, report) {
  report({ type: "close" });
  for (const topic of topics) report({ type: "error", topic });
}
