// Restarts a server without a broker while the backend packages broadcast and pages come and go. Each page gets every
// confirmed message once and in order, or a gap, and only a crash may cause a gap. SEED changes the choices.

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { WebSocket } from "ws";

import { Socket } from "../../../js/wingbeat.js";
import { holdAddress } from "../../kit/port.js";
import { randomNumbers } from "../../kit/random.js";
import { eventually } from "../../kit/wait.js";
import { Driver } from "../../packages/sdk/driver.js";
import { PACKAGES } from "../../packages/sdk/packages.js";
import { serve, sign } from "./server.js";

const SEED = Number(process.env.SEED ?? 1);
const RESTARTS = 50;
const PAGES = 6;

/** Python's package takes part once `conformance/packages/sdk/setup.sh` has installed it. */
const INSTALLED = PACKAGES.filter(({ command }) => existsSync(command[0]));

/**
 * @typedef {{ topic: string, confirmed: number }} Sender sends 1, 2, 3 and so on, each after the last is confirmed
 * @typedef {{ begun: number, ended: number }} Crashes a crash ends when the next server is ready
 */

/** Follows one sender, and notes each broken promise in `faults`. */
class Page {
  /** The highest number that the next message may have. */
  next = Infinity;
  /** Whether the next message must have exactly that number. After a gap, the message under way may come again. */
  #isExact = false;
  /** How many crashes had ended when the page last got a position. */
  #crashes = 0;
  /** @type {Record<string, number>} */
  static answers = { new: 0, recovered: 0, gap: 0 };

  /** @param {string} address @param {Sender} sender @param {Crashes} crashes @param {string[]} faults */
  constructor(address, sender, crashes, faults) {
    this.sender = sender;
    const params = { token: sign({ sub: "7" }) };
    this.socket = new Socket(`ws://${address}/socket`, { transport: WebSocket, params, reconnectAfterMs: () => 50 });
    const channel = this.socket.channel(sender.topic);
    channel.on("phx_history", (/** @type {{ state: string }} */ { state }) => {
      Page.answers[state]++;
      if (state === "gap" && crashes.begun === this.#crashes) faults.push(`${sender.topic}: a gap without a crash`);
      if (state === "new" && this.next < Infinity) faults.push(`${sender.topic}: a page has lost its position`);
      this.#crashes = crashes.ended;
      if (state === "recovered") return;
      this.next = sender.confirmed + 2;
      this.#isExact = false;
    });
    channel.on("note", (/** @type {{ n: number }} */ { n }) => {
      if (this.#isExact ? n !== this.next : n > this.next) faults.push(`${sender.topic}: expected ${this.next}, got ${n}`);
      this.next = n + 1;
      this.#isExact = true;
    });
    channel.join();
    this.socket.connect();
  }

  /** Closes the page once it has all messages that are confirmed by now. */
  async close() {
    const { confirmed } = this.sender;
    this.socket.connect();
    await eventually(`a page has ${confirmed}`, () => this.#isExact && this.next > confirmed);
    this.socket.disconnect();
  }
}

test(`${RESTARTS} restarts lose no message without a gap, SEED=${SEED}`, { timeout: RESTARTS * 10_000 }, async (t) => {
  const address = await holdAddress();
  const flags = `--listen ${address} --allow feed:* --history feed:*=1000000/1h`;
  const start = () => serve(t, flags, { PORT: undefined, WINGBEAT_RATE_LIMITS: "off" });
  const random = randomNumbers(SEED);
  const crashes = { begun: 0, ended: 0 };
  /** @type {string[]} */
  const faults = [];
  let server = await start();

  const senders = INSTALLED.map((_, index) => ({ topic: `feed:${index}`, confirmed: 0 }));
  for (const [index, { name, command }] of INSTALLED.entries()) {
    const driver = new Driver(command);
    t.after(() => driver.stop());
    const api = await driver.open(server.url);
    const sender = senders[index];
    const keepSending = async () => {
      for (; !t.signal.aborted; sender.confirmed++) await api.call("broadcast", sender.topic, "note", { n: sender.confirmed + 1 });
    };
    keepSending().catch((error) => faults.push(`${name}: ${error}`));
  }
  const openPage = () => new Page(address, senders[random(senders.length)], crashes, faults);
  const pages = Array.from({ length: PAGES }, openPage);
  t.after(() => pages.map(({ socket }) => socket.disconnect()));

  for (let round = 0; round < RESTARTS; round++) {
    const before = senders.map(({ confirmed }) => confirmed);
    await eventually("each package has sent", () => faults.length > 0 || senders.every((it, index) => it.confirmed > before[index]));
    const replaced = random(2 * PAGES);
    if (replaced < PAGES) {
      await pages[replaced].close();
      pages[replaced] = openPage();
    }
    for (const { socket } of pages) {
      if (random(3) === 0) socket.disconnect();
      else socket.connect();
    }
    await sleep(random(200));

    const isCrash = random(4) === 0;
    if (isCrash) crashes.begun++;
    assert.equal(await server.stop(isCrash ? "SIGKILL" : "SIGTERM"), isCrash ? null : 0);
    server = await start();
    crashes.ended = crashes.begun;
    assert.deepEqual(faults, [], `round ${round}`);
  }
  await Promise.all(pages.map((page) => page.close()));
  assert.deepEqual(faults, []);
  for (const [state, count] of Object.entries(Page.answers)) assert.ok(count > 0, `no page was told "${state}"`);
  t.diagnostic(JSON.stringify({ packages: INSTALLED.map(({ name }) => name), senders, crashes: crashes.ended, ...Page.answers }));
});
