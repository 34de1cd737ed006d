// The transport and the server of a run. The server does only what the run's steps tell it to do.

import { ROWS } from "./exceptions.js";

/** @typedef {import("./run.js").Run} Run */
/** @typedef {[joinRef: string | null, ref: string | null, topic: string, event: string, payload: any]} Frame */

/** Behaves as the WebSocket of a browser, without `bufferedAmount`. */
export class Connection {
  readyState = 0;
  /** @type {Frame[]} frames of the client that have no reply yet */
  unanswered = [];
  /** @type {Frame[]} */
  joins = [];
  /** Whether the client has closed it, or the application has asked for that. */
  isGivenUp = false;
  /** @type {Record<"onopen" | "onmessage" | "onerror" | "onclose", (event?: unknown) => void>} set by the client */
  #handlers = /** @type {any} */ (this);
  #hasOpened = false;
  /** @type {unknown[] | undefined} not recorded yet */
  #dial;
  #run;

  /**
   * @param {Run} run
   * @param {string} address
   * @param {string[]} [offered]
   */
  constructor(run, address, offered) {
    const url = run.excepts(ROWS.handshake) ? address.replace("&phx_history=1", "") : address;
    // Servers ignore a subprotocol that they do not know.
    const protocols = offered?.filter((protocol) => protocol !== "wingbeat.refusal");
    this.#run = run;
    run.connections.push(this);
    // With that row, it is open whether channels error before or after the next connection starts.
    if (run.excepts(ROWS.ownClose)) this.#dial = [url, protocols];
    else run.record("dial", url, protocols);
  }

  /** Vue makes no Proxy of an object with a tag, as a WebSocket is. */
  get [Symbol.toStringTag]() {
    return "WebSocket";
  }

  /** @param {string} text */
  send(text) {
    const run = this.#run;
    /** @type {Frame} */
    const frame = JSON.parse(text);
    const [joinRef, ref, topic, event, payload] = frame;
    if (event === "phx_leave" && run.hidesLeave) return;
    run.nameRef(ref, topic);
    run.record("send", this.readyState, run.nameOf(joinRef), run.nameOf(ref), topic, event, payload);
    if (event === "phx_join") this.joins.push(frame);
    this.unanswered.push(frame);
    if (event === "phx_leave" && run.excepts(ROWS.leave)) run.withoutReactions(() => this.reply(frame, "ok"));
  }

  /** @param {...unknown} codeAndReason */
  close(...codeAndReason) {
    if (this.readyState > 1) return;
    this.#run.record("close", ...codeAndReason);
    this.isGivenUp = true;
    this.readyState = 2;
  }

  open() {
    this.readyState = 1;
    this.#hasOpened = true;
    this.#handlers.onopen({});
  }

  /** Does what a WebSocket does after the running script: starts to connect, or completes a close of the client. */
  settle() {
    if (this.#dial) this.#run.record("dial", ...this.#dial);
    this.#dial = undefined;
    if (this.readyState === 2) this.end({ code: 1000 }, !this.#hasOpened);
  }

  /**
   * @param {{code: number} | undefined} event
   * @param {boolean} hasFailed
   */
  end(event, hasFailed) {
    this.readyState = 3;
    if (hasFailed) this.#handlers.onerror({ type: "error" });
    this.#run.isPeerClosing = !this.isGivenUp;
    this.#handlers.onclose(event);
    this.#run.isPeerClosing = false;
  }

  /** @param {Frame} frame of the client @param {string} status */
  reply(frame, status) {
    const [joinRef, ref, topic, event] = frame;
    this.unanswered = this.unanswered.filter((other) => other !== frame);
    this.say([joinRef, ref, topic, "phx_reply", { status, response: { to: event } }]);
  }

  /** @param {unknown} frame */
  say(frame) {
    const heartbeat = this.unanswered.find(([, , topic]) => topic === "phoenix");
    if (heartbeat && this.#run.excepts(ROWS.heartbeat)) this.#run.withoutReactions(() => this.reply(heartbeat, "ok"));
    if (this.readyState === 1) this.#handlers.onmessage({ data: JSON.stringify(frame) });
  }
}
