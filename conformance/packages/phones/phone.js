// Controls a driver, and plays the backend that gives it tokens.

import assert from "node:assert/strict";
import { once } from "node:events";

import { Program } from "../../kit/program.js";
import { eventually } from "../../kit/wait.js";
import { sign } from "../../server/standalone/server.js";

/** @typedef {{ topic: string, event: string, payload: any }} Message */

/** Shorter than the streams' limit of silence, which would end a connection that `stop` has left open. */
const MAX_EXIT_MS = 30_000;

export class Phone {
  /** @type {Message[]} */
  messages = [];
  /** @type {string[]} the topic of each call of `onGap` */
  gaps = [];
  /** @type {string[]} */
  errors = [];
  /** @type {string[]} the type of each report, in order */
  reports = [];
  /** The id at the last stop. */
  lastId = "";
  /** The number of calls of the token function. */
  tokenCalls = 0;
  /** @type {(call: number) => string | null | Promise<string | null>} null makes the token function throw */
  token = () => sign({ sub: "7" });
  #program;

  /** @param {import("node:test").TestContext} t @param {string[]} command */
  constructor(t, command) {
    this.#program = new Program(command, { t }).on("stdout", (line) => this.#handle(JSON.parse(line)));
  }

  /** The numbers of the test's own messages. */
  get numbers() {
    return this.messages.flatMap(({ payload }) => payload.n ?? []);
  }

  /** The number of joins that the server has answered. */
  get joins() {
    return this.messages.filter(({ event }) => event === "phx_reply").length;
  }

  /** @param {{ address: string }} server */
  start({ address }, { topics = ["news"], lastId = "", url = `http://${address}/socket/sse` } = {}) {
    this.#send({ type: "start", url, topics, lastId });
  }

  /** Starts without an id, and waits for the first position. @param {Parameters<Phone["start"]>} args */
  async join(...args) {
    this.start(...args);
    await this.until("is told to load its data", () => this.gaps.length > 0);
  }

  async stop() {
    const before = this.reports.length;
    this.#send({ type: "stop" });
    await this.until("stops", () => this.reports.includes("stopped", before));
  }

  /** Checks that no thread, timer or socket keeps the app alive. */
  async ends() {
    const closed = once(this.#program.child, "close", { signal: AbortSignal.timeout(MAX_EXIT_MS) });
    this.#program.child.stdin.end();
    assert.deepEqual(await closed, [0, null]);
  }

  /** Checks that a stopped stream has made no further call, and has left nothing behind. */
  async exit() {
    await this.ends();
    // In Java, a call of the token function that has just begun may still report itself.
    assert.equal(this.reports.filter((type) => type !== "token").at(-1), "stopped");
  }

  /** @param {string} expected completes "expected that the phone" @param {() => unknown} isDone */
  async until(expected, isDone) {
    const wait = () => eventually(`the phone ${expected}`, isDone);
    try {
      // Waits twice, because 35 s of silence leave too little of one wait for a busy machine.
      await wait().catch(wait);
    } catch (cause) {
      throw new Error(`the phone's last errors: ${this.errors.slice(-3).join("; ")}`, { cause });
    }
  }

  /** Waits for the last of these numbers, and compares all. @param {number[]} numbers */
  async expect(numbers) {
    await this.until(`gets ${numbers.at(-1)}`, () => this.numbers.at(-1) === numbers.at(-1));
    assert.deepEqual(this.numbers, numbers);
  }

  /** @param {object} command */
  #send(command) {
    const { stdin } = this.#program.child;
    if (stdin.writable) stdin.write(`${JSON.stringify(command)}\n`);
  }

  /** @param {[string, string, string, unknown]} report */
  async #handle([type, text, event, payload]) {
    this.reports.push(type);
    if (type === "message") this.messages.push({ topic: text, event, payload });
    if (type === "gap") this.gaps.push(text);
    if (type === "error") this.errors.push(text);
    if (type === "stopped") this.lastId = text;
    if (type !== "token") return;
    this.tokenCalls += 1;
    this.#send({ type: "answer", token: (await this.token(this.tokenCalls)) ?? undefined });
  }
}
