// Tests that a node which stops in order writes back the revocations that its broker has lost.

import assert from "node:assert/strict";
import { connect } from "node:net";
import { describe, test } from "node:test";

import { Broker, brokersFor, optionOf } from "../../kit/brokers.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { limit } from "../../kit/wait.js";
import { api, serve, sign } from "./server.js";
import { User } from "./user.js";

const IDS = ["ann", "bob", "eve"];

/** Sends `request` to a broker, and waits until its answer matches. */
async function ask({ port }, request, answer) {
  const socket = connect(port, "127.0.0.1").setEncoding("utf8");
  socket.write(request);
  let input = "";
  for await (const text of socket) {
    input += text;
    if (answer.test(input)) return;
  }
  assert.fail(`expected ${answer}, got ${input}`);
}

const redis = (broker, command) => ask(broker, `${command}\r\n`, /^\+OK/);

function jetStream(broker, call) {
  const request = `CONNECT {"verbose":false}\r\nSUB answer 1\r\nPUB $JS.API.${call}.wingbeat-default answer 0\r\n\r\n`;
  return ask(broker, request, /"success":true/);
}

/** The ways in which each broker loses its log while it keeps running. */
const LOSSES = {
  nats: {
    "a deleted stream": (broker) => jetStream(broker, "STREAM.DELETE"),
    "a purge": (broker) => jetStream(broker, "STREAM.PURGE"),
  },
  redis: { "a flush": (broker) => redis(broker, "FLUSHDB") },
  postgres: { "an emptied table": (broker) => broker.sql("TRUNCATE wingbeat.log") },
};

const start = (t, name, url) => serve(t, `--allow inbox:{sub} ${optionOf(name)} ${url}`);

/** Starts a broker, and a node behind a relay. Returns them with tokens that the node has revoked. */
async function prepare(t, name) {
  const broker = await Broker.start(t, name);
  const relay = await FaultyProxy.start(broker.url, t);
  const node = await start(t, name, relay.reroute(broker.url));
  const tokens = IDS.map((sub) => sign({ sub }));
  await api(node, "revoke", { ids: IDS });
  return { broker, relay, node, tokens };
}

describe("a node that stops in order", { concurrency: 2 }, () => {
  for (const { name, skip } of brokersFor(Object.keys(LOSSES), Object.keys(LOSSES))) {
    for (const [loss, lose] of Object.entries(LOSSES[name])) {
      test(`writes its revocations back after ${loss}: ${name}`, { ...limit, skip }, async (t) => {
        const { broker, node, tokens } = await prepare(t, name);
        await lose(broker);
        assert.equal(await node.stop("SIGTERM"), 0);
        assert.doesNotMatch(node.output, /this node ends before/);
        const next = await start(t, name, broker.url);
        for (const token of tokens) await assert.rejects(User.connect(next, token), /token is revoked/);
      });
    }

    test(`reports no loss if its broker is distant: ${name}`, { ...limit, skip }, async (t) => {
      const { relay, node } = await prepare(t, name);
      relay.delay(260);
      assert.equal(await node.stop("SIGTERM"), 0);
      assert.doesNotMatch(node.output, /this node ends before/);
    });
  }

  for (const { name, skip } of brokersFor(["redis"], ["redis"])) {
    test("warns that it could not check an absent broker", { ...limit, skip }, async (t) => {
      const { broker, node } = await prepare(t, name);
      await broker.kill();
      assert.equal(await node.stop("SIGTERM"), 0);
      assert.match(node.output, /WARN.*before it could check.*revocations\W+3/);
      assert.doesNotMatch(node.output, /ERROR/);
    });

    test("logs the number of revocations that it could not write back", { ...limit, skip }, async (t) => {
      const { broker, node } = await prepare(t, name);
      await redis(broker, "ACL SETUSER default -xadd");
      await redis(broker, "FLUSHDB");
      await node.stop("SIGTERM");
      assert.match(node.output, /ERROR.*before it has written back.*revocations\W+3/);
    });
  }
});
