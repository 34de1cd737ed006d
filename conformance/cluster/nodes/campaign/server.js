// One server of a broker, as a child process with its own folder. Its clients reach it through a relay.

import { writeFile } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";

import { Broker } from "../../../kit/brokers.js";
import { holdPort } from "../../../kit/port.js";
import { FaultyProxy } from "../../../kit/proxy.js";

/** @typedef {Awaited<ReturnType<typeof prepare>>} Server */

/** The timeout of one command, in milliseconds. */
const ANSWER_WITHIN = 2_000;

/**
 * Chooses the ports and folders of `count` servers, which are removed when the test ends.
 * @param {import("node:test").TestContext} t
 * @param {"nats" | "redis"} name
 * @param {number} count
 */
export function prepareServers(t, name, count) {
  return Promise.all(Array.from({ length: count }, () => prepare(t, name)));
}

/** @param {import("node:test").TestContext} t @param {"nats" | "redis"} name */
async function prepare(t, name) {
  const broker = await Broker.prepare(t, name);
  return Object.assign(broker, {
    relay: await FaultyProxy.start(broker.port, t),
    /** The port for the other servers. */
    peerPort: await holdPort(),

    /**
     * Starts the server for the first time.
     * @param {string[]} config the lines of its configuration file
     * @param {(file: string) => string[]} command
     */
    async run(config, command) {
      const file = join(broker.folder, "server.conf");
      await writeFile(file, `${config.join("\n")}\n`);
      broker.command = command(file);
      await broker.start();
    },

    /**
     * Sends `request` past the relay, and returns the first group of `answer` in what comes back.
     * @param {string} request
     * @param {RegExp} answer
     */
    async ask(request, answer) {
      const socket = connect(broker.port, "127.0.0.1").setEncoding("utf8");
      socket.setTimeout(ANSWER_WITHIN, () => socket.destroy(new Error(`no answer to ${request}`)));
      socket.write(request);
      let input = "";
      for await (const text of socket) {
        input += text;
        const found = answer.exec(input)?.[1];
        if (found !== undefined) return found;
      }
      throw new Error(`the server closed the connection after ${input}`);
    },
  });
}
