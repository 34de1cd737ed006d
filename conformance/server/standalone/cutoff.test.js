// Tests what happens when revocations need more space than they have.

import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { Broker, brokersFor, optionOf } from "../../kit/brokers.js";
import { stateFolder } from "../../kit/program.js";
import { eventually, limit } from "../../kit/wait.js";
import { cutoffOf, flood, SMALL_SHARE, SPACE, spaceIn } from "./cutoff.js";
import { api, now, serve, sign } from "./server.js";
import { User } from "./user.js";

/** @typedef {import("node:test").TestContext} TestContext */

const FLAGS = "--allow team:* --metrics 0 --revoke-for 1s";

/** @param {TestContext} t @param {string} option the broker or the state file @param {number} space */
async function expectCutoff(t, option, space, variables = {}) {
  const start = () => serve(t, `${FLAGS} ${option}`, { WINGBEAT_API_RATE: "off", ...variables });
  const first = await start();
  const [thief, device] = ["thief", "device"].map((sub) => sign({ sub, iat: now() - 600 }));
  const before = now();
  await api(first, "revoke", { id: "thief" });
  await pause(2_000);
  await assert.rejects(User.connect(first, thief), /403.*token is revoked/);
  const connected = await User.connect(first, device);
  assert.equal(await cutoffOf(first), 0);

  await flood(first, 1.1 * space);
  const cutoff = await eventually("the gauge has the cutoff", () => cutoffOf(first));
  assert.ok(cutoff >= before, `${cutoff} is before the oldest revocation`);
  assert.ok(cutoff <= Date.now() / 1_000 - 1, `${cutoff} is within --revoke-for`);
  await first.untilPrints(/(INFO|WARN).*issued before/);
  assert.equal((await connected.renew(sign({ sub: "device" }))).status, "ok");

  await first.stop("SIGTERM");
  const second = await start();
  await assert.rejects(User.connect(second, device), /403.*token has expired/);
  // The store may still have a copy of the evicted revocation.
  await assert.rejects(User.connect(second, thief), /403.*token (has expired|is revoked)/);
  for (const sub of ["thief", "device"]) await User.connect(second, sign({ sub }));
  await eventually("the gauge has the stored cutoff", async () => (await cutoffOf(second)) >= before);
  assert.doesNotMatch(first.output + second.output, /ERROR/);
}

describe("an eviction raises the cutoff, which is logged, exported and stored", { concurrency: 2 }, () => {
  test("in the state file", limit, (t) => expectCutoff(t, `--state ${join(stateFolder(t), "state.db")}`, SPACE));

  for (const { name, skip } of brokersFor(["nats", "redis", "postgres"])) {
    test(`on ${name}`, { ...limit, skip }, async (t) => {
      const { url } = await Broker.start(t, name);
      await expectCutoff(t, `${optionOf(name)} ${url}`, spaceIn(SMALL_SHARE), { WINGBEAT_SHARED_LOG_SIZE: `${SMALL_SHARE}` });
    });
  }
});

test("old revocations of other users lock nobody out", limit, async (t) => {
  const node = await serve(t, FLAGS, { WINGBEAT_API_RATE: "off", WINGBEAT_RATE_LIMITS: "off" });
  const devices = Array.from({ length: 200 }, (_, n) => sign({ sub: `device-${n}`, iat: now() - 600 }));
  const ids = (/** @type {number} */ part) => Array.from({ length: 1_000 }, (_, n) => `user-${part}-${n}`);
  await Promise.all(Array.from({ length: 40 }, (_, part) => api(node, "revoke", { ids: ids(part) })));
  await pause(2_000);
  await api(node, "revoke", { id: "last" });
  for (const token of devices) (await User.connect(node, token)).socket.close();
  await assert.rejects(User.connect(node, sign({ sub: "user-0-0", iat: now() - 600 })), /403.*token is revoked/);
  assert.equal(await cutoffOf(node), 0);
});
