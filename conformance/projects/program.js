// Runs the program of a project with `cargo run`, as its author would.

import { spawn } from "node:child_process";
import { once } from "node:events";

import { holdPort } from "../kit/port.js";

/** The line that a program prints when it listens, on standard output or in its log. */
const LISTENING = /listening (?:on http:\/\/|address=)(\S+:\d+)/;

export class Program {
  /** @type {import("node:child_process").ChildProcess | null} */
  #process = null;
  /** Stays reserved while the program is stopped. */
  #port = 0;
  /** All that the program has printed since it started. */
  output = "";
  url = "";

  /** @param {string} folder of the project */
  constructor(folder) {
    this.folder = folder;
  }

  /**
   * Starts the program in `folder`. It stops when the test ends.
   * @param {import("node:test").TestContext} t
   * @param {string | undefined} folder
   */
  static async start(t, folder) {
    if (folder === undefined) throw new Error("which project? `cargo xtask test projects` makes it and says so");
    const program = new Program(folder);
    t.after(() => program.stop());
    await program.start();
    return program;
  }

  /** Starts the program. After a stop, it uses the same port again. @param {NodeJS.ProcessEnv} [env] */
  async start(env = {}) {
    this.#port ||= await holdPort();
    const child = spawn(process.env.CARGO ?? "cargo", ["run", "--quiet"], {
      cwd: this.folder,
      env: { ...process.env, PORT: `${this.#port}`, ...env },
      stdio: ["ignore", "pipe", "pipe"],
    });
    this.#process = child;
    this.output = "";
    await new Promise((resolve, reject) => {
      const hear = (/** @type {Buffer} */ text) => {
        this.output += text;
        const [, address] = LISTENING.exec(this.output) ?? [];
        if (address === undefined) return;
        this.url = `http://${address}`;
        resolve(null);
      };
      child.stdout.on("data", hear);
      child.stderr.on("data", hear);
      child.on("close", () => reject(new Error(`the program ended before it listened: ${this.output}`)));
    });
  }

  /** Kills the program, and waits until its process has ended. */
  async stop() {
    const child = this.#process;
    if (!child || child.exitCode !== null || child.signalCode !== null) return;
    const gone = once(child, "exit");
    child.kill("SIGKILL");
    await gone;
  }
}
