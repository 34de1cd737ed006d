// Keeps boards on three nodes busy while a test replaces or breaks parts of the cluster. At the start, each board has a
// writer on each node, and a quiet member on a node that is not its owner.

import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";

import { Broker } from "../../../kit/brokers.js";
import { eventually } from "../../../kit/wait.js";
import { Cluster } from "../cluster.js";
import { Ledger } from "./ledger.js";
import { connect, Member } from "./member.js";
import { savedBoard } from "./saved.js";

/** @typedef {import("node:test").TestContext} TestContext */
/** @typedef {import("../cluster.js").Node} Node */
/** @typedef {{ ledger: Ledger, owner: Node, writers: Member[], quiet: Member }} Board */

/** The calls per second of one board, and of all. With more, two cores have no time left for a wave of rejoins. */
const MAX_RATE = { each: 4, all: 600 };

/** How soon a board without a joined writer tries again to call, in milliseconds. */
const RETRY_DELAY = 50;

/**
 * Starts three nodes that share a folder for their boards.
 * @param {TestContext} t
 * @param {string} name the broker
 * @param {string} url
 * @param {{ program?: string, options?: string[] }} [more] the reference app of another release, and more options
 */
export async function startNodes(t, name, url, { program, options = [] } = {}) {
  const folder = await mkdtemp(join(tmpdir(), "wingbeat-boards-"));
  try {
    const cluster = await Cluster.start(t, 0, name, url, ["--threads", "2", "--rooms", folder, ...options]);
    while (cluster.nodes.length < 3) await cluster.add(program);
    return { folder, cluster };
  } finally {
    // After the hook that stops the nodes, which write to the folder.
    t.after(() => rm(folder, { recursive: true }));
  }
}

/** @template T @param {T[]} list @param {number} [index] random by default; it wraps around */
export function pick(list, index = Math.floor(Math.random() * list.length)) {
  return /** @type {T} */ (list[index % list.length]);
}

export class Boards {
  /** @type {Board[]} */
  all = [];
  /** @type {import("../fleet.js").Socket[]} */
  #sockets = [];
  #isWriting = true;

  /** @param {{ cluster: Cluster, folder: string }} parts */
  constructor({ cluster, folder }) {
    this.cluster = cluster;
    this.folder = folder;
  }

  /**
   * Starts a broker, its nodes and the members of `count` boards, which stop when the test ends.
   * @param {TestContext} t
   * @param {import("../../../kit/brokers.js").Name} name
   * @param {{ count: number, program?: string }} options
   */
  static async start(t, name, { count, program }) {
    const broker = await Broker.start(t, name);
    return Boards.open(t, await startNodes(t, name, broker.url, { program }), count);
  }

  /**
   * Starts the members of `count` boards on nodes that run.
   * @param {TestContext} t
   * @param {ConstructorParameters<typeof Boards>[0]} parts
   * @param {number} count
   */
  static async open(t, parts, count) {
    const boards = new Boards(parts);
    t.after(() => {
      boards.stopWriting();
      for (const socket of boards.#sockets) socket.disconnect();
    });
    for (let index = 0; index < count; index += 1) boards.all.push(await boards.#open(index));
    for (const board of boards.all) boards.#write(board);
    // Longer than the time in which a change may be unsaved, so that a crash must keep some changes.
    await boards.confirm(8);
    return boards;
  }

  /**
   * Adds a member on this node. It reconnects to the newest node, as behind a balancer that chooses the fewest
   * connections. So the writers of a board stay on different nodes during a deploy.
   * @param {Ledger} ledger
   * @param {Node} node
   */
  join(ledger, node) {
    const socket = connect(node.address, () => (this.cluster.nodes.at(-1) ?? node).address);
    this.#sockets.push(socket);
    return new Member(socket, ledger);
  }

  /**
   * Waits until `isTrue` holds for each board.
   * @param {string} expected describes it
   * @param {(board: Board) => boolean | Promise<boolean>} isTrue
   */
  async until(expected, isTrue) {
    for (const board of this.all) await eventually(`${board.ledger.topic} has ${expected}`, () => isTrue(board));
  }

  /** Waits until each board has confirmed `count` new calls. @param {number} count */
  confirm(count) {
    const since = performance.now();
    return this.until(`${count} confirmed calls`, ({ ledger }) => ledger.confirmedSince(since).length >= count);
  }

  /** Waits until all members have joined, and each writer has a new confirmed call. */
  recover() {
    const since = performance.now();
    return this.until("a confirmed call of each writer", ({ ledger, writers, quiet }) => {
      const confirmed = ledger.confirmedSince(since).map(({ member }) => member);
      return quiet.isJoined && writers.every((writer) => confirmed.includes(writer));
    });
  }

  stopWriting() {
    this.#isWriting = false;
  }

  /** The numbers in the file of a board. @param {Ledger} ledger */
  saved({ topic }) {
    return savedBoard(this.folder, topic);
  }

  /** Stops writing. All members, a new one and the file must then have the same board, which the ledger checks. */
  async check() {
    this.stopWriting();
    const late = new Map(this.all.map(({ ledger }) => [ledger, this.join(ledger, pick(this.cluster.nodes))]));
    await this.until("the same numbers in the file and at all members", async ({ ledger, writers, quiet }) => {
      const saved = await this.saved(ledger);
      const members = [...writers, quiet, late.get(ledger)];
      return members.every((member) => member?.isJoined && isDeepStrictEqual(member.items, saved));
    });
    const faults = this.all.flatMap(({ ledger, quiet }) => ledger.faults(quiet.items));
    assert.deepEqual(faults.slice(0, 10), []);
  }

  toString() {
    const calls = this.all.flatMap(({ ledger }) => ledger.calls);
    const confirmed = calls.filter(({ length }) => length !== undefined).length;
    const refused = calls.filter(({ refusal }) => refusal).length;
    return `${this.all.length} rooms; ${calls.length} calls, ${confirmed} confirmed, ${refused} refused`;
  }

  /** The node of the first join becomes the owner. @param {number} index @returns {Promise<Board>} */
  async #open(index) {
    const ledger = new Ledger(`board:${index}`);
    const node = (/** @type {number} */ offset) => pick(this.cluster.nodes, index + offset);
    const first = this.join(ledger, node(0));
    await first.joined;
    const writers = [first, this.join(ledger, node(1)), this.join(ledger, node(2))];
    const quiet = this.join(ledger, node(1));
    await Promise.all([...writers, quiet].map(({ joined }) => joined));
    return { ledger, owner: node(0), writers, quiet };
  }

  /** The writers that are joined take turns. They do not wait for replies. @param {Board} board */
  async #write({ writers }) {
    const interval = 1_000 / Math.min(MAX_RATE.each, MAX_RATE.all / this.all.length);
    await pause(Math.random() * interval);
    for (let turn = 0; this.#isWriting; turn += 1) {
      const joined = writers.filter(({ isJoined }) => isJoined);
      if (joined.length > 0) pick(joined, turn).add();
      await pause(joined.length > 0 ? interval : RETRY_DELAY);
    }
  }
}
