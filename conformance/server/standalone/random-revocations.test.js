// Revokes users, sessions and topics at random, through evictions and restarts, and tries every token after each round.
// With WINGBEAT_EARLIER_RELEASE, the first rounds are a deploy from that release. SEED changes the choices.

import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { Broker, brokersFor, optionOf } from "../../kit/brokers.js";
import { stateFolder } from "../../kit/program.js";
import { randomNumbers } from "../../kit/random.js";
import { eventually, limit } from "../../kit/wait.js";
import { cutoffOf, flood, SMALL_SHARE, SPACE, spaceIn } from "./cutoff.js";
import { api, call, inFlight, notes, now, serve, sign } from "./server.js";
import { SMALL } from "./small-brokers.js";
import { User } from "./user.js";

/** @typedef {import("node:test").TestContext} TestContext */
/** @typedef {import("../../kit/program.js").Program} Program */
/** @typedef {{ sub: string, iat: number, sid?: string }} Claims */
/** @typedef {{ id: string, session?: string, topic?: string }} Request */
/** The server took its time between `earliest` and `latest`, in seconds. @typedef {Request & { earliest: number, latest: number }} Revocation */

/**
 * @typedef {object} Store
 * @property {string} option the broker or the state file
 * @property {number} nodes how many nodes run at a time
 * @property {number} space for revocations, in bytes
 * @property {Record<string, string>} [variables]
 * @property {boolean} [isFull] whether messages keep the broker full
 */

const SEED = Number(process.env.SEED ?? 1);
const EARLIER = process.env.WINGBEAT_EARLIER_RELEASE && join(process.env.WINGBEAT_EARLIER_RELEASE, "wingbeat");

const ROUNDS = 11;
/** Each of these rounds fills more than half of the space. */
const FLOODS = [3, 6, 8];
/** From this round on, no node of the earlier release runs. */
const DEPLOYED = 6;

const REVOKE_FOR_SECONDS = 1;
/** A revocation of a session also covers the tokens that are issued this much later. */
const SESSION_SECONDS = 60;

const USERS = 16;
const TOPICS = ["team:1", "team:2"];
const FLAGS = `--allow team:* --allow sync --history sync --history inbox:* --metrics 0 --revoke-for ${REVOKE_FOR_SECONDS}s`;

/**
 * Whether a revocation at the time `at` covers a token in `topic`, or at its login if there is no topic.
 * @param {Request} revocation
 * @param {number} at
 * @param {Claims} claims
 * @param {string} [topic]
 */
function covers(revocation, at, { sub, iat, sid }, topic) {
  if (revocation.id !== sub || revocation.topic !== topic) return false;
  if (!revocation.session || !sid) return iat < at;
  return revocation.session === sid && iat < at + SESSION_SECONDS;
}

/** One run: the nodes, and all that the backend has signed and revoked. */
class Run {
  /** @type {Program[]} */
  nodes = [];
  /** @type {Claims[]} */
  tokens = [];
  /** @type {Revocation[]} */
  revocations = [];
  /** How often the nodes have given each answer. @type {Record<string, number>} */
  answers = { accepted: 0, revoked: 0, expired: 0, removed: 0 };
  /** The highest cutoff that a node has reported. */
  cutoff = 0;
  /** The earlier release may have summarized the revocations from before this time. */
  summarizedUntil = 0;
  round = 0;
  random = randomNumbers(SEED);

  /** @param {TestContext} t @param {Store} store */
  constructor(t, store) {
    this.t = t;
    this.store = store;
  }

  /** @template T @param {T[]} choices */
  pick(choices) {
    return choices[this.random(choices.length)];
  }

  get newNodes() {
    return this.nodes.filter((node) => node.child.spawnfile !== EARLIER);
  }

  get hasOldNode() {
    return this.newNodes.length < this.nodes.length;
  }

  /** During the deploy, a cluster has a node of each release, and a single server alternates. @param {number} index */
  async start(index) {
    const isOldTurn = this.store.nodes > 1 ? index === 0 : this.round % 2 === 0;
    const program = this.round < DEPLOYED && isOldTurn ? EARLIER : undefined;
    const variables = { WINGBEAT_RATE_LIMITS: "off", WINGBEAT_API_RATE: "off", ...this.store.variables };
    this.nodes[index] = await serve(this.t, `${FLAGS} ${this.store.option}`, variables, program);
  }

