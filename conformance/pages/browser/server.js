// Runs the program under test, by default the chat, on a free port. After a stop it starts again at the same port,
// because open pages reconnect there.

import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";

import { holdAddress } from "../../kit/port.js";
import { Program } from "../../kit/program.js";

export const CHAT = process.env.WINGBEAT_CHAT ?? fileURLToPath(new URL("../../../target/debug/wingbeat-chat", import.meta.url));
export const SECRET = "a secret of the tests, long enough to be taken, and known to nobody else in this world";
/** A restart with this secret ends all sessions, as one does without `WINGBEAT_SECRET`. */
export const NEW_SECRET = "another secret, with which no token was ever signed";

/** The server refuses settings that it does not know, such as the variables that name programs for the tests. */
const ENVIRONMENT = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("WINGBEAT_")));

/**
 * Checks that an example starts with each scheme of a broker's URL as its last argument, and refuses another scheme.
 * @param {import("node:test").TestContext} t
 * @param {string[]} command
 */
export async function checkBrokerUrls(t, command) {
  // No broker listens there, so the nodes serve alone.
  const address = await holdAddress();
  for (const scheme of ["nats", "tls", "redis", "rediss", "postgres", "postgresql"]) {
    const server = await Server.start(t, [...command, `${scheme}://user@${address}`]);
    await server.stop("SIGKILL");
  }
  const expected = "expected a broker URL such as nats://HOST, redis://HOST or postgres://USER@HOST/DATABASE";
  await assert.rejects(Server.start(t, [...command, `mysql://${address}`]), new RegExp(expected));
}

export class Server {
  /** @type {Program | undefined} */
  #program;
  #command;
  url = "";

  /** @param {string[]} command */
  constructor(command) {
    this.#command = command;
  }

  /**
   * Starts a server on a free port. It stops when the test ends.
   * @param {import("node:test").TestContext} t
   * @param {string[]} [command] another program, with its arguments
   */
  static async start(t, command = [CHAT]) {
    const server = new Server(command);
    t.after(() => server.stop("SIGKILL"));
    await server.start();
    return server;
  }

  /** Starts the server. After a stop, it uses the same port again. */
  async start(secret = SECRET) {
    const listen = this.#program?.address ?? (await holdAddress());
    const env = { ...ENVIRONMENT, WINGBEAT_LISTEN: listen, WINGBEAT_SECRET: secret };
    this.#program = new Program(this.#command, { env, isQuiet: true });
    this.url = (await this.#program.untilListening()).url;
  }

  /** Waits for a line of the server's output. @param {RegExp} pattern */
  untilPrints(pattern) {
    return /** @type {Program} */ (this.#program).untilPrints(pattern);
  }

  /** Returns the exit status, or null if the signal killed the server. @param {NodeJS.Signals} signal */
  async stop(signal) {
    return this.#program?.stop(signal);
  }
}
