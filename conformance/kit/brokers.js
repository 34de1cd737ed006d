// Runs brokers as child processes, each with its own folder. They can be killed and started again at the same address.
// NATS and PostgreSQL then still have the shared log. Redis has lost everything, because it writes nothing to disk; a
// test expects this.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, mkdtemp, rm } from "node:fs/promises";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

import { pathOf, skipWithout } from "./installed.js";
import { holdPort } from "./port.js";
import { Postgres, skipWithoutPostgres, startPgBouncer, urlOf } from "./postgres.js";

/** @typedef {"nats" | "redis" | "postgres" | "pgbouncer"} Name */
/** @typedef {{ program: string, scheme: string, arguments: (port: number, folder: string) => string[] }} Kind */

const KINDS = {
  /** @type {Kind} */
  nats: {
    program: "nats-server",
    scheme: "nats",
    arguments: (port, folder) => ["-a", "127.0.0.1", "-p", `${port}`, "-js", "-sd", folder],
  },
  /** @type {Kind} */
  redis: {
    program: "redis-server",
    scheme: "redis",
    arguments: (port, folder) => ["--bind", "127.0.0.1", "--port", `${port}`, "--dir", folder, "--save", ""],
  },
};

/** NATS and Redis. Outside CI, tests skip those that are not installed. */
export const BROKERS = Object.entries(KINDS).map(([name, { program }]) => ({ name, skip: skipWithout(program) }));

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
 * @param {keyof typeof KINDS} name
 */
export const allOrOnly = (name) => BROKERS.filter((broker) => !process.env.FEW_BROKERS || broker.name === name);

/** @param {number} port */
export async function untilListening(port) {
  for (;;) {
    const socket = connect(port, "127.0.0.1");
    const isOpen = await new Promise((resolve) => {
      socket.once("connect", () => resolve(true)).once("error", () => resolve(false));
    });
    socket.destroy();
    if (isOpen) return;
    await pause(20);
  }
}

export class Broker {
  /** @type {import("node:child_process").ChildProcess | undefined} */
  #child;
  /** @type {Kind} */
  #kind;
  /** @type {number} */
  #port;
  /** @type {string} */
  #folder;

  /**
   * Starts a broker, which stops when the test ends.
   * @param {import("node:test").TestContext} t
   * @param {Name} name
   */
  static async start(t, name) {
    if (name === "postgres" || name === "pgbouncer") return Database.start(t, name);
    const broker = new Broker(KINDS[name], await holdPort(), await mkdtemp(join(tmpdir(), `wingbeat-${name}-`)));
    t.after(async () => {
      if (broker.#child?.exitCode) t.diagnostic(`${name} has crashed, with the status ${broker.#child.exitCode}`);
      await broker.kill();
      await rm(broker.#folder, { recursive: true });
    });
    await broker.start();
    return broker;
  }

  /**
   * @param {Kind} kind
   * @param {number} port
   * @param {string} folder
   */
  constructor(kind, port, folder) {
    this.#kind = kind;
    this.#port = port;
    this.#folder = folder;
  }

  get url() {
    return `${this.#kind.scheme}://127.0.0.1:${this.#port}`;
  }

  async start() {
    const program = pathOf(this.#kind.program);
    this.#child = spawn(program, this.#kind.arguments(this.#port, this.#folder), { stdio: "ignore" });
    await untilListening(this.#port);
  }

  /** Deletes the files of a broker that does not run. */
  async erase() {
    await rm(this.#folder, { recursive: true });
    await mkdir(this.#folder);
  }

  /** Restarts the broker in an orderly way, so that it keeps its data. */
  async restart() {
    const child = /** @type {import("node:child_process").ChildProcess} */ (this.#child);
    const exited = once(child, "exit");
    if (this.#kind === KINDS.redis) connect(this.#port, "127.0.0.1").on("error", () => {}).write("SHUTDOWN SAVE\r\n");
    else child.kill("SIGTERM");
    await exited;
    await this.start();
  }

  /** Kills the broker, as a power failure would. */
  async kill() {
    if (!this.#child || this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    const exited = once(this.#child, "exit");
    this.#child.kill("SIGKILL");
    await exited;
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
