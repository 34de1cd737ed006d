// Tests what a server without a broker keeps across restarts, crashes and deploys.

import assert from "node:assert/strict";
import { chmodSync, existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Broker, brokersFor, optionOf } from "../../kit/brokers.js";
import { holdPort } from "../../kit/port.js";
import { stateFolder } from "../../kit/program.js";
import { randomNumbers } from "../../kit/random.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, call, inFlight, launch, now, serve, sign, startBackend } from "./server.js";
import { User } from "./user.js";

/** @typedef {import("node:test").TestContext} TestContext */

const FLAGS = "--allow team:*";
const NO_LIMITS = { WINGBEAT_RATE_LIMITS: "off" };

/** A token from before the test. @param {string | number} sub */
const oldToken = (sub) => sign({ sub, iat: now() - 600 });

/** @param {{ address: string }} server @param {string} token */
const assertRejected = (server, token, reason = "token is revoked") =>
  assert.rejects(User.connect(server, token), new RegExp(`403.*${reason}`));

/** A state file for servers on any port, and the flags that choose it. @param {TestContext} t */
function stateFile(t) {
  const path = join(stateFolder(t), "state.db");
  return { path, flags: `${FLAGS} --state ${path}` };
}

/** Waits until the backend has got exactly these events. @param {{ events: () => string[] }} backend @param {string[]} expected */
async function untilEvents(backend, ...expected) {
  await eventually(`the backend has ${expected}`, () => backend.events().length >= expected.length);
  assert.deepEqual(backend.events().toSorted(), expected.toSorted());
}

