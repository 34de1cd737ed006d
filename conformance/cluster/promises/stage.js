// All that a scenario plays with: servers, clients, and a topic of each kind. The stage sends traffic, waits until the
// topics are calm, and asks the judge.

import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";

import { Client } from "./client.js";
import { judge } from "./judge.js";
import { CHEAP_PATHS } from "./paths.js";
import { RollCall } from "./roll-call.js";
import { Servers } from "./servers.js";
import { Topic } from "./topic.js";
import { untilEach } from "./until.js";

/** @typedef {import("../nodes/cluster.js").Node} Node */
/** @typedef {import("./paths.js").Path} Path */

/** The clients in each topic of a crowd. */
const CROWD_MEMBERS = { history: 10, room: 4 };

/** The messages per second in a main topic, and in one of a crowd. Long poll makes the main topics costly. */
const RATE = { main: 2, crowd: 4 };

/** The messages per second in all topics of a kind. With more, two cores are not enough. */
const MAX_RATE = { plain: 300, history: 300, room: 600 };

/** How soon a topic without a joined member tries again to send, in milliseconds. */
const RETRY_DELAY = 50;

/** How many faults of each topic a failure shows, and how many in all. */
const MAX_FAULTS = { each: 5, all: 15 };

export class Stage {
  plain = new Topic("plain", 0);
  history = new Topic("history", 0);
  room = new Topic("room", 0);
  /** These three have the speaker and the cast as their members. */
  main = [this.plain, this.history, this.room];
  /** The main topics, and those of the crowd. */
  topics = [...this.main];
  /** @type {Client[]} a client for each path on the first node, and more on the second */
  cast = [];
  /** @type {Client[]} more clients, each in one topic of the crowd */
  crowd = [];
  /** @type {Client[]} all; the first one is the speaker */
  clients = [];
  /** @type {Pick<import("./judge.js").Record, "allowsGaps" | "allowsRefusals" | "linkedAt">} what the fault excuses */
  terms = {};
  #traffic = new AbortController();

  /** @param {import("node:test").TestContext} t @param {import("./plan.js").Run} run */
  constructor(t, run) {
    this.t = t;
    this.run = run;
    this.servers = new Servers(t, run);
  }

