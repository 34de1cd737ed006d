// Runs what the tabs talk to: two Wingbeat nodes on Redis, and backend processes that share a SQLite file.

import { randomBytes } from "node:crypto";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";

import { Broker } from "../../../kit/brokers.js";
import { holdAddress } from "../../../kit/port.js";
import { Program, variable } from "../../../kit/program.js";
import { Node } from "../../../cluster/nodes/cluster.js";
import { serveModels } from "./model.js";
import { bundle } from "./sdks.js";

/** @import { TestContext } from "node:test" */

/** @typedef {{ name: string, language: "JavaScript" | "Python", sdk: import("./sdks.js").Sdk }} Stack */

/** Each scenario runs on each of these. @type {Stack[]} */
export const STACKS = [
  { name: "JavaScript", language: "JavaScript", sdk: "latest" },
  { name: "JavaScript with the lowest versions", language: "JavaScript", sdk: "lowest" },
  { name: "Python", language: "Python", sdk: "latest" },
];

export const SECRET = randomBytes(32).toString("hex");
const SECRETS = { WINGBEAT_JWT_SECRET: SECRET, WINGBEAT_API_KEY: randomBytes(32).toString("hex") };
const PYTHON = join(import.meta.dirname, "../../sdk/.venv/bin/python");

const SCHEMA = `
  PRAGMA journal_mode = WAL;
  PRAGMA synchronous = OFF;
  CREATE TABLE chats (id TEXT PRIMARY KEY, version INTEGER NOT NULL DEFAULT 0);
  CREATE TABLE messages (
    chat TEXT NOT NULL, id TEXT NOT NULL, position INTEGER NOT NULL, json TEXT NOT NULL, PRIMARY KEY (chat, id)
  );
`;

/** Two nodes, which keep their addresses through a restart. */
export class Wingbeat {
  /** @type {Node[]} */
  #nodes = [];
  #t;
  #broker;

  /** @param {TestContext} t @param {Broker} broker @param {string[]} addresses */
  constructor(t, broker, addresses) {
    this.#t = t;
    this.#broker = broker;
    this.addresses = addresses;
  }

  /** @param {TestContext} t */
  static async start(t) {
    const broker = /** @type {Broker} */ (await Broker.start(t, "redis"));
    const wingbeat = new Wingbeat(t, broker, [await holdAddress(), await holdAddress()]);
    await wingbeat.up();
    return wingbeat;
  }

  /** Starts or resumes the nodes, unless they are running. */
  async up() {
    const options = ["--allow", "answer:{sub}:*", "--history", "answer:*", "--redis", this.#broker.url];
    const launch = (/** @type {string} */ address) =>
      new Node([variable("WINGBEAT_BINARY"), "serve", "--listen", address, ...options], {
        t: this.#t,
        env: { ...SECRETS, WINGBEAT_THREADS: "1" },
        isQuiet: true,
      });
    if (this.#nodes.length === 0) this.#nodes = this.addresses.map(launch);
    for (const node of this.#nodes) node.child.kill("SIGCONT");
    await Promise.all(this.#nodes.map(async (node) => (await node.untilListening()).untilReady()));
  }

  /** @param {{ erase?: boolean }} [options] `erase` also removes the histories from the broker */
  async down({ erase = false } = {}) {
    await Promise.all(this.#nodes.splice(0).map((node) => node.stop("SIGKILL")));
    if (!erase) return;
    await this.#broker.kill();
    await this.#broker.erase();
    await this.#broker.start();
  }

  async freeze() {
    await Promise.all(this.#nodes.map((node) => node.freeze()));
  }
}

export class Site {
  /** @type {Program[]} each calls the node with the same position */
  backends = [];
  #env;

  /**
   * @param {Stack} stack
   * @param {Wingbeat} wingbeat
   * @param {string} database
   * @param {Awaited<ReturnType<typeof serveModels>>} provider
   */
  constructor(stack, wingbeat, database, { url, models }) {
    this.stack = stack;
    this.wingbeat = wingbeat;
    this.models = models;
    this.db = new DatabaseSync(database, { timeout: 60_000 });
    this.db.exec(SCHEMA);
    this.#env = { ...SECRETS, DATABASE: database, MODEL_URL: url };
  }

  /** @param {TestContext} t @param {Stack} stack @param {Wingbeat} wingbeat */
  static async start(t, stack, wingbeat) {
    const folder = await mkdtemp(join(tmpdir(), "wingbeat-chats-"));
    const site = new Site(stack, wingbeat, join(folder, "chats.sqlite"), await serveModels(t));
    site.backends = await Promise.all([site.startBackend(t, 0), site.startBackend(t, 1)]);
    t.after(() => rm(folder, { recursive: true }));
    return site;
  }

  /** Starts a process that stops when the test `t` ends. @param {TestContext} t @param {number} [node] */
  async startBackend(t, node = 0) {
    const { language, sdk } = this.stack;
    const script = language === "Python" ? join(import.meta.dirname, "backend.py") : await bundle("backend.js", sdk);
    const env = { ...this.#env, WINGBEAT_URL: `http://${this.wingbeat.addresses[node]}` };
    return Program.start([language === "Python" ? PYTHON : process.execPath, script], { t, env, isQuiet: true });
  }
}