describe("revocations in the state file", { concurrency: 2 }, () => {
  test("by default they survive a restart under another address of this machine", limit, async (t) => {
    const port = await holdPort();
    const home = stateFolder(t);
    const variables = { STATE_DIRECTORY: undefined, HOME: home };
    const first = await serve(t, `${FLAGS} --listen 127.0.0.1:${port}`, variables);
    await User.connect(first, oldToken(7));
    assert.ok(!existsSync(home), "nothing must be stored yet");
    assert.deepEqual(await api(first, "revoke", { id: 7 }), {});
    await api(first, "revoke", { id: 8, topic: "team:1" });
    await first.stop("SIGTERM");
    if (process.platform === "linux") assert.equal(statSync(`${home}/.local/state/wingbeat/${port}.db`).mode & 0o777, 0o600);

    // A server that keeps no revocations leaves them in the file.
    await (await serve(t, `${FLAGS} --listen 127.0.0.1:${port} --revoke-for off`, variables)).stop("SIGTERM");
    const second = await serve(t, `${FLAGS} --listen 0.0.0.0:${port}`, variables);
    await assertRejected(second, oldToken(7));
    await User.connect(second, sign({ sub: 7 }));
    const user = await User.connect(second, oldToken(8));
    assert.deepEqual([(await user.join("team:1")).status, (await user.join("team:2")).status], ["error", "ok"]);
  });

  test("port 0 and --state off keep no state", limit, async (t) => {
    for (const flags of ["", `--state off --listen 127.0.0.1:${await holdPort()}`]) {
      assert.deepEqual(await api(await serve(t, flags), "revoke", { id: 7 }), {});
    }
    assert.ok(!existsSync(stateFolder(t)));
  });

  test("each of two servers enforces what the other confirms, and a third gets all", limit, async (t) => {
    const { flags } = stateFile(t);
    const servers = await Promise.all([serve(t, flags), serve(t, flags)]);
    for (const [id, server] of servers.entries()) {
      const user = await User.connect(servers[1 - id], oldToken(id));
      await api(server, "revoke", { id });
      assert.equal(await user.closed, 1001);
      await assertRejected(servers[1 - id], oldToken(id));
    }
    await Promise.all(servers.map((server) => server.stop()));
    const third = await serve(t, flags);
    for (const id of [0, 1]) await assertRejected(third, oldToken(id));
  });

  test("one that outlasts --revoke-for during a stop still holds", limit, async (t) => {
    const { flags } = stateFile(t);
    const first = await serve(t, flags);
    await api(first, "revoke", { id: 7 });
    await first.stop();
    await sleep(1_000);
    for (const revokeFor of ["1s", "1d"]) {
      const server = await serve(t, `${flags} --revoke-for ${revokeFor}`);
      await assertRejected(server, oldToken(7));
      for (const token of [sign({ sub: 7 }), oldToken(9)]) await User.connect(server, token);
      await api(server, "revoke", { id: 8 });
      await server.stop();
    }
  });

  for (const { name, skip } of brokersFor(["nats", "redis", "postgres"])) {
    test(`a node that gets a broker brings them along: ${name}`, { ...limit, skip }, async (t) => {
      const { flags } = stateFile(t);
      const alone = await serve(t, flags);
      const revocations = [{ id: 7 }, { id: 8, topic: "team:1" }, { id: 9, session: "phone" }];
      await Promise.all(revocations.map((body) => api(alone, "revoke", body)));
      await alone.stop("SIGTERM");
      const ofSession = (/** @type {string} */ sid) => sign({ sub: 9, sid, iat: now() - 600 });
      const expectKept = async (/** @type {{ address: string }} */ node) => {
        for (const token of [oldToken(7), ofSession("phone")]) await assertRejected(node, token);
        for (const token of [sign({ sub: 7 }), ofSession("laptop")]) await User.connect(node, token);
        const user = await User.connect(node, oldToken(8));
        assert.deepEqual([(await user.join("team:1")).status, (await user.join("team:2")).status], ["error", "ok"]);
      };

      const broker = `${optionOf(name)} ${(await Broker.start(t, name)).url}`;
      const other = await serve(t, `${FLAGS} ${broker}`);
      const thief = await User.connect(other, oldToken(7));
      const node = await serve(t, `${flags} ${broker}`);
      await expectKept(node);
      assert.equal(await thief.closed, 1001);
      await Promise.all([node.stop("SIGTERM"), other.stop("SIGTERM")]);
      await expectKept(await serve(t, `${FLAGS} ${broker}`));
    });
  }

  for (const { name, skip } of brokersFor(["redis"], ["redis"])) {
    test("a node with a broker creates no file", { ...limit, skip }, async (t) => {
      const { path, flags } = stateFile(t);
      const node = await serve(t, `${flags} ${optionOf(name)} ${(await Broker.start(t, name)).url}`);
      assert.deepEqual(await api(node, "revoke", { id: 7 }), {});
      assert.ok(!existsSync(path));
    });
  }

  test("a damaged file stops the start, and stays as it is", limit, async (t) => {
    const { path, flags } = stateFile(t);
    const first = await serve(t, flags);
    await api(first, "revoke", { id: "ann" });
    await first.stop();
    const whole = readFileSync(path, "latin1");
    for (const damaged of ["no database", whole.slice(0, 8_192), whole.replaceAll("ann", "bob")]) {
      writeFileSync(path, damaged, "latin1");
      const server = launch(t, flags);
      await server.untilPrints(/state\.db: the file is damaged .* Restore it from a backup/);
      assert.notEqual((await server.exited)[0], 0);
      assert.equal(readFileSync(path, "latin1"), damaged);
    }
  });

  test("an empty file is a new one", limit, async (t) => {
    const { path, flags } = stateFile(t);
    mkdirSync(stateFolder(t));
    writeFileSync(path, "");
    const { ino } = statSync(path);
    const servers = await Promise.all([serve(t, flags), serve(t, flags)]);
    assert.deepEqual(await Promise.all(servers.map((server, id) => api(server, "revoke", { id }))), [{}, {}]);
    const third = await serve(t, flags);
    for (const id of [0, 1]) await assertRejected(third, oldToken(id));
    assert.equal(statSync(path).ino, ino, "a file that is a mount point cannot be replaced");
  });

  test("without a writable directory a logout takes effect, says so, and is stored once there is one", limit, async (t) => {
    const { flags } = stateFile(t);
    writeFileSync(stateFolder(t), "a file in place of the folder");
    const server = await serve(t, flags);
    const { stored, message } = await api(server, "revoke", { id: 7 });
    assert.equal(stored, false);
    assert.match(message, /was not stored/);
    await server.untilPrints(/cannot use the state file.*not stored/);
    await assertRejected(server, oldToken(7));

    rmSync(stateFolder(t));
    assert.deepEqual(await api(server, "revoke", { id: 8 }), {});
    await server.stop();
    const next = await serve(t, flags);
    for (const id of [7, 8]) await assertRejected(next, oldToken(id));
  });

  /** @type {Record<string, (path: string, backup: Buffer, server: import("../../kit/program.js").Program) => unknown>} */
  const ACCIDENTS = {
    deleted: (path) => rmSync(path),
    "replaced by a backup": (path, backup) => {
      writeFileSync(`${path}.old`, backup);
      renameSync(`${path}.old`, path);
    },
    "overwritten with a backup": (path, backup) => writeFileSync(path, backup),
    emptied: (path) => writeFileSync(path, ""),
    "damaged and then deleted": async (path, _, server) => {
      writeFileSync(path, "no database");
      await server.untilPrints(/the file is damaged/);
      rmSync(path);
    },
  };
  for (const [name, happen] of Object.entries(ACCIDENTS)) {
    test(`running servers repair a file that is ${name}, and keep sharing it`, limit, async (t) => {
      const { path, flags } = stateFile(t);
      const first = await serve(t, flags);
      await api(first, "revoke", { id: 7 });
      const backup = readFileSync(path);
      await api(first, "revoke", { id: 8 });
      const servers = [first, await serve(t, flags)];
      await happen(path, backup, first);
      await Promise.any(servers.map((server) => server.untilPrints(/the state file is up to date again/)));
      const next = await serve(t, flags);
      for (const id of [7, 8]) await assertRejected(next, oldToken(id));

      await api(next, "revoke", { id: 9 });
      const rejects = (/** @type {{ address: string }} */ server) => User.connect(server, oldToken(9)).then(() => false, () => true);
      for (const server of servers) await eventually("the revocation is enforced", () => rejects(server));
    });
  }

  test("a server with a webhook starts and reports on a disk that fails every write", limit, async (t) => {
    const { path, flags } = stateFile(t);
    const backend = await startBackend(t);
    const first = await serve(t, flags, backend.variables);
    await User.connect(first, sign({ sub: "ann" }));
    await untilEvents(backend, "user.online ann");
    await api(first, "revoke", { id: 7 });
    await first.stop();
    // SQLite does not follow this link, so it cannot begin a write.
    rmSync(`${path}-journal`);
    symlinkSync("nowhere", `${path}-journal`);
    const second = await serve(t, `${flags} --offline-after 1s`, backend.variables);
    await assertRejected(second, oldToken(7));
    await eventually("the user is offline", () => backend.events().includes("user.offline ann"));

    rmSync(`${path}-journal`);
    await second.untilPrints(/the state file is up to date again/);
    await second.stop("SIGTERM");
    const third = await serve(t, `${flags} --offline-after 1h`, backend.variables);
    assert.deepEqual((await eventually("the list is ready", () => api(third, "online"))).users, []);
  });

  test("a read-only file is still enforced", { ...limit, skip: process.getuid?.() === 0 && "root may write anything" }, async (t) => {
    const { path, flags } = stateFile(t);
    const first = await serve(t, flags);
    await api(first, "revoke", { id: 7 });
    await first.stop();
    chmodSync(path, 0o400);
    const second = await serve(t, flags);
    assert.equal((await api(second, "revoke", { id: 8 })).stored, false);
    for (const id of [7, 8]) await assertRejected(second, oldToken(id));

    // After a crash in the middle of a write, only a server that may write the file can read it.
    await second.stop();
    writeFileSync(`${path}-journal`, "an unfinished write");
    const third = launch(t, flags);
    await third.untilPrints(/state\.db: attempt to write a readonly database/);
    assert.notEqual((await third.exited)[0], 0);
  });

  test("the file of version 1 opens whole", limit, async (t) => {
    const { path, flags } = stateFile(t);
    mkdirSync(stateFolder(t));
    writeFileSync(path, readFileSync(new URL("state-1.db", import.meta.url)));
    const backend = await startBackend(t);
    const server = await serve(t, `${flags} --offline-after 1s`, backend.variables);
    const token = (/** @type {string} */ sub) => sign({ sub, iat: 1 });
    await assertRejected(server, token("revoked"), "token");
    await assertRejected(server, token("expired"), "expired");
    await untilEvents(backend, "user.offline reported", "user.online waiting", "user.offline waiting");
    assert.equal((await (await User.connect(server, token("removed"))).join("team:1")).status, "error");
  });
});

