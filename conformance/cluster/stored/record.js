// Records the fixtures of the release in WINGBEAT_EARLIER_RELEASE. See README.md.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { basename, join } from "node:path";
import { describe, test } from "node:test";
import { setTimeout } from "node:timers/promises";

import { Broker, Database, optionOf } from "../../kit/brokers.js";
import { variable } from "../../kit/program.js";
import { Node } from "../nodes/cluster.js";
import { api, call, now, serve, sign } from "../../server/standalone/server.js";
import { User } from "../../server/standalone/user.js";
import { FIXTURES, flagsWith, pack, packFolder, TOPIC, temporaryFolder } from "./archive.js";
import { expectRevocations, ownRoom, readEvents } from "./clients.js";

/** @typedef {import("node:test").TestContext} TestContext */
/** @typedef {import("./archive.js").Record} Record */
/** @typedef {import("./archive.js").Revoked} Revoked */

const folder = variable("WINGBEAT_EARLIER_RELEASE");
const app = join(folder, "reference-app");
const server = join(folder, "wingbeat");
const help = execFileSync(app, ["--help"], { encoding: "utf8" });
const serverHelp = existsSync(server) ? execFileSync(server, ["serve", "--help"], { encoding: "utf8" }) : "";
const hasStateFile = serverHelp.includes("--state ");

/** Only this release replaced expired revocations with summaries. Later ones keep them until they need the space. */
const hasSummaries = basename(folder).startsWith("7aafdab7");

/** Nodes write a checkpoint after 64 MiB. */
const FILLERS = 275;

/** Five minutes later, they trim the entries before it, which keeps the fixture small. */
const TRIM_DELAY_MS = 6 * 60_000;

/** Returns a client of the topic, and its position. @param {{ address: string }} node @param {string} [token] */
async function enter(node, token) {
  const user = await User.connect(node, token);
  await user.join(TOPIC, { phx_history: {} });
  const { at } = await user.first(TOPIC, "phx_history");
  return { user, position: at };
}

/** The path of the release's fixture for a broker, or for the state file. @param {string} name */
const fixtureOf = (name) => join(FIXTURES, `${basename(folder).slice(0, 8)}-${name}.tar.xz`);

/** Makes the node write a checkpoint, and waits until it has trimmed the log. @param {{ url: string }} node */
async function compact(node) {
  const filler = JSON.stringify({ topic: "filler", event: "filler", payload: { text: "x".repeat(250_000) } });
  for (let count = 0; count < FILLERS; count++) await api(node, "broadcast", filler);
  await setTimeout(TRIM_DELAY_MS);
}

/**
 * Revokes some users everywhere, and others for the topic.
 * @param {{ url: string }} node
 * @param {string} prefix of their IDs
 * @returns {Promise<Revoked>}
 */
async function revokeSome(node, prefix) {
  const issuedAt = now() - 1;
  const ids = (/** @type {string} */ kind) => Array.from({ length: 8 }, (_, n) => `${prefix}-${kind}-${n}`);
  const revoked = { issuedAt, loggedOut: ids("logged-out"), removed: ids("removed") };
  await api(node, "revoke", { ids: revoked.loggedOut });
  await api(node, "revoke", { ids: revoked.removed, topic: TOPIC });
  return revoked;
}

/**
 * Stores revocations, and lets them expire.
 * @param {TestContext} t
 * @param {string} option the broker and its URL, or the state file
 */
async function recordSummaries(t, option) {
  const node = await serve(t, `${flagsWith("1s")} ${option}`, {}, server);
  const revoked = await revokeSome(node, "summarized");
  await setTimeout(3_000);
  // The state file drops expired revocations at its next write.
  await api(node, "revoke", { id: "sweeper" });
  if (!option.startsWith("--state")) await compact(node);
  await node.stop("SIGTERM");
  return revoked;
}

/**
 * Stores messages and revocations with the standalone server, both before and after a checkpoint.
 * @param {TestContext} t
 * @param {string} option the broker and its URL
 * @returns {Promise<Record>}
 */
async function recordServer(t, option) {
  const summarized = hasSummaries ? await recordSummaries(t, option) : undefined;
  const node = await serve(t, `${flagsWith()} ${option}`, {}, server);
  const { position } = await enter(node, sign({ sub: "reader" }));
  const eventId = (await readEvents(node, undefined, (events) => events.some(({ id }) => id))).at(-1)?.id;
  /** @type {Required<Omit<Record, "room" | "eventId" | "summarized">>} */
  const record = { position, messages: [], issuedAt: now(), loggedOut: [], removed: [] };
  const store = async (/** @type {number} */ n) => {
    const note = { event: "said", payload: { n, text: "Grüße 👋" } };
    const piece = { event: "piece", payload: { n, text: "word " } };
    for (const message of [note, piece]) await api(node, "broadcast", { topic: TOPIC, ...message });
    record.messages.push(note, piece);
    await api(node, "revoke", { id: `logged-out-${n}` });
    record.loggedOut.push(`logged-out-${n}`);
    if ((await call(node, "revoke", { id: `removed-${n}`, topic: TOPIC })).ok) record.removed.push(`removed-${n}`);
  };

  await store(0);
  await compact(node);
  await store(1);
  await expectRevocations(node, { ...record, summarized });
  await node.stop("SIGTERM");
  return { ...record, eventId, summarized };
}

/**
 * Stores messages with the reference app, for a release without the standalone server.
 * @param {string} option the broker and its URL
 * @returns {Promise<Record>}
 */
async function recordApp(option) {
  const node = await Node.run([...option.split(" "), "--cluster", "default"], app);
  const { user, position } = await enter(node);
  const messages = [0, 1].map((n) => ({ event: "said", payload: { n } }));
  for (const { payload } of messages) assert.equal((await user.push(TOPIC, "say", payload)).status, "ok");
  await node.stop();
  return { position, messages };
}

describe("fixtures", { concurrency: true }, () => {
  for (const name of /** @type {const} */ (["nats", "redis", "postgres"])) {
    test(`records ${name}`, { skip: !help.includes(`${optionOf(name)} `) }, async (t) => {
      const broker = await Broker.start(t, name);
      const option = `${optionOf(name)} ${broker.url}`;
      const record = existsSync(server) ? await recordServer(t, option) : await recordApp(option);
      if (broker instanceof Database) {
        // No node is running, so this message stays in the outbox.
        await broker.sql(`SELECT wingbeat.broadcast('${TOPIC}', 'said', '{"n": 2}')`);
        record.messages.push({ event: "said", payload: { n: 2 } });
      }
      if (help.includes("--rooms ")) {
        record.room = "board:stored";
        const owner = await ownRoom(t, name, broker.url, record.room, app);
        await owner.stop("SIGKILL");
      }
      await pack(t, broker, record, fixtureOf(name));
    });
  }

  test("records the state file", { skip: !hasStateFile }, async (t) => {
    const state = await temporaryFolder(t);
    const option = `--state ${join(state, "state.db")}`;
    const summarized = hasSummaries ? await recordSummaries(t, option) : undefined;
    const node = await serve(t, `${flagsWith()} ${option}`, {}, server);
    const record = { ...(await revokeSome(node, "recent")), summarized };
    await expectRevocations(node, record);
    await node.stop("SIGTERM");
    await packFolder(state, record, fixtureOf("file"));
  });
});
