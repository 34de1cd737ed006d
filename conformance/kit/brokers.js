// Runs brokers as child processes, each with its own folder. They can be killed and started again at the same address.
// NATS and PostgreSQL then still have the shared log. Redis has lost everything, because it writes nothing to disk; a
// test expects this.

import { mkdir, mkdtemp, rm } from "node:fs/promises";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { pathOf, skipWithout } from "./installed.js";
import { holdPort } from "./port.js";
import { Postgres, skipWithoutPostgres, startPgBouncer, urlOf } from "./postgres.js";
import { Program } from "./program.js";

/** @typedef {"nats" | "redis" | "postgres" | "pgbouncer"} Name */

/** The command of each broker besides PostgreSQL. @satisfies {Record<string, (port: string, folder: string) => string[]>} */
const COMMANDS = {
  nats: (port, folder) => ["nats-server", "-a", "127.0.0.1", "-p", port, "-js", "-sd", folder],
  redis: (port, folder) => ["redis-server", "--bind", "127.0.0.1", "--port", port, "--dir", folder, "--save", ""],
};

/** NATS and Redis. Outside CI, tests skip those that are not installed. */
export const BROKERS = Object.keys(COMMANDS).map((name) => ({ name, skip: skipWithout(`${name}-server`) }));

/** PostgreSQL, directly and behind PgBouncer in transaction mode. */
const DATABASES = [
  { name: "postgres", skip: skipWithoutPostgres },
  { name: "pgbouncer", skip: skipWithoutPostgres || skipWithout("pgbouncer") },
];

export const ALL_BROKERS = [...BROKERS, ...DATABASES];

const chosen = process.env.WINGBEAT_BROKERS?.split(",");
const known = ALL_BROKERS.map(({ name }) => name);
if (chosen?.some((name) => !known.includes(name))) {
  throw new Error(`expected some of ${known} in WINGBEAT_BROKERS, got "${chosen}"`);
}

/**
 * The brokers for a scenario: those in WINGBEAT_BROKERS, or else `few` if FEW_BROKERS is set, or else all.
 * @param {Name[]} few
 * @param {string[]} possible the brokers that the scenario can run on
 */
export function brokersFor(few, possible = known) {
  const names = chosen ?? (process.env.FEW_BROKERS ? few : known);
  return ALL_BROKERS.filter(({ name }) => names.includes(name) && possible.includes(name));
}

/** The option `skip` for a test that is not about a broker. */
export const skipIfChosen = Boolean(chosen) && "WINGBEAT_BROKERS is set";

/** The option that gives a node the URL of this broker. @param {string} name */
export const optionOf = (name) => (name === "pgbouncer" ? "--postgres" : `--${name}`);

/**
 * NATS and Redis, for a scenario that is the same on each. With FEW_BROKERS, it runs only on the one with this name.
 * @param {keyof typeof COMMANDS} name
 */
export const allOrOnly = (name) => BROKERS.filter((broker) => !process.env.FEW_BROKERS || broker.name === name);

/** One server of NATS or Redis. */
export class Broker {
  /** @type {string[]} the name of the program, and its arguments */
  command = [];
  /** @type {Program | undefined} */
  #program;
  #isRemoved = false;

  /**
   * Starts a broker, which stops when the test ends.
   * @param {import("node:test").TestContext} t
   * @param {Name} name
   */
  static async start(t, name) {
    if (name === "postgres" || name === "pgbouncer") return Database.start(t, name);
    const broker = await Broker.prepare(t, name);
    broker.command = COMMANDS[name](`${broker.port}`, broker.folder);
    await broker.start();
    return broker;
  }

  /**
   * Chooses the port and folder of a server, which is removed when the test ends. Set its `command` before `start`.
   * @param {import("node:test").TestContext} t
   * @param {keyof typeof COMMANDS} name
   */
  static async prepare(t, name) {
    const broker = new Broker(name, await holdPort(), await mkdtemp(join(tmpdir(), `wingbeat-${name}-`)));
    t.after(async () => {
      const status = broker.#program?.child.exitCode;
      if (status) t.diagnostic(`${name} has crashed, with the status ${status}`);
      broker.#isRemoved = true;
      await broker.kill();
      await rm(broker.folder, { recursive: true, maxRetries: 3 });
    });
    return broker;
  }

  /** @param {string} name @param {number} port @param {string} folder */
  constructor(name, port, folder) {
    this.name = name;
    this.port = port;
    this.folder = folder;
    this.url = `${name}://127.0.0.1:${port}`;
  }

  get exited() {
    return this.#program?.exited ?? Promise.resolve();
  }

  /** Starts the server with the files that it has left. */
  async start() {
    if (this.#isRemoved) return;
    const [name = "", ...args] = this.command;
    this.#program = new Program([pathOf(name), ...args], { cwd: this.folder, isQuiet: true });
    await this.#program.untilAccepts(this.port);
  }

  /** Deletes the files of a broker that does not run. */
  async erase() {
    await rm(this.folder, { recursive: true });
    await mkdir(this.folder);
  }

  /** Restarts the broker in an orderly way, so that it keeps its data. */
  async restart() {
    if (this.name === "redis") connect(this.port, "127.0.0.1").on("error", () => {}).write("SHUTDOWN SAVE\r\n");
    else this.signal("SIGTERM");
    await this.exited;
    await this.start();
  }

  /** @param {NodeJS.Signals} signal */
  signal(signal) {
    this.#program?.child.kill(signal);
  }

  /** Kills the broker, as a power failure would. */
  async kill() {
    await this.#program?.stop();
  }
}

/** PostgreSQL with the methods of a `Broker`. PgBouncer keeps running while PostgreSQL is down. */
export class Database {
  #server;

  /**
   * @param {import("node:test").TestContext} t
   * @param {"postgres" | "pgbouncer"} name
   */
  static async start(t, name) {
    const server = await Postgres.prepare(t);
    await server.start();
    return new Database(server, name === "pgbouncer" ? await startPgBouncer(t, server) : server.port);
  }

  /** @param {Postgres} server @param {number} port the port for the nodes */
  constructor(server, port) {
    this.#server = server;
    this.port = port;
    this.url = urlOf(`127.0.0.1:${port}`);
  }

  /** Runs statements past PgBouncer. Returns psql's unaligned output, without its last newline. @param {string} text */
  sql(text) {
    return this.#server.sql(text);
  }

  start() {
    return this.#server.start();
  }

  erase() {
    return this.#server.erase();
  }

  async restart() {
    await this.#server.stop();
    await this.start();
  }

  kill() {
    return this.#server.kill();
  }
}
