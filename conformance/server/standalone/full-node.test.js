// Tests that a node without memory for the first joins of a client sends that client away, and keeps the others.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { WebSocket } from "ws";

import { LongPoll, Socket } from "../../../js/wingbeat.js";
import { Broker } from "../../kit/brokers.js";
import { limit } from "../../kit/wait.js";
import { serve } from "./server.js";
import { User } from "./user.js";

const CLIENTS = 400;
const TOPICS = Array.from({ length: 20 }, (_, index) => `doc:${index}:${"x".repeat(500)}`);
const REFUSAL = { status: "error", reason: "unavailable", retry_after_ms: 5_000 };

/** Starts a node that admits all clients, but has the memory for the joins of only some. */
const start = (t, flags = "") =>
  serve(t, `--public doc:* --max-channels 10000 ${flags}`, { WINGBEAT_MEMORY: "16MiB", WINGBEAT_THREADS: "2", WINGBEAT_RATE_LIMITS: "off" });

/** Returns `served`, `refused`, or the code and reason of the close. */
function outcome(user, replies) {
  const closed = new Promise((resolve) => user.socket.on("close", (code, reason) => resolve(`${code} ${reason}`)));
  return Promise.race([closed, replies.then((all) => (all.every(({ status }) => status === "ok") ? "served" : "refused"))]);
}

const WAYS = {
  "all at once": (user) => Promise.all(TOPICS.map((topic) => user.join(topic))),
  "one by one": async (user) => {
    const replies = [];
    for (const topic of TOPICS) replies.push(await user.join(topic));
    return replies;
  },
  "after a heartbeat": async (user) => {
    await user.push("phoenix", "heartbeat");
    return WAYS["all at once"](user);
  },
};

/** Lets a new client join topics until the memory is full. The node keeps it, or it would only return and do the same. */
async function fill(node) {
  const greedy = await User.connect(node);
  for (let index = 0; ; index++) {
    const reply = await greedy.join(`doc:${index}:${"y".repeat(1_000)}`);
    if (reply.status !== "ok") return assert.deepEqual(reply, REFUSAL);
  }
}

describe("a full node", () => {
  for (const [way, joinAll] of Object.entries(WAYS)) {
    for (const hasBroker of [false, true]) {
      test(`serves or sends away each client that joins ${way}${hasBroker ? ", with a broker" : ""}`, limit, async (t) => {
        const node = await start(t, hasBroker ? `--redis ${(await Broker.start(t, "redis")).url}` : "");
        const users = await Promise.all(Array.from({ length: CLIENTS }, () => User.connect(node)));
        const outcomes = await Promise.all(users.map((user) => outcome(user, joinAll(user))));
        assert.deepEqual(new Set(outcomes), new Set(["served", "1013 retry_after_ms=5000; unavailable"]));
        const served = outcomes.filter((it) => it === "served").length;
        t.diagnostic(`${served} served`);
        assert.ok(served >= (hasBroker ? 40 : 160), `only ${served} are served`);
      });
    }
  }

  test("keeps a client that has sent a heartbeat or has paused since its first join", limit, async (t) => {
    const node = await start(t);
    const [beating, quiet] = await Promise.all([User.connect(node), User.connect(node)]);
    await quiet.join("doc:a");
    await beating.join("doc:a");
    await beating.push("phoenix", "heartbeat");
    let isFull = false;
    const filled = Promise.all([fill(node), pause(2_100)]).finally(() => {
      isFull = true;
    });
    // This client never pauses, so only its heartbeat keeps it.
    while (!isFull) await beating.join("doc:a");
    await filled;
    for (const user of [beating, quiet, quiet]) assert.deepEqual(await Promise.race([user.join("doc:b"), user.closed]), REFUSAL);
  });

  for (const [name, transport] of Object.entries({ WebSocket, LongPoll })) {
    test(`tells the browser client when to retry: ${name}`, limit, async (t) => {
      const node = await start(t);
      const socket = new Socket(`ws://${node.address}/socket`, { transport });
      t.after(() => socket.disconnect());
      const closed = new Promise((resolve) => socket.onClose(resolve));
      await new Promise((resolve) => {
        socket.onOpen(resolve);
        socket.connect();
      });
      await fill(node);
      socket.channel("doc:a").join();
      assert.match((await closed).reason, /^retry_after_ms=5000;/);
    });
  }
});
