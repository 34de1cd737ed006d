// Clients for tests with many connections: listeners check the numbers that they receive, and speakers send numbers. In
// each topic the numbers count up from 1, so a listener notices if a message is lost, repeated or out of order.

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { WebSocket } from "ws";

import { answered } from "../../kit/channel.js";
import { client, keepPlace } from "../../kit/clients.js";

// The types of the npm clients differ, but the parts that are used here are the same.
/** @typedef {any} Channel */
/** @typedef {any} Socket */

/** The client libraries of the listeners. `isOurs` selects how a client requests missed messages. */
const KINDS = await Promise.all(
  ["phoenix", "phoenix 1.7", "wingbeat"].map(async (name) => {
    const { Socket } = await client(name);
    return { name, Socket, isOurs: name === "wingbeat" };
  }),
);

/** @param {number} index */
function kindOf(index) {
  const kind = KINDS[index % KINDS.length];
  if (!kind) throw new Error(`there is no client ${index}`);
  return kind;
}

/** Reconnects soon, as the clients do after the first loss, and not all at the same time. */
const reconnectAfterMs = () => 10 + Math.random() * 90;

/** @param {number} index @param {string} address @param {string} [uid] @param {string} [token] @returns {Socket} */
export function connect(index, address, uid, token) {
  const socket = new (kindOf(index).Socket)(`ws://${address}/socket`, {
    params: { ...(uid && { uid }), ...(token && { token }) },
    transport: WebSocket,
    heartbeatIntervalMs: 5_000,
    reconnectAfterMs,
    rejoinAfterMs: reconnectAfterMs,
  });
  socket.connect();
  return socket;
}

/** The numbers that one client has received in a topic, and the states of the history that the server has reported. */
class ReceivedNumbers {
  /** @type {number[]} */
  heard = [];
  /** @type {string[]} */
  states = [];
  #enough = Infinity;
  #hasEnough = () => {};
  #look = () => {};

  /** @param {string} name @param {string} topic */
  constructor(name, topic) {
    this.name = name;
    this.topic = topic;
  }

  /** @param {number} n */
  take(n) {
    this.heard.push(n);
    if (n >= this.#enough) this.#hasEnough();
  }

  /** @param {string} state */
  takeState(state) {
    this.states.push(state);
    this.#look();
  }

  /** Waits until the client has received the number `last`, or a higher one. @param {number} last */
  hears(last) {
    this.#enough = last;
    return new Promise((resolve) => {
      this.#hasEnough = () => resolve(undefined);
      if (this.heard.some((n) => n >= last)) resolve(undefined);
    });
  }

  /** Waits until the server has reported this state of the history. @param {string} state */
  isTold(state) {
    return new Promise((resolve) => {
      this.#look = () => {
        if (this.states.includes(state)) resolve(undefined);
      };
      this.#look();
    });
  }

  /**
   * Describes the first difference from the expected numbers, 1 to `last`. Returns undefined if there is none.
   * @param {number} last
   */
  fault(last) {
    const at = this.heard.findIndex((n, index) => n !== index + 1);
    if (at >= 0) return `${this.name} heard ${this.heard.slice(Math.max(0, at - 2), at + 3)} of ${this.topic}`;
    const count = this.heard.length;
    if (count !== last) return `${this.name} heard ${count} of ${last} in ${this.topic}`;
    return this.states.includes("gap") ? `${this.name} was told of a gap in ${this.topic}` : undefined;
  }
}

/** One client in one topic. */
export class Listener extends ReceivedNumbers {
  /** @param {number} index @param {string} address @param {string} topic @param {string} [token] */
  constructor(index, address, topic, token) {
    const { name, isOurs } = kindOf(index);
    super(`${name} ${index}`, topic);
    this.socket = connect(index, address, undefined, token);
    /** @type {Channel} */
    let channel;
    if (isOurs) {
      channel = this.socket.channel(topic, {}, { history: true });
    } else {
      const place = {};
      channel = this.socket.channel(topic, () => ({ phx_history: place }));
      keepPlace(this.socket, channel, place);
    }
    channel.on("said", (/** @type {{ n: number }} */ { n }) => this.take(n));
    this.joined = new Promise((resolve) => {
      channel.on("phx_history", (/** @type {{ state?: string }} */ { state }) => {
        if (state) this.takeState(state);
        resolve(undefined);
      });
    });
    channel.join();
  }

  leave() {
    this.socket.disconnect();
  }
}

/** The Rust client in one topic, as the command `wingbeat join`. */
export class RustListener extends ReceivedNumbers {
  /** @param {string} program @param {string} address @param {string} topic */
  constructor(program, address, topic) {
    super("wingbeat join", topic);
    const options = ["join", "--json", "--last", "0", "--linger", "infinity"];
    this.child = spawn(program, [...options, `ws://${address}/socket`, topic], { stdio: ["ignore", "pipe", "ignore"] });
    this.joined = new Promise((resolve) => {
      createInterface({ input: this.child.stdout }).on("line", (line) => {
        const { event, data } = JSON.parse(line);
        if (event === "said") this.take(data.n);
        else if (event === "phx_history" && data.state) this.takeState(data.state);
        resolve(undefined);
      });
    });
  }

  leave() {
    this.child.kill();
  }
}

/** The maximum number of topics for one connection. */
const TOPICS_EACH = 100;

/** The timeout of a message, in milliseconds: longer than the 45 s for which a node waits for its broker. */
const CONFIRMED_WITHIN = 60_000;

/** Sends messages to all topics, through one node. */
export class Speaker {
  /** @type {Socket[]} */
  #sockets = [];
  /** @type {Map<string, Channel>} */
  #channels = new Map();

  /** @param {string} address @param {string[]} topics */
  static async start(address, topics) {
    const speaker = new Speaker();
    for (let first = 0; first < topics.length; first += TOPICS_EACH) {
      const socket = connect(0, address);
      speaker.#sockets.push(socket);
      const channels = topics.slice(first, first + TOPICS_EACH).map((topic) => [topic, socket.channel(topic, {})]);
      await Promise.all(channels.map(([, channel]) => answered(channel.join())));
      for (const [topic, channel] of channels) speaker.#channels.set(topic, channel);
    }
    return speaker;
  }

  disconnect() {
    for (const socket of this.#sockets) socket.disconnect();
  }

  /** @param {string} topic @param {number} n @param {string} [text] */
  say(topic, n, text) {
    return answered(this.#channels.get(topic).push("say", { n, text }, CONFIRMED_WITHIN));
  }

  /**
   * Like `say`, for a node that may fail: a lost connection ends the wait, too.
   * @param {string} topic
   * @param {number} n
   * @returns {Promise<string | undefined>} why the node has not confirmed the message
   */
  async trySay(topic, n) {
    const channel = this.#channels.get(topic);
    if (!channel.canPush()) return `the channel is ${channel.state}, the socket ${channel.socket.connectionState()}`;
    const push = channel.push("say", { n }, CONFIRMED_WITHIN);
    let callback;
    const failure = await new Promise((resolve) => {
      callback = channel.onError(() => resolve("the connection was lost"));
      answered(push).then(
        () => resolve(undefined),
        (error) => resolve(error.message),
      );
    });
    channel.off("phx_error", callback);
    push.cancelTimeout();
    return failure;
  }
}
