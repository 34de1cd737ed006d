// One connection through the faulty proxy. Each of its two directions has faults of its own.

import { Socket } from "node:net";
import { Writable } from "node:stream";
import { setTimeout as pause } from "node:timers/promises";

/** @typedef {"up" | "down"} Direction up is from the client to the server */

/** A direction that is stalled or slow stops reading when it holds this much. */
const MAX_QUEUED_BYTES = 64 * 1024;

/** A direction that is only delayed holds this much, so that the delay does not limit its speed. */
const MAX_DELAYED_BYTES = 16 * 1024 * 1024;

/** A slow direction sends this many pieces per second. */
const PIECES_PER_SECOND = 50;

/** One direction of a connection. */
class Flow {
  /** Drops all data, and does not pass on that the sender has closed. */
  isSilent = false;
  bytesPerSecond = Infinity;
  /** How long data is on its way, in milliseconds. */
  latency = 0;
  /** No data leaves the sender before this time of `performance.now()`. */
  opensAt = 0;
  /** @type {number[]} when each chunk in the queue was read */
  #readAt = [];
  #bytesUntilCut = Infinity;
  #onCut = () => {};
  /** @type {Promise<void> | undefined} */
  #stall;
  #resume = () => {};
  #from;
  #to;

  /** @param {Socket} from @param {Socket} to @param {(chunk: Buffer) => void} onRead */
  constructor(from, to, onRead) {
    this.#from = from;
    this.#to = to;
    const queue = new Writable({
      write: (chunk, _, done) => void this.#forward(chunk).then(() => done()),
      final: (done) => void Promise.resolve(this.#stall).then(() => done()),
    });
    from.on("data", () => this.#readAt.push(performance.now()));
    const regulate = () => (queue.writableLength < this.#maxQueuedBytes ? from.resume() : from.pause());
    from.on("data", onRead).on("end", () => queue.end());
    from.on("data", (chunk) => {
      if (!queue.writableEnded) queue.write(chunk, regulate);
      regulate();
    });
    const finished = new Promise((resolve) => queue.on("finish", resolve));
    finished.then(() => this.isSilent || to.end());
    from.on("close", async () => {
      queue.end();
      await finished;
      if (!this.isSilent) to.destroySoon();
    });
  }

  get #maxQueuedBytes() {
    const isOnlyDelayed = this.latency > 0 && !this.#stall && this.bytesPerSecond === Infinity;
    return isOnlyDelayed ? MAX_DELAYED_BYTES : MAX_QUEUED_BYTES;
  }

  /** Forwards nothing until `resume`, and loses nothing. The sender soon feels backpressure. */
  stall() {
    this.#stall ??= new Promise((resolve) => {
      this.#resume = resolve;
    });
  }

  resume() {
    this.#stall = undefined;
    this.#resume();
  }

  /** Forwards this many more bytes, and then closes the connection. @param {number} bytes @param {() => void} [onCut] */
  cutAfter(bytes, onCut = () => {}) {
    this.#bytesUntilCut = bytes;
    this.#onCut = onCut;
  }

  /** @param {Buffer} chunk */
  async #forward(chunk) {
    const sentAt = Math.max(this.#readAt.shift() ?? 0, this.opensAt);
    const delay = sentAt + this.latency - performance.now();
    // Even a pause of 0 takes a millisecond, which would add up for chunks that are on their way together.
    if (this.latency > 0 && delay > 0) await pause(delay);
    let due = performance.now();
    for (let rest = chunk; rest.length > 0; ) {
      const size = Math.ceil(Math.min(rest.length, this.#bytesUntilCut, this.bytesPerSecond / PIECES_PER_SECOND));
      if (this.bytesPerSecond !== Infinity) {
        // A timer that fires late shortens the next pause, so a busy machine hardly lowers the speed.
        due += (1000 * size) / this.bytesPerSecond;
        await pause(Math.max(0, due - performance.now()));
      }
      if (this.#stall) due = await this.#stall.then(() => performance.now());
      if (this.isSilent || !this.#to.writable) return;
      const written = new Promise((resolve) => this.#to.write(rest.subarray(0, size), resolve));
      if (this.#to.writableNeedDrain) await written;
      rest = rest.subarray(size);
      this.#bytesUntilCut -= size;
      if (this.#bytesUntilCut > 0) continue;
      this.#onCut();
      this.#to.end();
      this.#from.destroy();
    }
  }
}

export class Connection {
  server = new Socket({ allowHalfOpen: true });

  /** @param {Socket} client @param {(direction: Direction, chunk: Buffer) => void} onRead */
  constructor(client, onRead) {
    this.client = client;
    this.up = new Flow(client, this.server, (chunk) => onRead("up", chunk));
    this.down = new Flow(this.server, client, (chunk) => onRead("down", chunk));
    for (const socket of [client, this.server]) socket.setNoDelay().on("error", () => {});
  }

  /** Closes both sides at once. What is still on its way is lost. */
  cut() {
    this.client.destroy();
    this.server.destroy();
  }

  /** The same as `cut`, but the client gets a TCP reset. */
  reset() {
    this.client.resetAndDestroy();
    this.server.destroy();
  }

  /** Drops all data in both directions, and closes nothing. */
  silence() {
    this.up.isSilent = true;
    this.down.isSilent = true;
  }

  /** The same as `silence`, but both senders feel backpressure, because nobody acknowledges their data. */
  forget() {
    this.silence();
    this.up.stall();
    this.down.stall();
  }
}
