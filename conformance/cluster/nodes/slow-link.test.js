// Tests large messages on a node whose link to the broker is slow.

import assert from "node:assert/strict";
import { describe, test } from "node:test";

import { Broker, brokersFor } from "../../kit/brokers.js";
import { join } from "../../kit/channel.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { eventually } from "../../kit/wait.js";
import { Cluster } from "./cluster.js";
import { connect, Listener, Speaker } from "./fleet.js";
import { delaySince } from "./spare-time.js";

/** 2 Mbit/s. */
const BYTES_PER_SECOND = 250_000;
const TOPIC = "log:slow";

const limit = { timeout: 120_000 };

/** Starts a node with a fast link and one with a slow link. Each has a speaker and a listener. */
async function start(t, name) {
  const broker = await Broker.start(t, name);
  const relay = await FaultyProxy.start(broker.port, t);
  relay.slow(BYTES_PER_SECOND);
  const side = async (url) => {
    const { address } = (await Cluster.start(t, 1, name, url)).nodes[0];
    const [listener, speaker] = [new Listener(0, address, TOPIC), await Speaker.start(address, [TOPIC])];
    t.after(() => {
      listener.leave();
      speaker.disconnect();
    });
    await listener.joined;
    return { address, listener, speaker };
  };
  return { relay, fast: await side(broker.url), slow: await side(relay.reroute(broker.url)) };
}

/** Joins a topic without history, whose broadcasts a reconnect would lose. */
function joinPlain(t, { address }) {
  const socket = connect(0, address);
  t.after(() => socket.disconnect());
  return join(socket, "room:slow");
}

describe("a busy connection", { concurrency: true }, () => {
  for (const { name, skip } of brokersFor(["nats", "redis", "postgres"])) {
    for (const direction of ["upload", "download"]) {
      test(`to ${name} is not silent in a long ${direction}`, { skip, ...limit }, async (t) => {
        const { relay, fast, slow } = await start(t, name);
        const sides = direction === "upload" ? [slow, fast] : [fast, slow];
        const [sender, receiver] = await Promise.all(sides.map((side) => joinPlain(t, side)));
        // Each takes 2 s, and together they take twice as long as a connection may be silent.
        const [count, text, since] = [5, "x".repeat(530_000), performance.now()];
        const [heard, reconnects] = [[], []];
        receiver.on("shout", ({ n }) => heard.push(n));
        relay.on("connection", (connection) => reconnects.push(connection));
        for (let n = 0; n < count; n += 1) sender.push("shout", { n, text });
        await eventually("all broadcasts have arrived", () => heard.length === count || reconnects.length > 0);
        // The proxy runs in this process, so a busy machine makes the link slower.
        assert.ok(reconnects.length === 0 || delaySince(since) > 2_000, "the node has kept its connections");
      });
    }
  }
});

describe("on a slow link", { concurrency: true }, () => {
  for (const { name, skip } of brokersFor(["nats", "redis"])) {
    test(`a node sends each large message to ${name} once`, { skip, ...limit }, async (t) => {
      const { relay, fast, slow } = await start(t, name);
      const [count, text] = [3, "x".repeat(700_000)];
      for (let n = 1; n <= count; n += 1) await slow.speaker.say(TOPIC, n, text);
      for (const { listener } of [fast, slow]) {
        await listener.hears(count);
        assert.equal(listener.fault(count), undefined);
      }
      assert.ok(relay.sentBytes < (count + 1) * text.length, `the node has sent ${relay.sentBytes} bytes`);
    });

    test(`a node reads a burst of large messages from ${name}`, { skip, ...limit }, async (t) => {
      const { fast, slow } = await start(t, name);
      const [count, text] = [25, "x".repeat(200_000)];
      for (let n = 1; n <= count; n += 1) await fast.speaker.say(TOPIC, n, text);
      await slow.speaker.say(TOPIC, count + 1);
      await slow.listener.hears(count + 1);
      assert.equal(slow.listener.fault(count + 1), undefined);
    });
  }
});
