// One server of a broker, as a child process with its own folder. Its clients reach it through a relay.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

import { pathOf } from "../../kit/installed.js";
import { holdPort } from "../../kit/port.js";
import { untilListening } from "../../kit/brokers.js";
import { Relay } from "../relay.js";

/** The timeout of one command, and of all attempts of `eventually`, in milliseconds. */
const ANSWER_WITHIN = 2_000;
const PATIENCE = 60_000;

/**
 * Repeats `attempt` until it returns a truthy value. Brokers announce no changes of their state, so this polls.
 * @template T
 * @param {string} expected
 * @param {() => Promise<T>} attempt
 * @returns {Promise<NonNullable<T>>}
 */
export async function eventually(expected, attempt) {
  let cause;
  for (const end = performance.now() + PATIENCE; performance.now() < end; await pause(200)) {
    try {
      const result = await attempt();
      if (result) return result;
    } catch (error) {
      cause = error;
    }
  }
  throw new Error(`expected within ${PATIENCE} ms that ${expected}`, { cause });
}

export class Server {
  /** @type {import("node:child_process").ChildProcess | undefined} */
  #child;
  /** @type {string[]} */
  #command = [];
  #isRemoved = false;
  /** @type {Promise<unknown>} */
  exited = Promise.resolve();

  /**
   * @param {Relay} relay
   * @param {number} peerPort the port for the other servers
   * @param {string} folder
   */
  constructor(relay, peerPort, folder) {
    this.relay = relay;
    this.port = relay.target;
    this.peerPort = peerPort;
    this.folder = folder;
  }

  /**
   * Chooses the ports and folders of `count` servers, which are removed when the test ends.
   * @param {import("node:test").TestContext} t
   * @param {number} count
   */
  static async prepare(t, count) {
    const servers = [];
    while (servers.length < count) {
      const relay = await Relay.start(t, await holdPort());
      const server = new Server(relay, await holdPort(), await mkdtemp(join(tmpdir(), "wingbeat-campaign-")));
      t.after(async () => {
        server.#isRemoved = true;
        await server.kill();
        await rm(server.folder, { recursive: true, maxRetries: 3 });
      });
      servers.push(server);
    }
    return servers;
  }

  /**
   * Starts the server for the first time.
   * @param {string[]} config the lines of its configuration file
   * @param {(file: string) => string[]} command
   */
  async run(config, command) {
    const file = join(this.folder, "server.conf");
    await writeFile(file, `${config.join("\n")}\n`);
    this.#command = command(file);
    await this.start();
  }

  /** Starts the server with the files that it has left. */
  async start() {
    if (this.#isRemoved) return;
    const [program = "", ...options] = this.#command;
    this.#child = spawn(pathOf(program), options, { cwd: this.folder, stdio: "ignore" });
    this.exited = once(this.#child, "exit");
    const hasEnded = await Promise.race([untilListening(this.port), this.exited]);
    if (hasEnded) throw new Error(`${program} ended before it listened`);
  }

  /** @param {NodeJS.Signals} signal */
  signal(signal) {
    this.#child?.kill(signal);
  }

  async kill() {
    this.signal("SIGKILL");
    await this.exited;
  }

  /**
   * Sends `request` past the relay, and returns the first group of `answer` in what comes back.
   * @param {string} request
   * @param {RegExp} answer
   */
  async ask(request, answer) {
    const socket = connect(this.port, "127.0.0.1").setEncoding("utf8");
    socket.setTimeout(ANSWER_WITHIN, () => socket.destroy(new Error(`no answer to ${request}`)));
    socket.write(request);
    let input = "";
    for await (const text of socket) {
      input += text;
      const found = answer.exec(input)?.[1];
      if (found !== undefined) return found;
    }
    throw new Error(`the server closed the connection after ${input}`);
  }
}
