// The servers of a run, and the application's backend. It knows what each page should end up with.

import { setTimeout as pause } from "node:timers/promises";

import { Socket } from "../../../js/wingbeat.js";
import { Broker, optionOf } from "../../kit/brokers.js";
import { eventually } from "../../kit/wait.js";
import { api, call, serve, sign } from "../../server/standalone/server.js";

/** @typedef {import("node:test").TestContext} TestContext */
/** @typedef {import("../../kit/program.js").Program} Program */
/** @typedef {keyof typeof ROLES} Role */

/** The permissions of each role in the topics of the team. */
export const ROLES = { editor: ["presence", "send"], viewer: ["watch"], reader: ["join"], none: undefined };

/** The topics that all pages use. Those of the team depend on a role, and the others are open to every user. */
export const TOPICS = ["board:1", "live:1", "team:board", "team:live"];

/** The topic of the send queues. */
export const CHAT = "chat:1";

const FLAGS = [
  "--allow board:*=presence,send --allow live:*=presence,send --allow chat:*=send --allow row:*",
  "--history board:* --history team:board --history row:*",
].join(" ");

export const hasHistory = (/** @type {string} */ topic) => !topic.includes("live");
export const needsRole = (/** @type {string} */ topic) => topic.startsWith("team:");

/** The numbered messages of one topic. */
class Feed {
  /** The latest number. A backend stores a change before it broadcasts it, so a load has this one. */
  stored = 0;
  /** The latest number that each member must get, or load. */
  promised = 0;
  /** @type {Set<number>} the messages that may never arrive, although the page isn't told to load */
  doubtful = new Set();
}

export class Backend {
  /** @type {Program[]} */
  nodes = [];
  /** @type {Map<string, string[]>} the messages of each sender, in the order of their first arrival at other members */
  said = new Map();
  /** @type {Map<string, Feed>} */
  #feeds = new Map();
  /** @type {Map<string, Role>} by user and topic */
  #roles = new Map();
  #isBrokerDown = false;
  #broker;

  /** Starts a broker and two nodes with default limits. @param {TestContext} t @param {import("../../kit/brokers.js").Name} name */
  static async start(t, name) {
    const broker = await Broker.start(t, name);
    const backend = new Backend(broker);
    backend.nodes = await Promise.all([0, 1].map(() => serve(t, `${FLAGS} ${optionOf(name)} ${broker.url}`)));
    for (const node of backend.nodes) await backend.#observe(t, node);
    return backend;
  }

  /** @param {Awaited<ReturnType<typeof Broker.start>>} broker */
  constructor(broker) {
    this.#broker = broker;
  }

  /** @param {string} topic */
  feed(topic) {
    const feed = this.#feeds.get(topic) ?? new Feed();
    this.#feeds.set(topic, feed);
    return feed;
  }

  /** @param {string} user @param {string} topic @returns {Role} */
  roleOf(user, topic) {
    return this.#roles.get(`${user} ${topic}`) ?? "editor";
  }

  /** @param {string} user */
  tokenOf(user) {
    const topics = TOPICS.filter(needsRole).map((topic) => [topic, ROLES[this.roleOf(user, topic)]]);
    return sign({ sub: user, topics: Object.fromEntries(topics) });
  }

  /**
   * Sends a topic's next message, and returns whether the server has confirmed it.
   * @param {string} topic
   * @param {boolean} [isCalm] whether the disturbances are over
   */
  async broadcast(topic, isCalm = false) {
    const feed = this.feed(topic);
    const n = ++feed.stored;
    feed.doubtful.add(n);
    // Only messages that go through the same node have an order.
    const response = await call(this.#node(TOPICS.indexOf(topic) % 2 ? 1 : 0), "broadcast", { topic, event: "note", payload: { n } });
    await response.text();
    if (!response.ok) return false;
    // Without a history, nobody is told of the messages that a broker's failure has cost.
    if (!hasHistory(topic) && !isCalm) return true;
    feed.promised = n;
    feed.doubtful.delete(n);
    return true;
  }

  /** Changes a role as the manual says: stores it, and then revokes the old tokens. @param {string} user @param {string} topic @param {Role} role */
  async changeRole(user, topic, role) {
    this.#roles.set(`${user} ${topic}`, role);
    await eventually("the revocation succeeds", () => api(this.#node(0), "revoke", { id: user, topic }));
  }

  /** Kills the broker, and starts it without its data. @param {number} outageMs */
  async loseBroker(outageMs) {
    if (this.#isBrokerDown) return;
    this.#isBrokerDown = true;
    await this.#broker.kill();
    await this.#broker.erase();
    await pause(outageMs);
    await this.#broker.start();
    this.#isBrokerDown = false;
  }

  /** Returns a topic's presence list on each node. @param {string} topic */
  presences(topic) {
    return Promise.all(this.nodes.map(async (node) => (await api(node, `presence?topic=${topic}`)).presences));
  }

  /** @param {number} index */
  #node(index) {
    return /** @type {Program} */ (this.nodes[index]);
  }

  /** Records the pushes of the pages. A node relays them to its own members even without a broker. @param {TestContext} t @param {Program} node */
  async #observe(t, node) {
    const socket = new Socket(`ws://${node.address}/socket`, { authToken: sign({ sub: "observer" }) });
    socket.connect();
    t.after(() => socket.disconnect());
    const channel = socket.channel(CHAT);
    channel.on("client", ({ from, payload }) => {
      const ids = this.said.get(from) ?? [];
      // The receiver of a send queue ignores an ID that it has already seen.
      if (!ids.includes(payload.id)) this.said.set(from, [...ids, payload.id]);
    });
    channel.join();
    await eventually("the observer joins", () => channel.isJoined());
  }
}
