// Runs the cases of tokens.tsv with a mock server and clock. A token is the second of its signing, with an `r` if it
// has the right.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { mock, test } from "node:test";
import { follow, Socket } from "../wingbeat.js";
import { FakeTransport, latest } from "./fake.js";

const read = (/** @type {string} */ name) => readFileSync(new URL(name, import.meta.url), "utf8");
const REFUSALS = JSON.parse(read("refusals.json"));
const EVENT_SECOND = 60;
/** How much later a client may be back if its connection ends after the event. */
const EXTRA_SECONDS = 30;

class Run {
  hasHappened = false;
  calls = 0;
  isFinal = false;
  joined = new Set();
  socketToken = "";
  backendMs = 0;
  sleptSeconds = 0;
  endStream = () => {};
  cut = () => latest().readyState < 3 && latest().drop();

  /** @param {string[]} row @param {number} lag of the signer's clock, in seconds */
  constructor([event = "", holder = "", behaviour = "", topics = ""], lag) {
    const [act = "", outage = Infinity] = behaviour.split(":");
    this.case = { event, holder, behaviour: act, outage: Number(outage), topics: Number(topics), lag };
  }

  /** @param {string} holder */
  tokenFunction(holder) {
    const { event, behaviour, outage, lag } = this.case;
    let cached = "";
    return async (skipCache = false) => {
      if (this.hasHappened && event === "guest") cached = "";
      if (cached && !skipCache && !["signs", "throws"].includes(behaviour)) return cached;
      if (this.hasHappened && this.backendMs) await new Promise((resolve) => setTimeout(resolve, this.backendMs));
      if (this.hasHappened && Date.now() / 1000 - this.sleptSeconds < EVENT_SECOND + outage) {
        this.calls += 1;
        const act = this.calls === 1 ? behaviour.replace("-once", "") : behaviour;
        if (act === "fails" || act === "throws") throw new Error("the backend is down");
        if (act === "hangs") await new Promise(() => {});
        if (act === "repeats") return cached;
        if (act === "null" || event === "sign-out") return null;
      }
      const hasRight = holder === this.case.holder && event !== (this.hasHappened ? "demotion" : "promotion");
      cached = `${Math.floor(Date.now() / 1000) - lag}${hasRight ? "r" : ""}`;
      return cached;
    };
  }

  /** Whether one of `events` has covered the token. @param {string} token @param {...string} events */
  isHit(token, ...events) {
    const last = this.case.event === "expiry" ? EVENT_SECOND / 2 : EVENT_SECOND;
    return this.hasHappened && events.includes(this.case.event) && Number.parseInt(token, 10) <= last;
  }

  /** @param {string} token */
  logIn(token) {
    const isValid = token ? !this.isHit(token, "expiry", "revocation", "sign-out") : this.case.event === "guest";
    if (isValid) this.socketToken = token;
    return isValid;
  }

  /** @param {string} token */
  refuseJoin(token) {
    if (this.isHit(token, "expiry")) return REFUSALS.expired;
    if (this.isHit(token, "revocation", "sign-out")) return REFUSALS.revoked;
    const [name, deciding] = token ? ["token", token] : ["socket", this.socketToken];
    if (!deciding.endsWith("r")) return REFUSALS["no right"];
    return this.isHit(deciding, "role", "demotion") && REFUSALS[`${name} revoked for the topic`];
  }

  serve() {
    const conn = latest();
    if (conn?.readyState === 0) {
      const isTold = conn.url.includes("_wingbeat_refusal");
      const isValid = this.logIn(tokenIn(conn.url));
      if (isValid || isTold) conn.open();
      if (!isValid) conn.drop(isTold ? 3003 : 1006);
    }
    for (const [joinRef, ref, topic, event, payload] of conn?.readyState === 1 ? conn.sent.splice(0) : []) {
      let refusal = event === "phx_join" && this.refuseJoin(payload.token ?? "");
      if (event === "phx_join" && !refusal) this.joined.add(topic);
      if (payload.auth_query && !(this.socketToken && this.logIn(tokenIn(payload.auth_query)))) refusal = {};
      conn.say(joinRef, ref, topic, "phx_reply", { status: refusal ? "error" : "ok", response: refusal || {} });
    }
  }

  /** @param {number} seconds */
  async pass(seconds, stepMs = 500) {
    for (let ms = 0; ms < seconds * 1000; ms += stepMs) {
      mock.timers.tick(stepMs);
      await new Promise((resolve) => setImmediate(resolve));
      this.serve();
    }
  }

