// Drives our two clients with random joins, pushes, leaves, overflows and cuts. What a client reports must be what the
// server got. The seed determines the steps, but not their timing. `SEEDS=20` searches longer.

import assert from "node:assert/strict";
import { after, describe, test } from "node:test";

import { FaultyProxy } from "../../kit/proxy.js";
import { referenceAppForFile } from "../../kit/program.js";
import { eventually, limit, PATIENCE } from "../../kit/wait.js";
import { inNode } from "./drivers/node.js";
import { closeBrowser, inPage } from "./drivers/page.js";
import { inRust } from "./drivers/rust.js";
import { TRANSPORTS } from "./paths.js";

/** @typedef {import("./drivers/script.js").Command} Command */
/** @typedef {import("./drivers/script.js").Driver} Driver */
/** @typedef {import("./drivers/script.js").Report} Report */

const SEEDS = Number(process.env.SEEDS ?? 1);
const STEPS = 30;
const MAX_BUFFERED_BYTES = 50_000;
/** After a cut, the browser client lets a lost push time out. Such pushes get a short timeout, in milliseconds. */
const TIMEOUT_BEFORE_CUT = 500;

const app = await referenceAppForFile();
after(closeBrowser);

/** One client behind a proxy, and a witness that gets a broadcast for each push that the server handles. */
class Run {
  /** @type {Set<string>} the topics that the application has joined and not left */
  wanted = new Set();
  /** @type {Map<number, string>} by push: "ok", or the reason of a refusal */
  replies = new Map();
  /** @type {number[]} */
  handled = [];
  /** @type {Report[]} the client's reports since the latest roll call began */
  reports = [];
  /** @type {Set<string>} the marks and joins that the witness has seen */
  witnessed = new Set();
  closes = 0;
  pushes = 0;
  marks = 0;

  /** @param {string} name makes the topics unique @param {number} seed */
  constructor(name, seed) {
    this.state = seed;
    this.topics = [`room:${name}-a`, `room:${name}-b`, `room:slowjoin-${name}`];
    /** The client never leaves this topic. Its mark comes last, so it ends a roll call. */
    this.home = `room:${name}-home`;
  }

  /** A random number from 0 to `count` - 1. @param {number} count */
  below(count) {
    this.state = (Math.imul(this.state, 1664525) + 1013904223) >>> 0;
    return Math.floor((this.state / 2 ** 32) * count);
  }

  /** @param {Report} report */
  hear(report) {
    this.reports.push(report);
    if (report.type === "close") this.closes += 1;
    if (report.type === "reply") this.replies.set(report.n, report.refusal ?? "ok");
  }

  /** @param {Report} report */
  witness(report) {
    if (report.type === "message") this.handled.push(report.n);
    if (report.type === "join") this.witnessed.add(report.topic);
    if (report.type === "mark") this.witnessed.add(report.name);
  }

  /** Chooses a few calls of the application. @param {number} timeout of the pushes @returns {Command[]} */
  calls(timeout) {
    return Array.from({ length: 1 + this.below(5) }).flatMap(() => {
      const topic = this.topics[this.below(this.topics.length)] ?? "";
      /** @type {(bytes: number) => Command} */
      const push = (bytes) => {
        const payload = { n: ++this.pushes, text: "x".repeat(bytes) };
        return { type: "push", topic, event: "shout_ok", payload, timeout };
      };
      /** @type {Command[]} */
      const joins = this.wanted.has(topic) ? [] : [{ type: "join", topic, hasHistory: false }];
      this.wanted.add(topic);
      const kind = this.below(4);
      const sizes = kind === 0 ? [20_000, 20_000, 20_000, 20_000, 1] : Array(this.below(3)).fill(1);
      const leaves = this.below(3) === 0 && this.wanted.delete(topic);
      return [...joins, ...sizes.map(push), ...(leaves ? [{ type: /** @type {const} */ ("leave"), topic }] : [])];
    });
  }

