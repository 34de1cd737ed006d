// Tests topics with history: a client that was disconnected gets the messages that it missed. The npm package `phoenix`
// does so with the function in the guide.

import assert from "node:assert/strict";
import { on } from "node:events";
import { describe, test } from "node:test";
import { WebSocket } from "ws";

import { answer, socketMaker } from "../../kit/channel.js";
import { client, keepPlace } from "../../kit/clients.js";
import { referenceAppForFile, startReferenceApp } from "../../kit/program.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { limit } from "../../kit/wait.js";

/** The number of messages while connections are cut. */
const COUNT = 500;
/** One message more than the server keeps of a topic. */
const TOO_MANY = 1001;

/** @typedef {(socket: any, topic: string, history: object) => any} ChannelOf */

/** @type {ChannelOf} as the guide shows it for the npm package `phoenix` */
function withHelper(socket, topic, history) {
  const place = { ...history };
  const channel = socket.channel(topic, () => ({ phx_history: place }));
  keepPlace(socket, channel, place);
  return channel;
}

/** @type {ChannelOf} */
const withOption = (socket, topic, history) => socket.channel(topic, {}, { history });

/** @type {{name: string, channelOf: ChannelOf, options?: {vsn: string}}[]} */
const CLIENTS = [
  { name: "phoenix 1.7", channelOf: withHelper },
  { name: "phoenix", channelOf: withHelper },
  { name: "wingbeat", channelOf: withOption },
  { name: "wingbeat", channelOf: withOption, options: { vsn: "1.0.0" } },
];

/**
 * The timeouts after which npm `phoenix` gives up a join. Each does what the client's timer does, so no test waits.
 * @type {Record<string, (channel: any) => void>}
 */
const TIMEOUTS = {
  heartbeat({ socket }) {
    socket.sendHeartbeat();
    clearTimeout(socket.heartbeatTimeoutTimer);
    socket.heartbeatTimeout();
  },
  join: (channel) => channel.joinPush.trigger("timeout", {}),
};

/**
 * Payloads with a number. A binary broadcast has no space for its position.
 * @type {Record<string, (n: number) => object>}
 */
const PAYLOADS = { text: (n) => ({ n }), binary: (n) => new TextEncoder().encode(JSON.stringify({ n })).buffer };

/** A WebSocket that does not offer compression. */
class PlainWebSocket extends WebSocket {
  /** @param {string} url */
  constructor(url) {
    super(url, { perMessageDeflate: false });
  }
}

/** The messages that a channel has received. */
class Listener {
  /** @type {number[]} */
  heard = [];
  /** @type {string[]} */
  states = [];
  #look = () => {};

  /** @param {any} channel joins here */
  constructor(channel) {
    channel.on("said", (/** @type {{n: number} | ArrayBuffer} */ payload) => {
      const { n } = payload instanceof ArrayBuffer ? JSON.parse(new TextDecoder().decode(payload)) : payload;
      this.heard.push(n);
      this.#look();
    });
    channel.on("phx_history", (/** @type {{state?: string}} */ { state }) => {
      if (state) this.states.push(state);
      this.#look();
    });
    channel.join();
  }

  /**
   * Waits until `holds` returns true.
   * @param {() => boolean} holds
   * @returns {Promise<void>}
   */
  until(holds) {
    return new Promise((resolve) => {
      this.#look = () => {
        if (holds()) resolve();
      };
      this.#look();
    });
  }
}

/**
 * Sends the numbers, `atOnce` of them at the same time.
 * @param {any} channel
 * @param {number} from
 * @param {number} to
 */
async function say(channel, from, to, atOnce = 1) {
  const numbers = range(from, to);
  while (numbers.length > 0) await Promise.all(numbers.splice(0, atOnce).map((n) => answer(channel.push("say", { n }))));
}

/**
 * @param {number} from
 * @param {number} to
 */
const range = (from, to) => Array.from({ length: to - from + 1 }, (_, at) => from + at);

const server = await referenceAppForFile();

