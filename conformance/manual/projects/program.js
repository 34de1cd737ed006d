// Runs the program of a project with `cargo run`, as its author would.

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { holdPort } from "../../kit/port.js";
import { Program, variable } from "../../kit/program.js";
import { PATIENCE } from "../../kit/wait.js";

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

  /**
   * Answers the next login of `page` with a token that expires after 20 s.
   * @param {import("playwright-core").Page} page
   */
  async shortenLogin(page) {
    const config = readFileSync(join(this.folder, ".cargo/config.toml"), "utf8");
    const env = { WINGBEAT_SECRET: config.match(/WINGBEAT_SECRET = "(.+)"/)?.[1], ...process.env };
    const answer = (/** @type {import("playwright-core").Route} */ route) => {
      const args = ["token", "sign", "--max-age", "20", route.request().postData() ?? ""];
      const token = execFileSync(variable("TOKEN_SIGNER"), args, { env, encoding: "utf8" }).trim();
      return route.fulfill({ json: { token } });
    };
    await page.route("**/login", answer, { times: 1 });
  }

  /** @param {NodeJS.Signals} [signal] */
  async stop(signal) {
    await this.#program?.stop(signal);
  }
}
