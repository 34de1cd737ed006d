// Tests that a distant node knows the other nodes, and their presences, as soon as it is ready, and that it waits
// long enough for their answers.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Broker, optionOf } from "../../kit/brokers.js";
import { limit } from "../../kit/wait.js";
import { api, serve, sign } from "../../server/standalone/server.js";
import { User } from "../../server/standalone/user.js";
import { BROKERS, linkTo, upTo } from "./distance.js";

const ROUND_TRIP = 280;
const TOPIC = "doc:1";

/** Without revocations a node reads no shared log, which would delay its start. */
const FLAGS = "--allow doc:*=presence --revoke-for off";

async function join(t, node, sub) {
  const user = await User.connect(node, sign({ sub }));
  t.after(() => user.socket.terminate());
  assert.equal((await user.join(TOPIC)).status, "ok");
  return user;
}

/** Asks about a topic and a user ten times a second. On PostgreSQL, such questions and answers wait behind each other. */
async function askRepeatedly(node) {
  const ask = async (n) => {
    await sleep(100 * n);
    const [topic, user] = await Promise.all([api(node, "topic?topic=doc:2"), api(node, "user?id=ann")]);
    return { members: topic.members, connections: user.connections.length, unanswered: topic.unanswered ?? user.unanswered };
  };
  return await Promise.all(upTo(30).map(ask));
}

for (const { name, skip } of BROKERS) {
  test(`a new node on ${name} knows the others when it is ready, at ${ROUND_TRIP} ms`, { skip, ...limit }, async (t) => {
    const broker = await Broker.start(t, name);
    const link = await linkTo(t, broker, ROUND_TRIP);
    const start = () => serve(t, `${FLAGS} ${optionOf(name)} ${link.reroute(broker.url)}`);
    const ann = await join(t, await start(), "ann");
    await ann.join("doc:2");
    const node = await start();
    const [topic, bob] = await Promise.all([api(node, "topic?topic=doc:2"), join(t, node, "bob")]);
    const listed = Object.keys(await bob.first(TOPIC, "presence_state"));
    assert.deepEqual({ ...topic, isAnnListed: listed.includes("ann") }, { members: 1, history: null, isAnnListed: true });
    for (const answer of await askRepeatedly(node)) assert.deepEqual(answer, { members: 1, connections: 1, unanswered: undefined });
  });
}