  /** Stops all these nodes, and then replaces them. @param {number[]} indexes @param {NodeJS.Signals} signal */
  async restart(indexes, signal) {
    await Promise.all(indexes.map((index) => this.nodes[index]?.stop(signal)));
    this.noteSummaries();
    await Promise.all(indexes.map((index) => this.start(index)));
  }

  noteSummaries() {
    if (this.hasOldNode) this.summarizedUntil = Date.now() / 1_000 - REVOKE_FOR_SECONDS;
  }

  signTokens() {
    for (let count = 0; count < 6; count++) {
      const sid = this.pick([undefined, "phone", "laptop"]);
      this.tokens.push({ sub: `user-${this.random(USERS)}`, iat: now() - this.pick([0, 0, 0, 600]), sid });
    }
  }

  /** Revokes a user, a topic and a session, each of a recent token. */
  async revokeSome() {
    const [user, member, holder] = [0, 1, 2].map(() => this.pick(this.tokens.slice(-12)));
    const session = { id: holder.sub, session: holder.sid ?? "phone" };
    // A revocation covers only the tokens from before its millisecond.
    await pause(2);
    await Promise.all([
      this.revoke(this.pick(this.nodes), { id: user.sub }),
      this.revoke(this.pick(this.nodes), { id: member.sub, topic: this.pick(TOPICS) }),
      this.revokeSession(session),
    ]);
  }

  /** The earlier release can't enforce this, so no session is revoked as long as one of its nodes may run. @param {Request} request */
  async revokeSession(request) {
    if (!EARLIER || this.round >= DEPLOYED) return this.revoke(this.pick(this.nodes), request);
    if (this.store.nodes > 1) assert.equal((await call(this.newNodes[0], "revoke", request)).status, 503);
  }

  /** Repeats the call until it succeeds, as a backend would. @param {Program} node @param {Request} request */
  async revoke(node, request) {
    const earliest = Date.now() / 1_000;
    assert.notEqual((await eventually("the revocation succeeds", () => api(node, "revoke", request))).stored, false);
    this.revocations.push({ ...request, earliest, latest: now() });
  }

  /** Sends half of the broker's share in messages. @param {Program} node */
  async sendMessages(node) {
    for (let first = 0; first < SMALL_SHARE / 2_000; first += 100) {
      await eventually("the broker takes the messages", () => api(node, "batch", notes(first, 100, 1_000, 1_000)));
    }
  }

  /** Waits until each node has read the shared log up to here. */
  async synchronize() {
    const users = await Promise.all(this.nodes.map((node) => User.connect(node, sign({ sub: "observer" }))));
    for (const user of users) assert.equal((await user.join("sync", { phx_history: {} })).status, "ok");
    const message = { topic: "sync", event: "round", payload: { round: this.round } };
    await eventually("the broker takes the message", () => api(this.nodes[0], "broadcast", message));
    for (const user of users) {
      await user.first("sync", "round", ({ round }) => round === this.round);
      user.socket.close();
    }
  }

  /** Logs in with a token, and joins the topics. @param {Program} node @param {Claims} claims */
  async tryToken(node, claims) {
    const user = await User.connect(node, sign(claims)).catch((/** @type {Error} */ error) => error);
    if (user instanceof Error) {
      assert.match(user.message, /^403 .*token (is revoked|has expired)/);
      return this.judge(node, claims, user.message.includes("revoked") ? "revoked" : "expired");
    }
    await this.judge(node, claims, "accepted");
    for (const topic of TOPICS) {
      const { status } = await user.join(topic);
      await this.judge(node, claims, status === "ok" ? "accepted" : "removed", topic);
    }
    user.socket.close();
  }

