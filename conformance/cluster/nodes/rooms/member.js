// A member of a board: a channel of the npm package `phoenix`, with its default times for reconnects and rejoins.

import { EventEmitter, once } from "node:events";
import { WebSocket } from "ws";

import { client } from "../../../kit/clients.js";

/** @typedef {import("../fleet.js").Socket} Socket */
/** @typedef {import("./ledger.js").Ledger} Ledger */

const { Socket, LongPoll } = await client("phoenix");

/** The timeout of a call, in milliseconds. It is longer than any fault, so that the ledger also gets late replies. */
const CALL_TIMEOUT = 120_000;

/**
 * Connects to the node at `address`.
 * @param {string} address
 * @param {() => string} [nextAddress] chooses the node for each reconnect, as a load balancer would
 * @returns {Socket}
 */
export function connect(address, nextAddress = () => address) {
  let wasOpen = false;
  class Transport extends WebSocket {
    /** @param {string} url */
    constructor(url) {
      // Tests rely on the node of the first connection, so a failed attempt does not count.
      super(wasOpen ? url.replace(address, nextAddress()) : url);
      this.once("open", () => {
        wasOpen = true;
      });
    }
  }
  const socket = new Socket(`ws://${address}/socket`, { transport: Transport });
  socket.connect();
  return socket;
}

/** @param {string} address @returns {Socket} */
export function connectByLongPoll(address) {
  const socket = new Socket(`ws://${address}/socket`, { transport: LongPoll });
  socket.connect();
  return socket;
}

export class Member {
  /** @type {number[]} the last snapshot, and the changes after it */
  items = [];
  /** How many snapshots the member has received. */
  joins = 0;
  /** @type {string[]} the reasons for which its joins were refused */
  refusals = [];
  #events = new EventEmitter();
  #channel;

  /** @param {Socket} socket @param {Ledger} ledger */
  constructor(socket, ledger) {
    this.socket = socket;
    this.ledger = ledger;
    this.joined = once(this.#events, "snapshot");
    this.#channel = socket.channel(ledger.topic, {});
    this.#channel.on("added", (/** @type {{ n: number, length: number }} */ added) => this.#handleAdded(added));
    this.#channel
      .join()
      .receive("ok", (/** @type {{ items: number[] }} */ { items }) => this.#handleSnapshot(items))
      .receive("error", (/** @type {{ reason: string }} */ { reason }) => this.refusals.push(reason));
  }

  /** @returns {boolean} */
  get isJoined() {
    return this.#channel.canPush();
  }

  /** The node of the member's current connection, as HOST:PORT. It is empty for long poll. @returns {string} */
  get address() {
    return this.socket.conn?.url?.split("/")[2] ?? "";
  }

  /** Adds a new number to the board, and waits for the reply. */
  add() {
    const call = this.ledger.begin(this);
    return new Promise((resolve) => {
      this.#channel
        .push("add", { n: call.n }, CALL_TIMEOUT)
        .receive("ok", (/** @type {{ length: number }} */ { length }) => {
          this.ledger.confirm(call, length);
          if (this.items[length - 1] !== call.n) this.ledger.report(`the reply to ${call.n} overtook its broadcast`);
          resolve(undefined);
        })
        .receive("error", (/** @type {{ reason: string }} */ { reason }) => {
          call.refusal = reason;
          resolve(undefined);
        });
    });
  }

  /** Waits for `count` more broadcasts. @param {number} count */
  async hears(count) {
    const length = this.items.length + count;
    while (this.items.length < length) await once(this.#events, "added");
  }

  /** Waits until the server has closed the channel, so that none of its broadcasts reaches the socket's next join. */
  async leave() {
    let callback;
    await new Promise((resolve) => {
      callback = this.socket.onMessage((/** @type {{ topic: string, event: string }} */ { topic, event }) => {
        if (topic === this.ledger.topic && event === "phx_close") resolve(undefined);
      });
      this.#channel.leave();
    });
    this.socket.off([callback]);
  }

  /** @param {number[]} items */
  #handleSnapshot(items) {
    this.items = items;
    this.joins += 1;
    this.ledger.views.push(items);
    this.#events.emit("snapshot");
  }

  /** @param {{ n: number, length: number }} added */
  #handleAdded({ n, length }) {
    if (!this.#channel.isJoined()) {
      this.ledger.report(`change ${length} came to a channel that is ${this.#channel.state}`);
      return;
    }
    if (length !== this.items.length + 1) this.ledger.report(`change ${length} came after change ${this.items.length}`);
    this.items.push(n);
    this.#events.emit("added");
  }
}