describe("online users in the state file", { concurrency: 2 }, () => {
  for (const signal of /** @type {const} */ (["SIGTERM", "SIGKILL"])) {
    test(`after ${signal}, those who stay away go offline, and those who return stay online`, limit, async (t) => {
      const { flags } = stateFile(t);
      const backend = await startBackend(t);
      const first = await serve(t, `${flags} --offline-after 1h`, backend.variables);
      const [ann] = await Promise.all(["ann", "bob", "eve"].map((sub) => User.connect(first, sign({ sub }))));
      await untilEvents(backend, "user.online ann", "user.online bob", "user.online eve");
      ann.socket.close();
      await first.stop(signal);

      // A server that stops within the grace period passes the users on.
      const second = await serve(t, `${flags} --offline-after 1h`, backend.variables);
      assert.deepEqual((await eventually("the list is ready", () => api(second, "online"))).users, ["ann", "bob", "eve"]);
      await second.stop(signal);
      const third = await serve(t, `${flags} --offline-after 3s`, backend.variables);
      await User.connect(third, sign({ sub: "eve" }));
      await eventually("both are offline", () => ["ann", "bob"].every((id) => backend.events().includes(`user.offline ${id}`)));
      assert.deepEqual((await api(third, "online")).users, ["eve"]);
      // A crash can repeat a report, with the same id.
      assert.equal(new Set(backend.requests.map(({ headers }) => headers["webhook-id"])).size, 5);
      assert.equal(readdirSync(stateFolder(t)).filter((name) => name.endsWith(".lock")).length, 1);
    });
  }

  test("the server writes its users at most once a second", limit, async (t) => {
    const { path, flags } = stateFile(t);
    const backend = await startBackend(t);
    const start = performance.now();
    const server = await serve(t, `${flags} --offline-after 1s`, backend.variables);
    for (let sub = 0; sub < 15; sub++) {
      const user = await User.connect(server, sign({ sub }));
      await eventually("the user is listed", async () => (await api(server, "online")).users.includes(`${sub}`));
      user.socket.close();
    }
    await eventually("all are reported", () => backend.requests.length === 30);
    // SQLite counts the transactions in the file's header. Two have created the file.
    const writes = readFileSync(path).readUInt32BE(24) - 2;
    assert.ok(writes <= 1 + (performance.now() - start) / 1_000, `${writes} writes`);
  });

  test("a report that the backend has not accepted is repeated after a crash", limit, async (t) => {
    const { flags } = stateFile(t);
    const failing = await startBackend(t, (response) => response.writeHead(503).end());
    const first = await serve(t, flags, failing.variables);
    await User.connect(first, sign({ sub: "ann" }));
    await eventually("the report has failed", () => failing.requests.length > 0);
    await first.stop();
    const backend = await startBackend(t);
    await serve(t, `${flags} --offline-after 1s`, backend.variables);
    await untilEvents(backend, "user.online ann", "user.offline ann");
    assert.equal(backend.requests[0].body, failing.requests[0].body);
  });

  test("during a deploy, no server reports a user offline who is connected to the other", limit, async (t) => {
    const flags = `${stateFile(t).flags} --offline-after 2s`;
    const backend = await startBackend(t);
    const servers = await Promise.all([0, 1].map(() => serve(t, flags, backend.variables)));
    const connect = (/** @type {string} */ sub) => Promise.all(servers.map((server) => User.connect(server, sign({ sub }))));
    const [moved, stayed, gone] = await Promise.all(["moved", "stayed", "gone"].map(connect));
    await eventually("both servers have reported all", () => backend.requests.length === 6);
    const offline = () => [...new Set(backend.events().filter((event) => event.startsWith("user.offline")))];
    for (const user of [moved[0], stayed[1], ...gone]) user.socket.close();
    await User.connect(servers[0], sign({ sub: "old only" }));
    await eventually("the user who left both is offline", () => offline().length > 0);
    assert.deepEqual(offline(), ["user.offline gone"]);

    await servers[0].stop("SIGTERM");
    await eventually("the users of the old server are offline", () => offline().length >= 3);
    assert.deepEqual(offline().toSorted(), ["user.offline gone", "user.offline old only", "user.offline stayed"]);
    assert.deepEqual((await api(servers[1], "online")).users, ["moved"]);
  });
});

