// How many requests answers take. Their delays are measured in bench/answers.

import assert from "node:assert/strict";

import { special } from "../driver.js";
import { forward, hang } from "../gateway.js";

/** @type {import("../scene.js").Cases} */
export const PACE = {
  async "a large chunk fills its requests"({ api, gateway, topic }) {
    const stream = api.stream(topic);
    await stream.yield(special.repeat("x", 1 << 20));
    await stream.end();
    await stream.result;
    // The first and the last piece may have requests of their own.
    assert.ok(gateway.requests.length <= 7, `${gateway.requests.length} requests`);
    assert.ok(gateway.requests.every(({ body }) => body.length <= 256 * 1024));
  },
};

/** The cases for runtimes where answers may share a request. @type {import("../scene.js").Cases} */
export const SHARING = {
  async "answers share their batches and polls, and hold up no other call"({ api, gateway, topic }) {
    gateway.script = [hang];
    const streams = Array.from({ length: 50 }, (_, n) => api.stream(`${topic}:${n}`));
    await Promise.all(streams.map((stream) => stream.yield("Hello")));
    await gateway.untilRequests(1);
    await api.call("broadcast", topic, "news");
    while (gateway.polls.at(-1)?.json.topics.length !== streams.length) await gateway.untilPolled();
    await Promise.all(streams.map((stream) => stream.end()));
    await forward(/** @type {any} */ (gateway.requests[0]));
    await Promise.all(streams.map((stream) => stream.result));
    assert.ok(gateway.requests.length < 10, `${gateway.requests.length} requests`);
  },

  async "a large chunk holds up no other answer"({ api, gateway, topic }) {
    gateway.script = [hang];
    const large = api.stream(`${topic}:large`);
    await large.yield(special.repeat("x", 1 << 20));
    await gateway.untilRequests(1);
    const small = api.stream(`${topic}:small`);
    await small.yield("Hello");
    await Promise.all([large.end(), small.end()]);
    await forward(/** @type {any} */ (gateway.requests[0]));
    await Promise.all([large.result, small.result]);
    assert.match(gateway.requests[1]?.body ?? "", /Hello/);
  },
};
