// Runs PostgreSQL and PgBouncer as child processes, and sends SQL to them with psql.

import { execFile, spawn } from "node:child_process";
import { existsSync, readdirSync, readFileSync, realpathSync } from "node:fs";
import { appendFile, chown, mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { promisify } from "node:util";

import { pathOf } from "./installed.js";
import { holdPort } from "./port.js";
import { Program } from "./program.js";

/** @typedef {import("node:test").TestContext} TestContext */

/** Debian has a folder for each version here, and none of them in PATH. */
const DEBIAN = "/usr/lib/postgresql";

const versions = existsSync(DEBIAN) ? readdirSync(DEBIAN).sort((a, b) => Number(b) - Number(a)) : [];
const initdb = [...(process.env.PATH ?? "").split(delimiter), ...versions.map((name) => join(DEBIAN, name, "bin"))]
  .map((folder) => join(folder, "initdb"))
  .find((path) => existsSync(path));

/** The option `skip` for a test that needs PostgreSQL. If the variable CI is set, such a test fails instead. */
export const skipWithoutPostgres = !process.env.CI && !initdb && "PostgreSQL is not installed";

/** Both servers refuse to run as root, so root runs them as `nobody`. */
const OWNER = process.getuid?.() === 0 ? { uid: 65534, gid: 65534 } : undefined;

/** The programs inherit no variable such as PGHOSTADDR, which would lead them to another database. */
const PROCESS = { ...OWNER, cwd: "/", env: { PATH: process.env.PATH, PGCLIENTENCODING: "UTF8" } };
const SERVER = { ...PROCESS, isQuiet: true };

const SETTINGS = `
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
shared_buffers = 32MB
restart_after_crash = off
# Only processes crash in the tests, so the operating system keeps what they have written.
fsync = off
# A replica that was away can catch up.
wal_keep_size = 256MB
wal_retrieve_retry_interval = 200ms
`;

/** @param {string[]} addresses each as HOST:PORT */
export const urlOf = (...addresses) => `postgres://postgres@${addresses.join()}/postgres`;

export class Postgres {
  /** @type {Program | undefined} */
  #daemon;
  #isRemoved = false;

  /**
   * Chooses the port and folder of a server, which is removed when the test ends.
   * @param {TestContext} t
   */
  static async prepare(t) {
    const folder = await makeFolder("postgres");
    const server = new Postgres(await holdPort(), join(folder, "data"));
    t.after(async () => {
      server.#isRemoved = true;
      await server.kill();
      await rm(folder, { recursive: true, maxRetries: 3 });
    });
    return server;
  }

  /** @param {number} port @param {string} folder */
  constructor(port, folder) {
    this.port = port;
    this.folder = folder;
    this.url = urlOf(`127.0.0.1:${port}`);
  }

  get exited() {
    return this.#daemon?.exited ?? Promise.resolve();
  }

  /** Starts the server with the files that it has left, or with an empty database, and waits until it answers. */
  async start() {
    if (!this.#isRemoved && !existsSync(this.folder)) {
      await run("initdb", ["-D", this.folder, "-U", "postgres", "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync"]);
      await appendFile(join(this.folder, "postgresql.conf"), SETTINGS);
    }
    if (this.#isRemoved) return;
    this.#daemon = new Program([programOf("postgres"), "-D", this.folder, "-p", `${this.port}`], SERVER);
    await untilAnswers(this.#daemon, this.url);
  }

  /**
   * Replaces the files of a server that does not run, and starts it as an asynchronous replica.
   * @param {string} primary its URL
   */
  async follow(primary) {
    await this.erase();
    await run("pg_basebackup", ["-d", primary, "-D", this.folder, "--write-recovery-conf", "-c", "fast", "--no-sync"]);
    await this.start();
  }

  /** Deletes the files of a server that does not run. */
  erase() {
    return rm(this.folder, { recursive: true, force: true });
  }

  /** Stops the server as `pg_ctl stop` does: it ends all sessions, and writes a checkpoint. */
  async stop() {
    this.#daemon?.child.kill("SIGINT");
    await this.exited;
  }

  /** Crashes the server. Its next start replays the write-ahead log, and empties the unlogged tables. */
  async kill() {
    // SIGQUIT lets the main process free its shared memory. It writes no data.
    this.signal("SIGKILL", "SIGQUIT");
    await this.exited;
  }

  /**
   * Sends a signal to all processes of the server. Each of them has a process group of its own.
   * @param {NodeJS.Signals} signal
   * @param {NodeJS.Signals} mainSignal the signal for the main process
   */
  signal(signal, mainSignal = signal) {
    const main = this.#daemon?.child;
    // While it is stopped, the main process neither starts nor reaps a child, so the ids stay valid.
    if (!main?.pid || !main.kill("SIGSTOP")) return;
    while (/[RSD]/.test(statusOf(main.pid).state));
    const pids = readdirSync("/proc").map(Number).filter(Boolean);
    for (const pid of pids) if (statusOf(pid).parent === main.pid) process.kill(pid, signal);
    main.kill(mainSignal);
    if (mainSignal !== "SIGSTOP") main.kill("SIGCONT");
  }

  /** @param {string} text */
  sql(text) {
    return sql(this.url, text);
  }
}

/**
 * Starts PgBouncer in transaction mode, which stops when the test ends. Returns its port.
 * @param {TestContext} t
 * @param {Postgres} server
 */
export async function startPgBouncer(t, server) {
  const [program, port, folder] = [pathOf("pgbouncer"), await holdPort(), await makeFolder("pgbouncer")];
  const config = [
    `[databases]\npostgres = host=127.0.0.1 port=${server.port} user=postgres`,
    `[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = ${port}\nunix_socket_dir =\nauth_type = any`,
    "pool_mode = transaction",
    // A client that relies on its session then fails at once, and not only under load.
    "server_round_robin = 1\nmin_pool_size = 4",
    // With the default, each restart of PostgreSQL becomes an outage of 15 s, which is longer than a lease.
    "server_login_retry = 1",
  ];
  const file = join(folder, "pgbouncer.ini");
  await writeFile(file, `${config.join("\n")}\n`);
  if (OWNER) await chown(file, OWNER.uid, OWNER.gid);
  const daemon = new Program([program, file], { ...SERVER, t });
  t.after(() => rm(folder, { recursive: true }));
  await untilAnswers(daemon, urlOf(`127.0.0.1:${port}`));
  return port;
}

/**
 * Runs statements on a new connection; see `Session.sql`.
 * @param {string} url
 * @param {string} text
 */
export async function sql(url, text) {
  const session = new Session(url);
  return session.sql(text).finally(() => session.close());
}

/** Returns an SQL script that creates the database's schemas and rows again. @param {string} url */
export async function dump(url) {
  const { stdout } = await run("pg_dump", ["--no-owner", "--dbname", url]);
  // Older versions of psql don't know these commands.
  return stdout.replace(/^\\(un)?restrict .*$/gm, "");
}

/** The line that psql prints after each text. */
const END = "-- end of output --\n";

/** One connection, in a psql process. An error closes it, and the next call of `sql` connects again. */
export class Session {
  /** @type {import("node:child_process").ChildProcessWithoutNullStreams | undefined} */
  #psql;

  /** @param {string} url */
  constructor(url) {
    this.url = url;
  }

  /**
   * Runs statements, and throws at the first error. Wait for the result before the next call.
   * @param {string} text
   * @returns {Promise<string>} a line for each row, with `|` between the columns and no newline after the last row
   */
  sql(text) {
    this.#psql ??= this.#connect();
    const psql = this.#psql;
    return new Promise((resolve, reject) => {
      let [output, errors] = ["", ""];
      const fail = () => reject(new Error(`psql has ended: ${errors.trim()}`));
      psql.once("close", fail);
      psql.stderr.removeAllListeners("data").on("data", (data) => {
        errors += data;
      });
      psql.stdout.removeAllListeners("data").on("data", (data) => {
        output += data;
        if (!output.endsWith(END)) return;
        psql.off("close", fail);
        resolve(output.slice(0, -END.length - 1));
      });
      psql.stdin.write(`${text}${text.endsWith(";") ? "" : "\n;"}\n\\echo ${END}`);
    });
  }

  close() {
    this.#psql?.kill();
  }

  #connect() {
    const options = ["--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--set=ON_ERROR_STOP=1", this.url];
    const psql = spawn(programOf("psql"), options, PROCESS);
    psql.stdout.setEncoding("utf8");
    psql.stdin.on("error", () => {});
    return psql.once("close", () => {
      this.#psql = undefined;
    });
  }
}

/** Waits until a server answers at `url`. @param {Program} server @param {string} url */
const untilAnswers = (server, url) => server.until(() => sql(url, "SELECT 1"));

/** All programs come from the folder of initdb, so that they have one version. @param {string} name */
function programOf(name) {
  if (!initdb) throw new Error(`expected initdb in PATH or ${DEBIAN}/*/bin; install PostgreSQL`);
  return join(dirname(realpathSync(initdb)), name);
}

/** @param {string} name @param {string[]} options */
function run(name, options) {
  return promisify(execFile)(programOf(name), options, { ...PROCESS, maxBuffer: Infinity });
}

/** @param {string} name */
async function makeFolder(name) {
  const folder = await mkdtemp(join(tmpdir(), `wingbeat-${name}-`));
  if (OWNER) await chown(folder, OWNER.uid, OWNER.gid);
  return folder;
}

/** The state is empty if the process has ended. @param {number} pid */
function statusOf(pid) {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    const [, state = "", parent] = stat.slice(stat.lastIndexOf(")")).split(" ");
    return { state, parent: Number(parent) };
  } catch {
    return { state: "", parent: 0 };
  }
}