const KILLS = process.env.WINGBEAT_ALL ? 200 : 10;
test(`${KILLS} kills at random moments lose no confirmed revocation`, { timeout: KILLS * 10_000 }, async (t) => {
  const { flags } = stateFile(t);
  const random = randomNumbers(1);
  /** @type {number[]} */
  const confirmed = [];
  let next = 0;
  for (let round = 0; round < KILLS; round++) {
    // Every second server finds revocations that are older than its --revoke-for.
    const server = await serve(t, `${flags} --revoke-for ${round % 2 ? "1s" : "1d"}`, NO_LIMITS);
    const revoke = async () => {
      const id = next++;
      const response = await call(server, "revoke", { id }).catch(() => undefined);
      if (response?.ok) confirmed.push(id);
    };
    const calls = [];
    for (const killAt = Date.now() + random(1_500); Date.now() < killAt; await sleep(10)) calls.push(revoke());
    await server.stop("SIGKILL");
    await Promise.all(calls);
  }
  assert.ok(confirmed.length > 0);
  const server = await serve(t, flags, NO_LIMITS);
  await inFlight(8, confirmed.length, (index) => assertRejected(server, sign({ sub: confirmed[index], iat: 1 })));
  t.diagnostic(`${confirmed.length} of ${next} revocations were confirmed`);
});

const long = { ...limit, skip: !process.env.WINGBEAT_ALL && "needs WINGBEAT_ALL" };
test("with 100,000 revocations a server is ready within a second", long, async (t) => {
  const { path, flags } = stateFile(t);
  const id = (/** @type {number} */ n) => `${(n * 7_919) % 100_000}`.padEnd(36, "-");
  const first = await serve(t, flags, NO_LIMITS);
  await inFlight(10, 100, (part) => api(first, "revoke", { ids: Array.from({ length: 1_000 }, (_, n) => id(1_000 * part + n)) }));
  await first.stop();
  const fullBytes = statSync(path).size;

  const start = performance.now();
  const second = await serve(t, flags);
  const elapsed = performance.now() - start;
  t.diagnostic(`ready after ${Math.round(elapsed)} ms, with a file of ${fullBytes} bytes`);
  await assertRejected(second, oldToken(id(99_999)));
  assert.ok(fullBytes < 20e6, `${fullBytes} bytes`);
  assert.ok(elapsed < 1_000, `${elapsed} ms`);
});