  /** Connects, and returns what the server and the application do at the event. */
  connect() {
    const paramsOf = (/** @type {string} */ holder) => {
      const token = this.tokenFunction(holder);
      return async (skipCache = false) => ({ token: await token(skipCache) });
    };
    const transport = /** @type {any} */ (FakeTransport);
    const socket = new Socket("ws://server/socket", { transport, params: paramsOf("socket") });
    socket.onError(({ reason }) => (this.isFinal ||= reason === "token_refused"));
    socket.connect();
    const all = Array.from({ length: this.case.topics }, () => (this.case.holder === "topic" ? paramsOf("topic") : {}));
    const open = () => all.map((params, index) => socket.channel(`team:${index}`, params).join());
    open();
    if (this.case.event === "promotion") return () => socket.reauth();
    return ["role", "demotion"].includes(this.case.event) ? open : () => latest().drop(1001);
  }

  /** Runs until the event has happened. */
  async begin() {
    mock.timers.reset();
    mock.timers.enable({ apis: ["setTimeout", "setInterval", "Date"], now: 10_000 });
    FakeTransport.dialled = [];
    const happen = this.case.holder === "follow" ? this.follow() : this.connect();
    await this.pass(EVENT_SECOND - 10);
    this.hasHappened = true;
    this.joined.clear();
    happen();
  }

  /** Ends the connection after a sleep of the machine, in which no timer runs. @param {number} sleptSeconds */
  interrupt(sleptSeconds) {
    this.sleptSeconds = sleptSeconds;
    mock.timers.setTime(Date.now() + sleptSeconds * 1000);
    this.joined.clear();
    this.cut();
  }

  isBack() {
    return this.joined.size === this.case.topics;
  }

  /** @param {boolean} isBack whether the client was back in time */
  outcome(isBack) {
    // A function that repeats a refused token for a while causes a final refusal, and the client still comes back.
    if (this.isFinal && !(isBack && this.case.behaviour === "repeats")) return "final";
    return isBack ? "back" : this.joined.size ? "late" : "out";
  }

  follow() {
    globalThis.fetch = /** @type {any} */ (async (/** @type {string} */ _, /** @type {any} */ { headers }) => {
      if (!this.logIn(headers.Authorization?.replace("Bearer ", "") ?? "") || this.refuseJoin("")) return { status: 403, json: async () => ({}) };
      this.joined.add("team:0");
      const start = (/** @type {ReadableStreamDefaultController} */ stream) => {
        const timer = setInterval(() => stream.enqueue(Buffer.from(":\n\n")), 15_000);
        this.cut = () => {
          clearInterval(timer);
          stream.error(new Error("the network is gone"));
        };
        this.endStream = () => {
          clearInterval(timer);
          stream.enqueue(Buffer.from('retry: 1500\ndata: {"event":"phx_close","payload":{"reason":"kicked"}}\n\n'));
          stream.close();
        };
      };
      return { status: 200, body: new ReadableStream({ start }) };
    });
    follow("/sse?", this.tokenFunction("follow"), () => {}, { onError: ({ status }) => (this.isFinal ||= !!status) });
    return () => this.endStream();
  }
}

/** @param {string} query */
function tokenIn(query) {
  return /token=(\w+)/.exec(query)?.[1] ?? "";
}

for (const line of read("tokens.tsv").split("\n").filter((line) => /^\w/.test(line))) {
  const row = line.split("\t");
  const [expected, seconds = 10] = row[4]?.split(":") ?? [];
  test(row.slice(0, 5).join(" "), async (t) => {
    for (const [lag = 0, random] of [[0, 0], [2, 0.3], [2, 0.99]]) {
      t.mock.method(Math, "random", () => random);
      const run = new Run(row, lag);
      await run.begin();
      await run.pass(10, 50);
      await run.pass(Number(seconds) - 10);
      const isBack = run.isBack();
      await run.pass(600 - Number(seconds));
      assert.equal(run.outcome(isBack), expected, `lag ${lag}, random ${random}`);
      assert.ok(run.calls <= Number(row[5]) + 5, `${run.calls} calls`);
    }
  });

  test(`${row.slice(0, 5).join(" ")}, if the connection ends or the machine sleeps`, async (t) => {
    t.mock.method(Math, "random", () => 0.3);
    for (const sleptSeconds of [0, 3600]) {
      for (const after of [0.5, 2.5, 6]) {
        const run = new Run(row, 2);
        run.backendMs = 1000;
        await run.begin();
        await run.pass(after, 100);
        run.interrupt(sleptSeconds);
        await run.pass(Number(seconds) + EXTRA_SECONDS - after, 250);
        assert.equal(run.outcome(run.isBack()), expected, `after ${after} s, with a sleep of ${sleptSeconds} s`);
        // Without a cache, each attempt to reconnect reaches the backend too. The baseline has no such attempts.
        if (run.case.behaviour === "throws") continue;
        assert.ok(run.calls <= Number(row[5]) + 5 + run.case.topics, `${run.calls} calls`);
      }
    }
  });
}