  /** Checks a node's answer to a login or a join. @param {Program} node @param {Claims} claims @param {string} answer @param {string} [topic] */
  async judge(node, claims, answer, topic) {
    this.answers[answer]++;
    const revocations = this.revocations.filter(({ id }) => id === claims.sub);
    const facts = { seed: SEED, round: this.round, program: node.child.spawnfile, claims, topic, revocations };
    const details = `${answer}: ${JSON.stringify(facts)}`;
    if (answer === "accepted") {
      const isRevoked = revocations.some((revocation) => covers(revocation, revocation.earliest, claims, topic));
      return assert.ok(!isRevoked, `a revoked token was ${details}`);
    }
    const mayBeRevoked = revocations.some((revocation) => covers(revocation, revocation.latest, claims, topic));
    if (answer === "revoked") return assert.ok(mayBeRevoked, `a valid token was ${details}`);
    if (answer === "removed" && mayBeRevoked) return;
    this.noteSummaries();
    if (claims.iat < Math.max(this.cutoff, this.summarizedUntil)) return;
    await eventually(`the cutoff explains why a token was ${details}`, async () => claims.iat < (await this.readCutoff()));
  }

  async readCutoff() {
    for (const node of this.newNodes) this.cutoff = Math.max(this.cutoff, await cutoffOf(node));
    return this.cutoff;
  }

  async playRound() {
    const everyNode = [...Array(this.store.nodes).keys()];
    const signal = this.pick(/** @type {NodeJS.Signals[]} */ (["SIGTERM", "SIGKILL"]));
    const some = this.pick([[], [this.pick(everyNode)], everyNode]);
    this.signTokens();
    await this.revokeSome();
    if (FLOODS.includes(this.round)) await flood(this.pick(this.nodes), 0.55 * this.store.space);
    if (this.store.isFull) await this.sendMessages(this.pick(this.nodes));

    this.round++;
    await this.restart([DEPLOYED, ROUNDS].includes(this.round) ? everyNode : some, signal);
    await this.synchronize();
    for (const node of this.nodes) await inFlight(8, this.tokens.length, (index) => this.tryToken(node, this.tokens[index]));

    const cutoff = await this.readCutoff();
    if (this.round <= FLOODS[0]) assert.equal(cutoff, 0, "a revocation was evicted before its space was needed");
    assert.ok(cutoff <= Date.now() / 1_000 - REVOKE_FOR_SECONDS, `a revocation from ${cutoff} was evicted too early`);
  }
}

/** @param {TestContext} t @param {Store} store */
async function play(t, store) {
  t.diagnostic(`SEED=${SEED}`);
  const run = new Run(t, store);
  await run.restart([...Array(store.nodes).keys()], "SIGTERM");
  while (run.round < ROUNDS) await run.playRound();
  t.diagnostic(JSON.stringify(run.answers));
  assert.ok(run.cutoff > 0, "no revocation was evicted");
  for (const [answer, count] of Object.entries(run.answers)) assert.ok(count > 0, `no token was ${answer}`);
}

// Each round waits for the next second, so the runs overlap.
describe("no revoked token gets in, and only the cutoff rejects others", { concurrency: 2 }, () => {
  test("with a state file", limit, (t) => play(t, { option: `--state ${join(stateFolder(t), "state.db")}`, nodes: 1, space: SPACE }));

  for (const { name, skip } of brokersFor(["nats", "redis", "postgres"], Object.keys(SMALL))) {
    test(`on ${name}`, { ...limit, skip }, async (t) => {
      const { url } = await Broker.start(t, name);
      // The default share would need floods that take too long.
      const share = 4 * SMALL_SHARE;
      const variables = { WINGBEAT_SHARED_LOG_SIZE: `${share}` };
      await play(t, { option: `${optionOf(name)} ${url}`, nodes: 2, space: spaceIn(share), variables });
    });
  }

  for (const { name, skip } of brokersFor(["nats"], Object.keys(SMALL))) {
    test(`on a small broker that is full: ${name}`, { ...limit, skip }, async (t) => {
      const { broker, variables } = await SMALL[name](t, SMALL_SHARE);
      await play(t, { option: `${optionOf(name)} ${broker.url}`, nodes: 2, space: spaceIn(SMALL_SHARE), variables, isFull: true });
    });
  }
});
