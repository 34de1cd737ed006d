// Runs one schedule with the real client, and says which rule it has broken.

import { setImmediate as settled } from "node:timers/promises";

import { randomNumbers } from "../../../conformance/kit/random.js";
import { FakeTransport } from "../fake.js";
import { Page } from "./page.js";
import { Server } from "./server.js";

/** @import { Schedule } from "./schedule.js" */

/** How long the client has to recover after the last step. It covers a call that hangs, and the longest delays. */
const RECOVERY_MS = 90_000;

/** Unlike the mock clock of Node, this one runs each timer at its exact time, and promises between two timers. */
class Clock {
  now = 0;
  /** @type {Set<{due: number, callback: () => void}>} */
  timers = new Set();

  setTimeout = (/** @type {() => void} */ callback, ms = 0) => {
    const timer = { due: this.now + Math.ceil(ms), callback };
    this.timers.add(timer);
    return timer;
  };

  clearTimeout = (/** @type {any} */ timer) => this.timers.delete(timer);

  /** @param {number} ms */
  async pass(ms) {
    const end = this.now + ms;
    for (;;) {
      await settled();
      const [next] = [...this.timers].sort((a, b) => a.due - b.due);
      if (!next || next.due > end) break;
      this.timers.delete(next);
      this.now = next.due;
      next.callback();
    }
    this.now = end;
  }
}

class Run {
  clock = new Clock();
  server = new Server();

  /** @param {Schedule} schedule */
  constructor(schedule) {
    this.page = new Page(schedule, this.server.transport());
  }

  /** @param {string} step @returns {unknown} */
  take(step) {
    const { page, server, clock } = this;
    const [verb, argument = ""] = step.split(" ");
    server.notify();
    switch (verb) {
      case "login":
        return void page.logIn(argument);
      case "logout":
        return page.logOut(argument === "disconnecting");
      case "switch": {
        const next = page.login?.user === "bob" ? "cleo" : "bob";
        this.take(`logout ${argument}`);
        return void page.logIn(next, argument === "late");
      }
      case "join":
      case "leave":
      case "push":
        return page[verb](argument);
      case "listen":
      case "disconnect":
        return page[verb]();
      case "connect":
        return page.login && page.connect();
      case "reauth":
        return void page.watch("reauth", page.socket.reauth());
      case "backend":
        return page.mishaps.push(argument);
      case "trouble":
        return server.troubles.push(Number(argument) ? { retry_after_ms: Number(argument) } : { reason: `reauth ${argument}` });
      case "outage":
        server.downUntil = clock.now + Number(argument);
        return server.dropAll();
      case "drop":
        return server.dropAll();
      case "revoke":
        return server.revoke(argument);
      case "latency":
        server.latencyMs = Number(argument);
        return;
      case "expiring":
        return server.open().at(-1)?.tell(null, null, "phoenix", "phx_expiring", { expires_in_ms: Number(argument) });
      case "wait":
        return clock.pass(Number(argument));
      default:
        throw new Error(`expected a known step, found "${step}"`);
    }
  }

  /** Ends the backend's mishaps, and lets the present user push once more. Then disconnects. */
  async finish() {
    const { page, server, clock } = this;
    page.mishaps = [];
    server.troubles = [];
    this.take("connect");
    await clock.pass(RECOVERY_MS);
    server.notify();
    page.push("team", "last");
    await clock.pass(15_000);
    const isStuck = !!page.login && !server.received.some(({ event }) => event === "last");
    page.logOut(true);
    await clock.pass(10 * RECOVERY_MS);
    return this.brokenRule(isStuck);
  }

  /** @param {boolean} isStuck whether the last push has not arrived */
  brokenRule(isStuck) {
    const { page, server, clock } = this;
    const wrong = server.received.find(({ by, as }) => by !== as);
    const [unsettled] = page.unsettled;
    if (wrong) return `wrong sender: a ${wrong.event} of ${wrong.by} goes out as ${wrong.as}`;
    if (page.foreign.length) return `wrong receiver: the next user gets a message in ${page.foreign[0]}`;
    if (page.isMisled) return "misled: `renewed` resolves although the server has not accepted the connection";
    if (unsettled) return `unsettled: the promise of a ${unsettled}`;
    if (isStuck) return "stuck: the last user cannot push";
    return clock.timers.size ? "timer: one still runs after the disconnect" : undefined;
  }
}

/**
 * Returns the broken rule, if there is one. The words before its colon name the kind.
 * @param {Schedule} schedule
 */
export async function run(schedule) {
  const running = new Run(schedule);
  const { clock } = running;
  const below = randomNumbers(schedule.seed);
  const real = { timers: { setTimeout, clearTimeout }, now: Date.now, random: Math.random };
  Object.assign(globalThis, { setTimeout: clock.setTimeout, clearTimeout: clock.clearTimeout });
  Date.now = () => clock.now;
  Math.random = () => below(1000) / 1000;
  FakeTransport.dialled = [];
  try {
    for (const step of schedule.steps) await running.take(step);
    return await running.finish();
  } finally {
    Object.assign(globalThis, real.timers);
    Date.now = real.now;
    Math.random = real.random;
  }
}
