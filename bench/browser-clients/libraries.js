// Connects each library to a fake WebSocket, and subscribes it to topics with a history, with its default options.

import { setImmediate as settled } from "node:timers/promises";

/**
 * @typedef {object} Library
 * @property {(topics: string[], onMessage: (payload: any) => void) => Promise<FakeSocket>} subscribe
 * @property {(topic: string, position: number, payload: object) => string} frameOf a broadcast of its server
 */

/** A WebSocket whose server accepts every request. */
export class FakeSocket {
  /** @type {FakeSocket} */
  static latest;
  /** @type {(frame: string) => unknown[]} returns the server's replies */
  static answer;

  readyState = 1;
  bufferedAmount = 0;
  onopen = () => {};
  /** @type {(event: {data: string}) => void} */
  onmessage = () => {};
  /** @type {(event: {code: number}) => void} */
  onclose = () => {};

  constructor() {
    FakeSocket.latest = this;
    setImmediate(() => this.onopen());
  }

  /** @param {string} frame */
  send(frame) {
    for (const reply of FakeSocket.answer(frame)) setImmediate(() => this.onmessage({ data: JSON.stringify(reply) }));
  }

  close() {}
}

/** Waits for all subscriptions. @param {() => boolean} isReady */
async function until(isReady) {
  while (!isReady()) await settled();
  await settled();
  return FakeSocket.latest;
}

/** @param {number} number */
export const positionOf = (number) => `@9f3c01d2.${number}.0`;

/** Returns the replies of a channels server, which has lost its history at each rejoin. @param {string} frame */
export function acceptRequest(frame) {
  const [joinRef, ref, topic, event, payload] = JSON.parse(frame);
  const state = payload.phx_history?.at ? "gap" : "new";
  const reply = [joinRef, ref, topic, "phx_reply", { status: "ok", response: {} }];
  const history = [joinRef, null, topic, "phx_history", { state, missed: 0, at: positionOf(0), self: "81f3" }];
  return event === "phx_join" ? [reply, history] : [reply];
}

/** Both clients get the same frames, although npm `phoenix` ignores their positions. @param {string} module @returns {Library} */
const channelsClient = (module) => ({
  async subscribe(topics, onMessage) {
    FakeSocket.answer = acceptRequest;
    const { Socket } = await import(module);
    const socket = new Socket("ws://localhost/socket", { transport: FakeSocket });
    socket.connect();
    const channels = topics.map((topic) => socket.channel(topic));
    for (const channel of channels) {
      channel.on("shipped", onMessage);
      channel.join();
    }
    return until(() => channels.every((channel) => channel.isJoined()));
  },
  frameOf: (topic, position, payload) => JSON.stringify([null, positionOf(position), topic, "shipped", payload]),
});

/** @type {Library} */
const centrifuge = {
  async subscribe(topics, onMessage) {
    FakeSocket.answer = (frame) =>
      frame.split("\n").map((line) => {
        const { id, connect } = JSON.parse(line);
        if (connect) return { id, connect: { client: "81f3", ping: 25, pong: true } };
        return { id, subscribe: { recoverable: true, epoch: "9f3c", offset: 0 } };
      });
    // With the name in a variable, the type check does not need the installed package.
    const module = "centrifuge";
    const { Centrifuge } = await import(module);
    const client = new Centrifuge("ws://localhost/connection/websocket", { websocket: FakeSocket });
    const subscriptions = topics.map((topic) => client.newSubscription(topic));
    for (const subscription of subscriptions) {
      subscription.on("publication", (/** @type {{data: unknown}} */ { data }) => onMessage(data));
      subscription.subscribe();
    }
    client.connect();
    return until(() => subscriptions.every(({ state }) => state === "subscribed"));
  },
  frameOf: (channel, offset, data) => JSON.stringify({ push: { channel, pub: { data, offset } } }),
};

/** @type {Record<string, Library>} */
export const LIBRARIES = { wingbeat: channelsClient("../../js/wingbeat.js"), phoenix: channelsClient("phoenix"), centrifuge };