for (const { name, channelOf, options } of CLIENTS) {
  const { Socket } = await client(name);
  const title = `${name} ${options?.vsn ?? ""}`.trim();

  describe(title, () => {
    const socketTo = socketMaker(Socket, WebSocket);
    const connect = (/** @type {string} */ address, /** @type {object | undefined} */ more) => {
      const socket = socketTo(`ws://${address}/socket`, { ...options, ...more });
      socket.connect();
      return socket;
    };
    const speaker = async (/** @type {string} */ topic) => {
      const channel = connect(server.address, {}).channel(topic, {});
      await answer(channel.join());
      return channel;
    };

    test("hears each message once and in order, however often it is cut off", limit, async (t) => {
      const topic = `log:cut ${title}`;
      const proxy = await FaultyProxy.start(server.address, t);
      // Frequent heartbeats, because their replies also carry positions.
      const often = { heartbeatIntervalMs: 30, reconnectAfterMs: () => 2 };
      const listeners = [1, 2, 3].map(() => new Listener(channelOf(connect(proxy.address, often), topic, {})));
      for (const listener of listeners) await listener.until(() => listener.states.length > 0);
      proxy.cutWithin(4_000);
      await say(await speaker(topic), 1, COUNT);
      for (const listener of listeners) {
        await listener.until(() => listener.heard.at(-1) === COUNT);
        assert.deepEqual(listener.heard, range(1, COUNT));
        assert.deepEqual(new Set(listener.states), new Set(["new", "recovered"]));
      }
      assert.ok(proxy.cuts > 10, `${proxy.cuts} cuts are too few to show anything`);
    });

    test("is told of a gap, and goes on", limit, async () => {
      const topic = `log:gap ${title}`;
      const channel = await speaker(topic);
      await say(channel, 1, 5);
      const socket = connect(server.address, {});
      const listener = new Listener(channelOf(socket, topic, { last: 2 }));
      await listener.until(() => listener.heard.length === 2);
      await new Promise((resolve) => socket.disconnect(resolve));
      await say(channel, 6, 5 + TOO_MANY, 100);
      socket.connect();
      await listener.until(() => listener.states.length === 2);
      await say(channel, 2000, 2000);
      await listener.until(() => listener.heard.at(-1) === 2000);
      assert.deepEqual(listener.heard, [4, 5, 4 + TOO_MANY, 5 + TOO_MANY, 2000]);
      assert.deepEqual(listener.states, ["new", "gap"]);
    });

    test("is told of a gap when the server has restarted", limit, async (t) => {
      const first = await startReferenceApp();
      t.after(() => first.stop());
      const socket = connect(first.address, {});
      const listener = new Listener(channelOf(socket, "log:restart", {}));
      await listener.until(() => listener.states.length === 1);
      await first.stop();
      const second = await startReferenceApp({ address: first.address });
      t.after(() => second.stop());
      await listener.until(() => listener.states.length === 2);
      assert.deepEqual(listener.states, ["new", "gap"]);
    });

    if (channelOf !== withHelper) return;

    // npm `phoenix` drops the reply and `phx_history` of a join that it gave up, but not the broadcasts that follow them:
    // those have no `join_ref`.
    for (const [timeout, expire] of Object.entries(TIMEOUTS)) {
      for (const [kind, payloadOf] of Object.entries(PAYLOADS)) {
        test(`hears each ${kind} message once if a join is answered after the ${timeout} timeout`, limit, async (t) => {
          const topic = `log:late ${title} ${timeout} ${kind}`;
          const other = await speaker(topic);
          const send = (/** @type {number} */ n) => answer(other.push("say", payloadOf(n)));
          const proxy = await FaultyProxy.start(server.address, t);
          // Without compression, the proxy can find a message in the bytes.
          const socket = connect(proxy.address, { transport: PlainWebSocket });
          const channel = channelOf(socket, topic, {});
          const listener = new Listener(channel);
          await listener.until(() => listener.states.length === 1);
          await new Promise((resolve) => socket.disconnect(resolve));
          await send(1);
          await send(2);

          const opened = socket.onOpen(() => proxy.stall("down"));
          socket.connect();
          let output = "";
          for await (const [chunk] of on(proxy, "down")) {
            output += chunk.toString("latin1");
            if (output.includes('{"n":2}')) break;
          }
          socket.off([opened]);
          expire(channel);
          proxy.restore();

          await listener.until(() => listener.states.length === 2);
          await send(3);
          await listener.until(() => listener.heard.at(-1) === 3);
          assert.deepEqual(listener.heard, [1, 2, 3]);
          assert.deepEqual(listener.states, ["new", "recovered"]);
        });
      }
    }
  });
}
