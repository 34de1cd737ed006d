// A fake server without a network: `sent` has the client's messages, and `say` sends one to the client.

import { Socket } from "../wingbeat.js";

// Many tests leave a failed join unhandled. warnings.test.js checks the warnings.
console.warn = () => {};

/** @implements {Pick<WebSocket, "send" | "close">} */
export class FakeTransport {
  /** @type {FakeTransport[]} all connections, in the order in which they were opened */
  static dialled = [];

  readyState = 0;
  bufferedAmount = 0;
  binaryType = "blob";
  /** @type {any[]} the decoded messages of the client, the oldest first */
  sent = [];
  /** @type {{code?: number, reason?: string} | null} the client's Close */
  closedWith = null;
  /** @type {((event: any) => void) | null} */
  onopen = null;
  /** @type {((event: any) => void) | null} */
  onclose = null;
  /** @type {((event: any) => void) | null} */
  onmessage = null;
  /** @type {((event: any) => void) | null} */
  onerror = null;

  /**
   * @param {string} url
   * @param {string[]} [protocols]
   */
  constructor(url, protocols) {
    this.url = url;
    this.protocols = protocols;
    FakeTransport.dialled.push(this);
  }

  /** @param {any} frame */
  send(frame) {
    if (this.readyState !== 1) throw new Error("not open");
    this.sent.push(typeof frame === "string" ? JSON.parse(frame) : frame);
  }

  /**
   * @param {number} [code]
   * @param {string} [reason]
   */
  close(code, reason) {
    this.closedWith = { code, reason };
    this.readyState = 2;
  }

  open() {
    this.readyState = 1;
    this.onopen?.({});
  }

  /** Ends the connection. 1006 stands for a lost one. */
  drop(code = 1006, reason = "") {
    this.readyState = 3;
    this.onclose?.({ code, reason, wasClean: code !== 1006 });
  }

  /** Makes the connection fail before it opens. */
  refuse() {
    this.onerror?.({ type: "error" });
    this.drop();
  }

  /** @param {any[]} message */
  say(...message) {
    this.onmessage?.({ data: JSON.stringify(message) });
  }

  /**
   * Replies to the latest message of the client.
   * @param {string} [status]
   * @param {any} [response]
   */
  reply(status = "ok", response = {}) {
    const [joinRef, ref, topic] = this.sent.at(-1);
    this.say(joinRef, ref, topic, "phx_reply", { status, response });
  }

  /** The events that the client has sent, including heartbeats. */
  get events() {
    return this.sent.map((message) => message[3]);
  }
}

/** The latest connection. */
export function latest() {
  return /** @type {FakeTransport} */ (FakeTransport.dialled.at(-1));
}

/**
 * A socket that uses `FakeTransport`, with fixed delays.
 * @param {import("../wingbeat/socket.js").SocketOptions} [options]
 */
export function fakeSocket(options = {}) {
  FakeTransport.dialled = [];
  return new Socket("ws://server/socket", {
    transport: /** @type {any} */ (FakeTransport),
    reconnectAfterMs: (tries) => tries * 100,
    rejoinAfterMs: (tries) => tries * 1000,
    ...options,
  });
}

/**
 * A connected socket.
 * @param {import("../wingbeat/socket.js").SocketOptions} [options]
 */
export function connected(options) {
  const socket = fakeSocket(options);
  socket.connect();
  latest().open();
  return socket;
}

/**
 * A channel that has joined.
 * @param {Socket} socket
 * @param {string} [topic]
 */
export function joined(socket, topic = "room:1") {
  const channel = socket.channel(topic);
  channel.join();
  latest().reply();
  return channel;
}

/** Simulates a browser page: `hide` and `show` hide and show its tab. */
export function fakePage() {
  const scope = /** @type {any} */ (globalThis);
  scope.document = Object.assign(new EventTarget(), { visibilityState: "visible" });
  scope.window = new EventTarget();
  const turn = (/** @type {string} */ state) => {
    scope.document.visibilityState = state;
    scope.document.dispatchEvent(new Event("visibilitychange"));
  };
  return {
    hide: () => turn("hidden"),
    show: () => turn("visible"),
    leave: () => scope.window.dispatchEvent(new Event("pagehide")),
    comeBack: () => scope.window.dispatchEvent(new Event("pageshow")),
    goOnline: () => scope.window.dispatchEvent(new Event("online")),
    remove: () => {
      delete scope.document;
      delete scope.window;
    },
  };
}
