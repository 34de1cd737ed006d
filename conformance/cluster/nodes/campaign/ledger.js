// Compares what was sent with what the clients have received. It does no IO, and times are arguments.
//
// A topic gets the numbers from 1 up, each after the one before it was confirmed or has failed. For each client:
//
// - A confirmed message arrives, or the client is told of a gap after the message was sent.
// - Between two gaps, no message arrives twice, and the confirmed ones arrive in order. A message that has failed
//   can arrive at any time, or never.

/**
 * @typedef {object} Message
 * @property {string} topic
 * @property {number} n
 * @property {string} node through which it was sent
 * @property {number} sentAt
 * @property {boolean} [isConfirmed] undefined while the sender waits
 */

/** What one client has received in one topic. */
export class Account {
  /** @type {Set<number>} */
  heard = new Set();
  gaps = 0;
  lastGapAt = -Infinity;
  /** @type {(number | "gap")[]} what `takeDisorder` has not seen yet */
  #events = [];
  /** @type {Set<number>} */
  #sinceGap = new Set();
  #newestConfirmed = 0;

  /** @param {string} name @param {string} topic */
  constructor(name, topic) {
    this.name = name;
    this.topic = topic;
  }

  /** @param {number} n */
  handleMessage(n) {
    this.heard.add(n);
    this.#events.push(n);
  }

  /** @param {number} now */
  handleGap(now) {
    this.gaps += 1;
    this.lastGapAt = now;
    this.#events.push("gap");
  }

  /** Describes what came twice or out of order since the last call. @param {Message[]} sent all of the topic */
  takeDisorder(sent) {
    const problems = [];
    for (const n of this.#events.splice(0)) {
      if (n === "gap") {
        this.#sinceGap.clear();
        this.#newestConfirmed = 0;
        continue;
      }
      const message = sent[n - 1];
      if (!message) problems.push(`${n}, which nobody sent`);
      else if (this.#sinceGap.has(n)) problems.push(`${n} twice`);
      else if (message.isConfirmed && n < this.#newestConfirmed) problems.push(`${n} after ${this.#newestConfirmed}`);
      else if (message.isConfirmed) this.#newestConfirmed = n;
      this.#sinceGap.add(n);
    }
    return problems.length > 0 ? [`${this.name} got ${problems.slice(0, 5).join(", ")} in ${this.topic}`] : [];
  }
}

export class Ledger {
  /** @type {Account[]} */
  accounts = [];
  /** @type {Map<string, Message[]>} */
  #topics = new Map();
  /** @type {Message[]} the messages since `closeRound` */
  #round = [];

  /** Notes the next message of a topic. The caller sets `isConfirmed`. @param {Omit<Message, "n">} fields */
  send(fields) {
    const sent = this.#topics.get(fields.topic) ?? [];
    /** @type {Message} */
    const message = { ...fields, n: sent.length + 1 };
    this.#topics.set(fields.topic, sent);
    sent.push(message);
    this.#round.push(message);
    return message;
  }

  /** Describes the answers and messages that are still missing. */
  debts() {
    const waiting = this.#round.filter(({ isConfirmed }) => isConfirmed === undefined);
    const debts = waiting.map(({ n, topic, node }) => `${node} has not answered ${n} of ${topic}`);
    for (const { name, topic, heard, lastGapAt } of this.accounts) {
      const owed = this.#round.filter((sent) => sent.topic === topic && sent.isConfirmed && sent.sentAt > lastGapAt);
      const missing = owed.map(({ n }) => n).filter((n) => !heard.has(n));
      if (missing.length > 0) debts.push(`${name} lacks ${missing.length} of ${topic}, from ${missing[0]} on, without a gap`);
    }
    return debts;
  }

  /**
   * Describes the clients that lack a new, confirmed message from one of these nodes. A gap does not replace it.
   * @param {string[]} nodes
   * @param {number} since
   * @param {string[]} [topics] checks only the clients of these
   */
  silences(nodes, since, topics) {
    const fresh = this.#round.filter(({ sentAt, isConfirmed }) => isConfirmed && sentAt >= since);
    return this.accounts.flatMap(({ name, topic, heard }) => {
      if (topics && !topics.includes(topic)) return [];
      const reached = fresh.filter((sent) => sent.topic === topic && heard.has(sent.n)).map(({ node }) => node);
      const silent = nodes.filter((node) => !reached.includes(node));
      return silent.length > 0 ? [`${name} got nothing new in ${topic} through ${silent.join(", ")}`] : [];
    });
  }

  /** Describes what came twice or out of order. The next round does not repeat the debts of this one. */
  closeRound() {
    this.#round = [];
    return this.accounts.flatMap((account) => account.takeDisorder(this.#topics.get(account.topic) ?? []));
  }

  toString() {
    const sent = [...this.#topics.values()].flat();
    const confirmed = sent.filter(({ isConfirmed }) => isConfirmed).length;
    const heard = this.accounts.reduce((sum, { heard }) => sum + heard.size, 0);
    const gaps = this.accounts.reduce((sum, { gaps }) => sum + gaps, 0);
    return `${confirmed} of ${sent.length} messages confirmed, ${heard} deliveries, ${gaps} gaps`;
  }
}
