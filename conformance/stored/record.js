// Records the fixtures of the release in WINGBEAT_EARLIER_RELEASE. See README.md.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { basename, join } from "node:path";
import { describe, test } from "node:test";
import { setTimeout } from "node:timers/promises";

import { Broker, Database, optionOf } from "../kit/brokers.js";
import { variable } from "../kit/program.js";
import { Node } from "../nodes/cluster.js";
import { api, call, now, serve, sign } from "../standalone/server.js";
import { User } from "../standalone/user.js";
import { FIXTURES, FLAGS, pack, TOPIC } from "./archive.js";
import { ownRoom, readEvents } from "./clients.js";

/** @typedef {import("node:test").TestContext} TestContext */
/** @typedef {import("./archive.js").Record} Record */

const folder = variable("WINGBEAT_EARLIER_RELEASE");
const app = join(folder, "reference-app");
const server = join(folder, "wingbeat");
const help = execFileSync(app, ["--help"], { encoding: "utf8" });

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

/**
 * Stores messages and revocations with the standalone server, both before and after a checkpoint.
 * @param {TestContext} t
 * @param {string} option the broker and its URL
 * @returns {Promise<Record>}
 */
async function recordServer(t, option) {
  const node = await serve(t, `${FLAGS} ${option}`, {}, server);
  const { position } = await enter(node, sign({ sub: "reader" }));
  const eventId = (await readEvents(node, undefined, (events) => events.some(({ id }) => id))).at(-1)?.id;
  /** @type {Required<Omit<Record, "room" | "eventId">>} */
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
  const filler = JSON.stringify({ topic: "filler", event: "filler", payload: { text: "x".repeat(250_000) } });
  for (let count = 0; count < FILLERS; count++) await api(node, "broadcast", filler);
  await setTimeout(TRIM_DELAY_MS);
  await store(1);
  await node.stop("SIGTERM");
  return { ...record, eventId };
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
      await pack(t, broker, record, join(FIXTURES, `${basename(folder).slice(0, 8)}-${name}.tar.xz`));
    });
  }
});