  /** Starts a stage on which all clients have joined. @param {Stage["t"]} t @param {Stage["run"]} run */
  static async start(t, run) {
    const stage = new Stage(t, run);
    t.after(() => stage.#stop());
    await stage.servers.start();
    await stage.#enter(cheapPath(0), stage.servers.node(0), stage.main);
    const pathsByNode = [run.paths, run.isFull ? run.paths : CHEAP_PATHS];
    const places = stage.servers.nodes.flatMap(
      (node, index) => pathsByNode[index]?.map((path) => ({ path, node })) ?? [],
    );
    stage.cast = await Promise.all(places.map(({ path, node }) => stage.#enter(path, node, stage.main)));
    await stage.#gatherCrowd();
    await stage.settle();
    return stage;
  }

  /** A client that is not in the cast, so a scenario can spare it. Its first node has loaded the room. */
  get speaker() {
    return /** @type {Client} */ (this.clients[0]);
  }

  get rooms() {
    return this.topics.filter(({ kind }) => kind === "room");
  }

  get histories() {
    return this.topics.filter(({ kind }) => kind === "history");
  }

  /**
   * Connects one more client, which joins a topic. Does not wait for the join.
   * @param {Topic} topic
   * @param {Node} node
   */
  async visit(topic, node) {
    return topic.join(await this.#enter(cheapPath(0), node, []));
  }

  /** In each topic, the members take turns to send until the next `settle`. They wait for no reply. */
  startTraffic() {
    this.#traffic = new AbortController();
    const { signal } = this.#traffic;
    this.topics.forEach(async (topic) => {
      const isMain = this.main.includes(topic);
      const count = this.topics.filter(({ kind }) => kind === topic.kind).length;
      const interval = 1_000 / Math.min(isMain ? RATE.main : RATE.crowd, MAX_RATE[topic.kind] / count);
      // The main topics send together, so that one poll fetches all three messages.
      if (!isMain) await pause(Math.random() * interval);
      for (let turn = 0; !signal.aborted; turn += 1) {
        const { senders } = topic;
        const sender = senders[turn % senders.length];
        if (sender) topic.send(sender.client);
        await pause(sender ? interval : RETRY_DELAY);
      }
    });
  }

  /** Waits until each history and room has confirmed more messages of the traffic. @param {number} count */
  untilConfirmed(count) {
    const since = performance.now();
    const topics = [...this.histories, ...this.rooms];
    return untilEach(
      topics,
      `topic confirms ${count} messages`,
      (topic) => topic.confirmedSince(since).length >= count,
    );
  }

  /** Stops the traffic, waits until all members are joined and up to date, and judges all topics. */
  async settle() {
    this.#traffic.abort();
    // If a message never arrives, the judge can say more than the wait.
    const hang = await this.#untilCalm().catch((error) => error);
    const isOneNode = this.run.broker.name === "none" || this.run.scenario.nodes === 1;
    const faults = [];
    for (const topic of this.topics) {
      const saved = topic.kind === "room" ? await this.servers.saved(topic) : undefined;
      const found = judge({ ...topic.record, ...this.terms, isOneNode, saved });
      faults.push(...found.slice(0, MAX_FAULTS.each).map((fault) => `${topic.kind} ${topic.name}: ${fault}`));
    }
    if (hang || faults.length > 0)
      assert.fail([...faults.slice(0, MAX_FAULTS.all), hang?.message ?? ""].join("\n").trim());
  }

  /** Adds a new member to each room, whose snapshot must be right as well, and settles. */
  async finish() {
    await Promise.all(this.rooms.map((room, index) => this.visit(room, this.servers.node(index + 1))));
    await this.settle();
    const count = this.topics.reduce((sum, { sent }) => sum + sent.length, 0);
    this.t.diagnostic(`${this.clients.length} clients, ${this.topics.length} topics, ${count} messages`);
  }

  /** Waits until a roll call has succeeded in each topic. Then no earlier message is under way. */
  #untilCalm() {
    const calls = this.topics.map((topic) => new RollCall(topic, this.servers));
    return untilEach(calls, "topic delivers a message of each member", (call) => call.advance());
  }

  /**
   * Connects a client, and waits until it has joined the topics.
   * @param {Path} path
   * @param {Node} node
   * @param {Topic[]} topics
   */
  async #enter(path, node, topics) {
    const client = new Client(path, node, this.clients.length);
    this.clients.push(client);
    await client.start(this.run.scenario);
    const members = topics.map((topic) => topic.join(client));
    if (members.length > 0) await untilEach(members, "member joins", ({ joins }) => joins > 0);
    return client;
  }

  /** The members of each topic are on all nodes, and each node loads some of the rooms. */
  async #gatherCrowd() {
    for (const kind of /** @type {const} */ (["history", "room"])) {
      const topics = Array.from({ length: this.run.crowd[kind] ?? 0 }, (_, index) => new Topic(kind, index + 1));
      this.topics.push(...topics);
      for (let place = 0; place < CROWD_MEMBERS[kind]; place += 1) {
        const entering = topics.map((topic, index) =>
          this.#enter(cheapPath(place), this.servers.node(index + place), [topic]),
        );
        this.crowd.push(...(await Promise.all(entering)));
      }
    }
  }

  async #stop() {
    this.#traffic.abort();
    await Promise.allSettled(this.clients.map((client) => client.stop()));
    await this.servers.stop();
  }
}

/** @param {number} index wraps around */
const cheapPath = (index) => /** @type {Path} */ (CHEAP_PATHS[index % CHEAP_PATHS.length]);
