// A topic of the reference app and its members. It records for the judge what they send and what they see.

import { PATIENCE } from "../../kit/wait.js";

/** @typedef {import("./client.js").Client} Client */
/** @typedef {import("./judge.js").Kind} Kind */
/** @typedef {import("./judge.js").Seen} Seen */
/** @typedef {import("./judge.js").Sent} Sent */

/** A reply can take longer than the 10 s for which clients wait by default, and the judge needs it anyway. */
const REPLY_TIMEOUT = 10 * PATIENCE;

/** For each kind of topic: its prefix in the reference app, and the push that makes it broadcast. */
const KINDS = {
  plain: { prefix: "room", event: "shout", timeout: PATIENCE },
  history: { prefix: "log", event: "say", timeout: REPLY_TIMEOUT },
  room: { prefix: "board", event: "add", timeout: REPLY_TIMEOUT },
};

export class Topic {
  /** @type {Member[]} the node of the first one loads a room */
  members = [];
  /** @type {Sent[]} the index of a message is its number */
  sent = [];

  /** @param {Kind} kind @param {number} number */
  constructor(kind, number) {
    this.kind = kind;
    this.name = `${KINDS[kind].prefix}:${number}`;
  }

  /** The members that can push now. */
  get senders() {
    return this.members.filter(({ isJoined, client }) => isJoined && client.path.transport.canPush);
  }

  /** The members on this node. @param {import("../nodes/cluster.js").Node} node */
  membersOn(node) {
    return this.members.filter(({ client }) => client.node === node);
  }

  /** @param {Client} client */
  join(client) {
    const member = new Member(this, client);
    this.members.push(member);
    client.members.set(this.name, member);
    client.driver?.run({ type: "join", topic: this.name, hasHistory: this.kind === "history" });
    return member;
  }

  /**
   * Pushes a message with a new number, and does not wait.
   * @param {Client} client
   * @param {number} [padding] in bytes; a room does not broadcast it
   */
  send(client, padding = 0) {
    const { event, timeout } = KINDS[this.kind];
    /** @type {Sent} */
    const sent = {
      n: this.sent.length,
      sender: client.name,
      join: client.members.get(this.name)?.joins ?? 0,
      at: performance.now(),
    };
    this.sent.push(sent);
    const payload = { n: sent.n, ...(padding > 0 && { text: "x".repeat(padding) }) };
    client.driver?.run({ type: "push", topic: this.name, event, payload, timeout });
    return sent;
  }

  /** Each member that can push sends a message. */
  sendFromAll() {
    return this.senders.map(({ client }) => this.send(client));
  }

  /** The confirmed messages that were sent after this time. @param {number} time */
  confirmedSince(time) {
    return this.sent.filter(({ at, confirmedAt }) => at > time && confirmedAt !== undefined);
  }

  /** @returns {import("./judge.js").Record} */
  get record() {
    const views = this.members.map(({ client, seen }) => ({ client: client.name, node: client.node.address, seen }));
    return { kind: this.kind, sent: this.sent, views };
  }
}

/** One client in one topic. */
export class Member {
  /** @type {Seen[]} */
  seen = [];
  /** @type {string[]} the reasons for which its joins were refused */
  refusals = [];
  joins = 0;
  isJoined = false;
  /** @type {Set<number>} */
  #numbers = new Set();
  /** @type {Map<Seen["type"], number>} */
  #lastAt = new Map();

  /** @param {Topic} topic @param {Client} client */
  constructor(topic, client) {
    this.topic = topic;
    this.client = client;
    this.name = `${client.name} in ${topic.name}`;
  }

  /** Whether the message has arrived as a broadcast. @param {Sent} sent */
  has({ n }) {
    return this.#numbers.has(n);
  }

  /** @param {Seen["type"]} type @param {number} [since] */
  hasSeen(type, since = 0) {
    return (this.#lastAt.get(type) ?? -Infinity) > since;
  }

  /** @param {Exclude<import("./drivers/script.js").Report, { type: "close" | "census" | "mark" }>} report */
  handle(report) {
    const at = performance.now();
    if (report.type === "refusal") return void this.refusals.push(report.reason);
    if (report.type === "message") this.#numbers.add(report.n);
    if (report.type === "error") this.isJoined = false;
    if (report.type === "join") {
      this.isJoined = true;
      this.joins += 1;
    }
    if (report.type === "reply") {
      const { n, length, refusal } = report;
      // A client that has just lost its channel keeps the push for its next join. Only the reply shows that.
      Object.assign(
        this.topic.sent[n] ?? {},
        { join: this.joins },
        refusal ? { refusal } : { confirmedAt: at, length },
      );
      if (refusal) return;
    }
    this.seen.push({ ...report, at });
    this.#lastAt.set(report.type, at);
  }
}
