// Tests that a small broker carries many times its size in notes, and keeps revocations meanwhile. With WINGBEAT_ALL,
// a million notes pass with the flags of the README, which takes a quarter of an hour, mostly for waiting.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { brokersFor, optionOf } from "../../kit/brokers.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, inFlight, notes, serve, sign } from "./server.js";
import { SMALL } from "./small-brokers.js";
import { User } from "./user.js";

const { share, count, bytes, inboxes, history, age } = process.env.WINGBEAT_ALL
  ? { share: 25e6, count: 1_000_000, bytes: 200, inboxes: 10_000, history: "inbox:*", age: 300_000 }
  : { share: 4.2e6, count: 10_000, bytes: 1_000, inboxes: 1_000, history: "inbox:*=100/2s", age: 2_000 };
const BATCH = 100;

describe(`a broker with ${share / 1e6} MB for the nodes`, { concurrency: true }, () => {
  for (const { name, skip } of brokersFor(Object.keys(SMALL), Object.keys(SMALL))) {
    test(`carries ${count} notes, and keeps a revocation: ${name}`, { timeout: limit.timeout + 8 * age, skip }, async (t) => {
      const { broker, storedBytes, variables } = await SMALL[name](t, share);
      const flags = `--allow inbox:{sub} --history ${history} ${optionOf(name)} ${broker.url}`;
      const start = () => serve(t, flags, { WINGBEAT_API_RATE: "off", ...variables });
      const nodes = await Promise.all([start(), start()]);
      const stolen = sign({ sub: "thief" });
      await api(nodes[0], "revoke", { id: "thief" });
      const users = await Promise.all(nodes.map((node) => User.connect(node, sign({ sub: "0" }))));
      for (const user of users) assert.equal((await user.join("inbox:0", { phx_history: {} })).status, "ok");
      const heartbeats = setInterval(() => {
        for (const user of users) user.socket.send(JSON.stringify([null, "0", "phoenix", "heartbeat", {}]));
      }, 20_000);
      t.after(() => clearInterval(heartbeats));
      const closed = Promise.race(users.map((user) => user.closed)).then((code) => `closed with ${code}`);

      let peak = 0;
      for (let first = 0; first < count; first += inboxes) {
        await inFlight(4, inboxes / BATCH, (call) => api(nodes[call % 2], "batch", notes(first + call * BATCH, BATCH, inboxes, bytes)));
        peak = Math.max(peak, await storedBytes());
      }
      await pause(age);
      await eventually("the entries take under 2 MB", async () => (await storedBytes()) < 2e6);
      t.diagnostic(`${peak} bytes at most, ${await storedBytes()} at the end`);
      // Redis rounds an allocation up by as much as a quarter, and PostgreSQL keeps two entries beyond its limit.
      assert.ok(peak < 1.25 * share + 1e6, `the entries took ${peak} bytes`);

      await api(nodes[0], "batch", notes(count, 1, inboxes));
      const expected = Array.from({ length: count / inboxes + 1 }, (_, round) => round * inboxes);
      for (const user of users) {
        const heard = user.first("inbox:0", "note", ({ n }) => n === count).then(() => "open");
        assert.equal(await Promise.race([closed, heard]), "open");
        assert.deepEqual(user.all("inbox:0", "note").map(({ n }) => n), expected);
        assert.deepEqual(user.all("inbox:0", "phx_history").filter(({ state }) => state === "gap"), []);
      }

      await Promise.all(nodes.map((node) => node.stop()));
      await pause(1.1 * age);
      const late = await start();
      await assert.rejects(User.connect(late, stolen), /token is revoked/);
      await User.connect(late, sign({ sub: "0" }));
    });
  }
});
