// Packs what a broker or a state file has stored into a fixture, and starts a broker with the data of a fixture.

import { execFile } from "node:child_process";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { Broker, Database } from "../../kit/brokers.js";
import { dump } from "../../kit/postgres.js";

/** @typedef {import("node:test").TestContext} TestContext */
/** @typedef {"nats" | "redis" | "postgres"} Name */

/**
 * @typedef {object} Revoked
 * @property {number} issuedAt the `iat` of tokens that the revocations cover
 * @property {string[]} loggedOut users whose tokens are revoked
 * @property {string[]} removed users whose tokens are revoked for the topic
 */

/**
 * What a release has given to its clients or confirmed to its backend. Fields that the release lacks are left out.
 * @typedef {object} Record
 * @property {string} position from before the first message
 * @property {{ event: string, payload: object }[]} messages those that follow the position
 * @property {string} [eventId] the position as the ID of a server-sent event
 * @property {number} [issuedAt] the `iat` of tokens that the revocations cover
 * @property {string[]} [loggedOut] users whose tokens are revoked
 * @property {string[]} [removed] users whose tokens are revoked for the topic
 * @property {Revoked} [summarized] revocations that had expired, and of which only a summary is left
 * @property {string} [room] a room that its owner never released
 */

export const FIXTURES = fileURLToPath(new URL("fixtures", import.meta.url));
export const TOPIC = "log:stored";

/** Fixtures keep their timestamps, so messages and revocations last for a century. */
export const flagsWith = (revokeFor = "36500d") =>
  `--allow log:* --history log:*=1000/36500d --history filler=1/36500d --revoke-for ${revokeFor}`;

const tar = (/** @type {string[]} */ ...args) => promisify(execFile)("tar", args);

/**
 * Stops the broker, and writes its data and the record to a fixture.
 * @param {TestContext} t
 * @param {Broker | Database} broker
 * @param {Record} record
 * @param {string} file
 */
export async function pack(t, broker, record, file) {
  const folder = broker instanceof Database ? await dumpToFolder(t, broker) : await stop(broker);
  await packFolder(folder, record, file);
}

/** Writes a folder and the record to a fixture. @param {string} folder @param {Partial<Record>} record @param {string} file */
export async function packFolder(folder, record, file) {
  await writeFile(join(folder, "record.json"), JSON.stringify(record, null, 2));
  await tar("--create", "--xz", "--owner=0", "--group=0", "--numeric-owner", "--file", file, "--directory", folder, ".");
}

/**
 * Starts a broker that has the data of a fixture.
 * @param {TestContext} t
 * @param {Name} name
 * @param {string} file
 * @returns {Promise<{ url: string, record: Record }>}
 */
export async function unpack(t, name, file) {
  const broker = await Broker.start(t, name);
  if (broker instanceof Broker) await broker.kill().then(() => broker.erase());
  const folder = broker instanceof Broker ? broker.folder : await temporaryFolder(t);
  const record = await unpackInto(folder, file);
  if (broker instanceof Broker) await broker.start();
  else await broker.sql(await readFile(join(folder, "dump.sql"), "utf8"));
  return { url: broker.url, record };
}

/** Extracts a fixture, and returns its record. @param {string} folder @param {string} file @returns {Promise<Record>} */
export async function unpackInto(folder, file) {
  await tar("--extract", "--file", file, "--directory", folder);
  return JSON.parse(await readFile(join(folder, "record.json"), "utf8"));
}

/** Returns the folder with the broker's files. @param {Broker} broker */
async function stop(broker) {
  if (broker.name === "redis") connect(broker.port, "127.0.0.1").on("error", () => {}).write("SHUTDOWN SAVE\r\n");
  else broker.signal("SIGINT");
  await broker.exited;
  return broker.folder;
}

/**
 * Nodes empty a schema that was restored from a backup. So the script ends with statements that make the new database
 * look like the original: it catches up with the transaction IDs, and forgets where the tables came from.
 * @param {TestContext} t
 * @param {Database} database
 */
async function dumpToFolder(t, database) {
  const lastId = await database.sql("SELECT pg_current_xact_id()");
  const statements = [
    await dump(database.url),
    `DO $$ BEGIN WHILE pg_current_xact_id() < '${lastId}' LOOP COMMIT; END LOOP; END $$;`,
  ];
  const hasSource = (await database.sql("SELECT to_regclass('wingbeat.source') IS NOT NULL")) === "t";
  if (hasSource) statements.push("DELETE FROM wingbeat.source;");
  const folder = await temporaryFolder(t);
  await writeFile(join(folder, "dump.sql"), statements.join("\n"));
  return folder;
}

/** Creates a folder, which is removed when the test ends. @param {TestContext} t */
export async function temporaryFolder(t) {
  const folder = await mkdtemp(join(tmpdir(), "wingbeat-stored-"));
  t.after(() => rm(folder, { recursive: true }));
  return folder;
}
