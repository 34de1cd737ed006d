// Runs programs as child processes, and reads what they print.

import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { EventEmitter, once } from "node:events";
import { rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { StringDecoder } from "node:string_decoder";
import { after } from "node:test";

import { holdAddress, isListening } from "./port.js";
import { eventually, PATIENCE } from "./wait.js";

/**
 * @typedef {object} OwnOptions
 * @property {import("node:test").TestContext} [t] the program stops when this test ends
 * @property {boolean} [isQuiet] hides the program's stderr; errors of the kit still quote it
 * @property {NodeJS.Signals} [stopSignal] the default of `stop`, otherwise SIGKILL
 * @typedef {OwnOptions & import("node:child_process").SpawnOptionsWithoutStdio} Options
 */

/** The line that our servers print when they listen. */
const LISTENING = /^listening on (\S+)/;

/** How many of its last lines a program keeps. */
const MAX_LINES = 1_000;

/** @type {Set<Program>} */
const running = new Set();
/** The folder for the state files of each test's servers. @type {Map<unknown, string>} */
const stateFolders = new Map();
process.on("exit", () => {
  for (const program of running) program.stop();
  for (const folder of stateFolders.values()) rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
});

/**
 * The folder in which the servers of a test keep their state, instead of the home directory. They create it if needed.
 * @param {import("node:test").TestContext} [t]
 */
export function stateFolder(t) {
  const folder = stateFolders.get(t) ?? join(tmpdir(), `wingbeat-state-${randomUUID()}`);
  stateFolders.set(t, folder);
  return folder;
}

/** Returns the value of a variable that xtask sets, such as the path of a program. @param {string} name */
export function variable(name) {
  const value = process.env[name];
  if (!value) throw new Error(`expected the variable ${name}; run the suite with \`cargo xtask test\``);
  return value;
}

/** A child process. It emits each line of its output as the event `stdout` or `stderr`, and then as `line`. */
export class Program extends EventEmitter {
  /** Where the program listens, as HOST:PORT. */
  address = "";
  /** The same as a URL. */
  url = "";
  /** @type {string[]} */
  #lines = [];
  #closed;
  #stopSignal;

  /**
   * Starts a program, and does not wait for it.
   * @param {string[]} command the program and its arguments
   * @param {Options} [options]
   */
  constructor([path = "", ...args], { t, isQuiet, stopSignal = "SIGKILL", ...options } = {}) {
    super();
    this.#stopSignal = stopSignal;
    const env = options.env ?? { ...process.env, RUST_BACKTRACE: "0" };
    this.child = spawn(path, args, { ...options, env: { STATE_DIRECTORY: stateFolder(t), ...env } });
    /** The exit status and the signal. */
    this.exited = once(this.child, "exit");
    this.#closed = once(this.child, "close");
    running.add(this);
    this.exited.then(() => running.delete(this));
    t?.after(() => this.#stopOrKill());
    for (const stream of /** @type {const} */ (["stdout", "stderr"])) {
      readLines(this.child[stream], (line) => {
        if (this.#lines.push(line) > MAX_LINES) this.#lines.shift();
        this.emit(stream, line);
        this.emit("line", line);
      });
    }
    if (!isQuiet) this.on("stderr", (line) => console.error(line));
  }

  /**
   * Starts a server, and waits until it prints where it listens.
   * @param {string[]} command
   * @param {Options & { listening?: RegExp }} [options] the first group of `listening` is the address or URL
   */
  static async start(command, { listening, ...options } = {}) {
    return new Program(command, options).untilListening(listening);
  }

  get port() {
    return Number(this.address.split(":").at(-1));
  }

  /** The last lines of stdout and stderr. */
  get output() {
    return this.#lines.join("\n");
  }

  get hasEnded() {
    return this.child.exitCode !== null || this.child.signalCode !== null;
  }

  /**
   * Waits for a line that matches, which may already have come. Returns the first group, or else the match.
   * @param {RegExp} pattern
   * @param {number} [patience] in milliseconds
   * @returns {Promise<string>}
   */
  untilPrints(pattern, patience = PATIENCE) {
    return new Promise((resolve, reject) => {
      const fail = (/** @type {string} */ why) =>
        reject(new Error(`expected ${pattern} from ${this.child.spawnfile}, but ${why}:\n${this.output}`));
      const timer = setTimeout(fail, patience, "the time is over").unref();
      const look = (/** @type {string} */ line) => {
        const found = pattern.exec(line);
        if (!found) return false;
        clearTimeout(timer);
        this.off("line", look);
        resolve(found[1] ?? found[0]);
        return true;
      };
      if (!this.#lines.some(look)) this.on("line", look);
      this.#closed.then(() => fail("it has ended"), reject);
    });
  }

  /** Waits until the program prints its address. @param {RegExp} [pattern] @param {number} [patience] */
  async untilListening(pattern = LISTENING, patience = PATIENCE) {
    const printed = await this.untilPrints(pattern, patience);
    this.url = printed.includes("://") ? printed : `http://${printed}`;
    this.address = new URL(this.url).host;
    return this;
  }

  /** Waits for a line of JSON, in which some programs print their addresses. @returns {Promise<any>} */
  async untilPrintsJson() {
    return JSON.parse(await this.untilPrints(/^\{.*\}$/));
  }

  /** Waits until `isReady` holds, and throws if the program ends first. @param {() => Promise<unknown>} isReady */
  async until(isReady) {
    await eventually(`${this.child.spawnfile} is ready`, async () => this.hasEnded || isReady());
    if (this.hasEnded) throw new Error(`${this.child.spawnfile} ended before it was ready:\n${this.output}`);
    return this;
  }

  /** Waits until a program that does not print its address accepts connections. @param {number} port */
  untilAccepts(port) {
    return this.until(() => isListening(port));
  }

  /**
   * Sends a signal, and waits until the process has ended.
   * @param {NodeJS.Signals} [signal]
   * @returns {Promise<number | null>} the exit status; null if a signal killed the process
   */
  async stop(signal = this.#stopSignal) {
    this.child.kill(signal);
    return (await this.exited)[0];
  }

  /** A graceful stop can hang. For example, Celery may wait for its broker, which the test has already stopped. */
  async #stopOrKill() {
    const timer = setTimeout(() => this.child.kill("SIGKILL"), PATIENCE);
    await this.stop();
    clearTimeout(timer);
  }
}

/**
 * Starts the reference app. After a stop, its address stays reserved: pass it here to start the app there again.
 * @param {Options & { address?: string, args?: string[] }} [options]
 */
export async function startReferenceApp({ address, args = [], ...options } = {}) {
  const listen = address ?? (await holdAddress());
  return Program.start([variable("WINGBEAT_REFERENCE_APP"), "--listen", listen, ...args], options);
}

/** Starts the reference app for all tests of a file. */
export async function referenceAppForFile() {
  const app = await startReferenceApp();
  after(() => app.stop());
  return app;
}

/**
 * Calls `onLine` for each line. `node:readline` would also end a line at U+2028, which JSON leaves unescaped.
 * @param {import("node:stream").Readable} stream @param {(line: string) => void} onLine
 */
function readLines(stream, onLine) {
  const decoder = new StringDecoder();
  let rest = "";
  stream.on("data", (chunk) => {
    const lines = (rest + decoder.write(chunk)).split(/\r?\n/);
    rest = lines.pop() ?? "";
    for (const line of lines) onLine(line);
  });
  stream.on("end", () => rest && onLine(rest));
}
