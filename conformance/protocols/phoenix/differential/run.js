// One run: an application with one socket, and the trace of all that it and its server can observe.

import { Clock } from "./clock.js";
import { ROWS } from "./exceptions.js";
import { Connection } from "./server.js";
import { STEPS } from "./steps.js";

/**
 * @typedef {object} Client
 * @property {any} Socket
 * @property {any} Presence
 * @property {boolean} [isReference] whether it is npm phoenix, which some exceptions adapt
 * @property {(object: any) => any} [wrap] applied by the application to each socket, channel and presence
 */

/** @typedef {{name: string, channel: any, presence: any, isUsed: boolean, pushes: Set<unknown>}} Room `isUsed` after a
 *   join or a leave; `pushes` have no reply yet */

export class Run {
  /** @type {string[]} */
  trace = [];
  /** @type {Connection[]} */
  connections = [];
  /** @type {Room[]} */
  rooms = [];
  clock = new Clock();
  /** Whether the application has called `connect`, and not `disconnect` since. */
  wantsConnection = false;
  /** Whether the transport is reporting a close that the client has not asked for. */
  isPeerClosing = false;
  /** Whether the server ignores a leave that is sent now. */
  hidesLeave = false;
  /** @type {Map<string, () => void>} what the application does in the next callback of a kind */
  reactions = new Map();
  /** @type {Map<unknown, string>} */
  #names = new Map();
  #isReactive = true;
  #state;
  /** @type {string[]} */
  #rows;

  /**
   * @param {Client} client
   * @param {number} seed
   * @param {string[]} rows of the table of differences, which this run hides or avoids
   */
  constructor(client, seed, rows) {
    this.client = client;
    this.#state = seed;
    this.#rows = rows;
    this.wrap = client.wrap ?? ((object) => object);
    this.transport = Connection.bind(null, this);
    /** @type {any} */
    this.socket = this.wrap(
      new client.Socket("ws://server/socket", {
        transport: this.transport,
        params: () => ({ dials: this.connections.length, user: { name: "A & B" } }),
        authToken: "token",
        timeout: 3001,
        heartbeatIntervalMs: 7003,
        connectTimeoutMs: this.excepts(ROWS.connectTimeout) ? 1e9 : undefined,
        reconnectAfterMs: (/** @type {number} */ tries) => (this.excepts(ROWS.delays) ? 1 : tries) * 101,
        rejoinAfterMs: (/** @type {number} */ tries) => (this.excepts(ROWS.delays) ? 1 : tries) * 503,
      }),
    );
    if (!client.isReference && this.excepts(ROWS.probe)) this.socket._heartbeat.probe = () => {};
    this.#listen();
  }

  /** Takes random steps, and returns the trace. @param {number} count */
  play(count) {
    this.clock.rule(() => {
      for (let step = 0; step < count; step++) {
        try {
          this.take(STEPS);
        } catch (error) {
          this.record("throws", String(error));
        }
        this.settle();
        const channels = this.socket.channels.map((/** @type {any} */ { topic, state }) => `${topic} ${state}`);
        this.record("state", this.socket.connectionState(), channels, this.rooms.map(({ channel }) => channel.state));
      }
    });
    return this.trace;
  }

  /** Takes one of the steps that are possible now. @param {import("./steps.js").Step[]} steps */
  take(steps) {
    const step = this.pick(steps.filter(({ when }) => when?.(this) ?? true).flatMap((step) => Array(step.weight).fill(step)));
    this.record("STEP", step.name);
    step.act(this);
  }

  settle() {
    for (const connection of this.connections) connection.settle();
  }

  /** The latest connection. */
  get connection() {
    return /** @type {Connection} */ (this.connections.at(-1));
  }

  /** @param {string} row */
  excepts(row) {
    return this.#rows.includes(row);
  }

  /** A random number from 0 to `count` - 1. @param {number} count */
  below(count) {
    this.#state = (Math.imul(this.#state, 1664525) + 1013904223) >>> 0;
    return Math.floor((this.#state / 2 ** 32) * count);
  }

  /** @template T @param {T[]} items @returns {T} */
  pick(items) {
    return /** @type {T} */ (items[this.below(items.length)]);
  }

  /** @param {...unknown} items */
  record(...items) {
    this.trace.push(`${this.clock.now} ${JSON.stringify(items)}`);
  }

  /** Records a callback, and reacts to it if a step has planned that. @param {string} kind @param {...unknown} items */
  hear(kind, ...items) {
    this.record(kind, ...items);
    this.hidesLeave = false;
    const reaction = this.#isReactive && this.reactions.get(kind);
    if (!reaction) return;
    this.reactions.delete(kind);
    this.withoutReactions(reaction);
  }

  /** For what an exception adds or reorders, and for a reaction itself. @param {() => void} act */
  withoutReactions(act) {
    const before = this.#isReactive;
    this.#isReactive = false;
    act();
    this.#isReactive = before;
  }

  /** Refs mean nothing to a server or an application, so the trace numbers them by topic. @param {unknown} ref @param {string} topic */
  nameRef(ref, topic) {
    const earlier = [...this.#names.values()].filter((name) => name.startsWith(`${topic}#`));
    this.#names.set(ref, `${topic}#${earlier.length}`);
  }

  /** @param {unknown} ref @returns {string | null} null if no frame has had this ref */
  nameOf(ref) {
    return this.#names.get(ref) ?? null;
  }

  #listen() {
    const { socket } = this;
    socket.onOpen(() => this.hear("onOpen"));
    socket.onMessage((/** @type {any} */ { join_ref, ref, ...rest }) => {
      this.hear("onMessage", this.nameOf(join_ref), this.nameOf(ref), rest);
    });
    socket.onError((/** @type {any} */ error, /** @type {unknown} */ transport, /** @type {number} */ established) => {
      const cause = this.excepts(ROWS.socketError) ? (error.cause ?? error) : error;
      this.hear("onError", cause, transport === this.transport, established);
    });
    socket.onClose((/** @type {unknown} */ event) => {
      const isHidden = !this.isPeerClosing && this.excepts(ROWS.ownClose);
      this.isPeerClosing = false;
      if (!isHidden) this.hear("onClose", event);
    });
    if (this.client.isReference && this.excepts(ROWS.ownClose)) {
      // npm phoenix polls until the connection has closed, and only then starts the delay before a reconnect.
      socket.waitForSocketClosed = (/** @type {Connection} */ connection, /** @type {() => void} */ done) => {
        if (connection.readyState === 3) done();
        else setTimeout(done, 0);
      };
    }
  }
}
