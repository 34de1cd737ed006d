// Runs the program under test, by default the chat, on a free port. After a stop it starts again at the same port,
// because open pages reconnect there.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { holdAddress } from "../kit/port.js";

const CHAT = process.env.WINGBEAT_CHAT ?? fileURLToPath(new URL("../../target/debug/wingbeat-chat", import.meta.url));
const SECRET = "a secret of the tests, long enough to be taken, and known to nobody else in this world";

/** The server refuses settings that it does not know, such as the variables that name programs for the tests. */
const ENVIRONMENT = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("WINGBEAT_")));

export class Server {
  /** @type {import("node:child_process").ChildProcess | null} */
  #process = null;
  /** The output of the server on stderr, for the error of a failed test. */
  #stderr = "";
  /** @type {[string, ...string[]]} */
  #command = [CHAT];
  url = "";

  /**
   * Starts a server on a free port. It stops when the test ends.
   * @param {import("node:test").TestContext} t
   * @param {[string, ...string[]]} [command] another program, with its arguments
   */
  static async start(t, command) {
    const server = new Server();
    if (command) server.#command = command;
    t.after(() => server.stop("SIGKILL"));
    await server.start();
    return server;
  }

  /**
   * Starts the server. After a stop, it uses the same port again.
   * @param {string} [secret]
   */
  async start(secret = SECRET) {
    const listen = this.url === "" ? await holdAddress() : new URL(this.url).host;
    const [program, ...options] = this.#command;
    const child = spawn(program, options, {
      env: { ...ENVIRONMENT, WINGBEAT_LISTEN: listen, WINGBEAT_SECRET: secret },
      stdio: ["ignore", "pipe", "pipe"],
    });
    this.#process = child;
    child.stderr.on("data", (text) => (this.#stderr += text));
    for await (const line of createInterface({ input: child.stdout })) {
      const address = /^listening on (http:\S+)$/.exec(line)?.[1];
      if (address === undefined) continue;
      this.url = address;
      child.stdout.resume();
      return;
    }
    throw new Error(`${program} ended before it listened: ${this.#stderr}`);
  }

  /**
   * Stops the server and waits until its process has ended.
   * @param {NodeJS.Signals} signal
   * @returns {Promise<number | null>} its exit status; null if the signal killed it
   */
  async stop(signal) {
    const child = this.#process;
    if (!child || child.exitCode !== null || child.signalCode !== null) return child?.exitCode ?? null;
    const gone = once(child, "exit");
    child.kill(signal);
    const [status] = await gone;
    return status;
  }
}
