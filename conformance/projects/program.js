// Runs the program of a project with `cargo run`, as its author would.

import { holdPort } from "../kit/port.js";
import { Program } from "../kit/program.js";
import { PATIENCE } from "../kit/wait.js";

/** The line that a program prints when it listens, on standard output or in its log. */
const LISTENING = /listening (?:on http:\/\/|address=)(\S+:\d+)/;

/** `cargo run` may have to compile first. */
const BUILD_PATIENCE = 30 * PATIENCE;

export class Project {
  /** @type {Program | undefined} */
  #program;
  url = "";

  /** @param {string} folder @param {number} port stays reserved while the program is stopped */
  constructor(folder, port) {
    this.folder = folder;
    this.port = port;
  }

  /**
   * Starts the program in `folder`. It stops when the test ends.
   * @param {import("node:test").TestContext} t
   * @param {string} folder
   */
  static async start(t, folder) {
    const project = new Project(folder, await holdPort());
    t.after(() => project.stop());
    await project.start();
    return project;
  }

  /** What the program has printed since it started. */
  get output() {
    return this.#program?.output ?? "";
  }

  /** Starts the program. After a stop, it uses the same port again. @param {NodeJS.ProcessEnv} [more] */
  async start(more = {}) {
    const env = { ...process.env, PORT: `${this.port}`, ...more };
    this.#program = new Program([process.env.CARGO ?? "cargo", "run", "--quiet"], { cwd: this.folder, env, isQuiet: true });
    this.url = (await this.#program.untilListening(LISTENING, BUILD_PATIENCE)).url;
  }

  async stop() {
    await this.#program?.stop();
  }
}