  /**
   * Returns the joined topics as the client sees them, and as the server does: those whose broadcasts it sends.
   * @param {Driver} driver
   */
  async rollCall(driver) {
    const name = `${++this.marks}`;
    this.reports = [];
    const { reports, closes } = this;
    driver.run({ type: "census" });
    const census = await eventually("the client answers", () => reports.find((report) => report.type === "census"));
    const client = census.joined.filter((topic) => topic !== this.home).sort();
    if (!census.joined.includes(this.home)) return undefined;
    for (const topic of [...this.topics, this.home]) {
      await fetch(`${app.url}/admin/broadcast?topic=${topic}&event=mark-${name}`, { method: "POST" });
    }
    const marked = () => reports.flatMap((report) => (report.type === "mark" && report.name === name ? report.topic : []));
    await eventually("the last mark arrives", () => marked().includes(this.home) || this.closes > closes);
    if (!marked().includes(this.home)) return undefined;
    await eventually("the witness has caught up", () => this.witnessed.has(name));
    return { client, server: marked().slice(0, -1).sort() };
  }

  /** @param {Driver} driver @param {FaultyProxy} link @param {string} label */
  async step(driver, link, label) {
    const [cuts, closes, first] = [this.below(4) === 0, this.closes, this.pushes + 1];
    const commands = this.calls(cuts ? TIMEOUT_BEFORE_CUT : PATIENCE);
    const cut = new Promise((resolve) => (cuts ? link.once(this.below(2) ? "up" : "down", resolve) : undefined));
    cut.then(() => link.cut());
    // The push to the home topic gives each step some traffic to cut.
    const payload = { n: 0 };
    commands.unshift({ type: "push", topic: this.home, event: "reply_ok", payload, timeout: TIMEOUT_BEFORE_CUT });
    driver.run({ type: "together", commands });
    const pushes = Array.from({ length: this.pushes - first + 1 }, (_, index) => first + index);
    if (cuts) await cut;
    else {
      const isOver = () => pushes.every((n) => this.replies.has(n)) || this.closes > closes;
      await eventually(`each push gets a reply in ${label}`, isOver);
      const odd = pushes.filter((n) => !["ok", "buffer_full"].includes(this.replies.get(n) ?? ""));
      if (this.closes === closes) assert.deepEqual(odd.map((n) => [n, this.replies.get(n)]), [], label);
    }
    const wanted = [...this.wanted].sort();
    await eventually(`client and server agree in ${label}`, async () => {
      assert.deepEqual(await this.rollCall(driver), { client: wanted, server: wanted });
      return true;
    });
    assert.deepEqual(this.handled, [...new Set(this.handled)], `${label}: a push was handled twice`);
    for (const [n, reply] of this.replies) {
      if (n > 0 && ["ok", "buffer_full"].includes(reply)) {
        assert.equal(this.handled.includes(n), reply === "ok", `${label}: push ${n} got ${reply}`);
      }
    }
  }
}

describe("what a client reports is what the server got", { concurrency: 4 }, () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    // Only a browser counts each message in `bufferedAmount`, so only there does a small burst fill the buffer.
    for (const [client, start] of Object.entries({ Rust: inRust, Chromium: inPage() })) {
      for (const [index, { name: transport }] of TRANSPORTS.filter(({ canPush }) => canPush).entries()) {
        test(`${client} by ${transport}, seed ${seed}`, limit, async (t) => {
          const run = new Run(`${client}-${index}-${seed}`, seed);
          const link = await FaultyProxy.start(app.address, t);
          const witness = await inNode("wingbeat")({ address: app.address, transport: "WebSocket", report: (it) => run.witness(it) });
          t.after(witness.stop);
          const driver = await start({ address: link.address, transport, maxBufferedBytes: MAX_BUFFERED_BYTES, report: (it) => run.hear(it) });
          t.after(driver.stop);
          for (const topic of [...run.topics, run.home]) witness.run({ type: "join", topic, hasHistory: false });
          driver.run({ type: "join", topic: run.home, hasHistory: false });
          await eventually("both have joined", async () => run.topics.every((topic) => run.witnessed.has(topic)) && run.rollCall(driver));

          for (let step = 1; step <= STEPS; step++) await run.step(driver, link, `step ${step}`);
          const count = (/** @type {string} */ kind) => [...run.replies.values()].filter((reply) => reply === kind).length;
          t.diagnostic(`${run.pushes} pushes: ${count("ok")} ok, ${count("buffer_full")} refused; ${run.closes} closes`);
          // A long-poll session may outlast each cut.
          const hasClosed = run.closes > 0 || transport === "long poll";
          assert.ok(count("ok") > 0 && count("buffer_full") > 0 && hasClosed, "the run has missed a kind of event");
        });
      }
    }
  }
});
