// The broker is unreachable, restarts, or loses its data.

import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";

import { delaySince, isWithin, spareTime } from "../../nodes/spare-time.js";
import { untilEach } from "../until.js";

/** @typedef {import("../servers.js").Servers} Servers */
/** @typedef {import("../stage.js").Stage} Stage */

/** Times in milliseconds. */
const TIMES = {
  /** The short outage. */
  brief: 3_000,
  /** A room survives an outage of this length. */
  survived: 6_000,
  /** The broker keeps the lease of a node for this long. */
  lease: 10_000,
  /** After the end of its lease, a room has stopped and saved within this much spare time. */
  saved: 1_000,
  /** A message of a history waits for this long. */
  queue: 45_000,
};

const UNREACHABLE = /** @type {const} */ ({ row: "The broker is unreachable", needs: "a broker" });

const largeCrowds = [{ room: 6 }];

/** @type {import("../plan.js").Scenario[]} */
export const BROKER_FAULTS = [
  {
    ...UNREACHABLE,
    name: "for 3 s",
    play: cutBriefly,
    separatesTopics: true,
    seconds: 12,
    few: ["nats", "redis"],
    brokerLinks: 2,
    largeCrowds,
  },
  {
    ...UNREACHABLE,
    name: "for longer than a lease",
    play: cutBeyondLease,
    separatesTopics: true,
    seconds: 20,
    few: ["redis", "pgbouncer"],
    brokerLinks: 2,
    largeCrowds,
  },
  {
    ...UNREACHABLE,
    name: "for longer than a message waits",
    play: cutBeyondQueue,
    separatesTopics: true,
    seconds: 55,
    few: ["nats"],
    brokerLinks: 2,
  },
  {
    ...UNREACHABLE,
    name: "it restarts",
    play: restartInOrder,
    seconds: 12,
    few: ["nats", "redis", "postgres"],
    largeCrowds,
  },
  {
    ...UNREACHABLE,
    name: "it crashes, and keeps its files",
    play: crashWithFiles,
    separatesTopics: true,
    seconds: 8,
    needs: "a broker with files",
    few: ["nats", "pgbouncer"],
    largeCrowds: [{ history: 300 }],
  },
  {
    row: "The broker loses its data",
    name: "it crashes, and comes back empty",
    play: crashAndErase,
    separatesTopics: true,
    seconds: 20,
    needs: "a broker",
    few: ["nats", "redis", "pgbouncer"],
    largeCrowds: [{ history: 300 }, { room: 6 }],
  },
];

/** @param {Stage} stage */
async function cutBriefly(stage) {
  stage.startTraffic();
  const outage = await beginOutage(stage, cutLinks);
  await pause(TIMES.brief / 2);
  const calls = ownMembers(stage).map(({ topic, client }) => ({ name: topic.name, sent: topic.send(client) }));
  await pause(Math.max(0, outage.since + TIMES.brief - performance.now()));
  // The next wait does not count, or a room that serves nobody would make the outage long enough to be excused.
  const length = performance.now() - outage.since;
  const hasStopped = () => ownMembers(stage).some((member) => member.hasSeen("error", outage.since));
  await untilEach(calls, "room confirms a call on its own node", ({ sent }) => sent.confirmedAt || hasStopped());
  await endOutage(stage, outage, restoreLinks);
  await expectRoomsToStay(stage, outage.since, length);
}

/** @param {Stage} stage */
async function cutBeyondLease(stage) {
  stage.startTraffic();
  const outage = await beginOutage(stage, cutLinks);
  for (const room of stage.rooms) room.sendFromAll();
  await untilEach(stage.rooms, "room refuses a call with a reason", ({ sent }) =>
    sent.some(({ refusal }) => refusal === "room unavailable"),
  );
  await expectRoomsToStop(stage, outage);
  await endOutage(stage, outage, restoreLinks);
}

/** Without traffic, because a channel takes its next push only when the one before has failed. @param {Stage} stage */
async function cutBeyondQueue(stage) {
  const { history } = stage;
  const outage = await beginOutage(stage, cutLinks);
  await expectRoomsToStop(stage, outage);
  stage.terms.allowsRefusals = true;
  await untilEach([history], "history refuses the waiting messages", () => {
    const isEarly = performance.now() - outage.since < TIMES.queue;
    return isEarly ? outage.waiting.some(({ refusal }) => refusal) : outage.waiting.every(({ refusal }) => refusal);
  });
  assert.ok(
    performance.now() - outage.since >= TIMES.queue,
    `a message was refused before it had waited for ${TIMES.queue} ms`,
  );
  stage.terms.allowsGaps = true;
  await endOutage(stage, outage, restoreLinks);
  await untilEach(history.members, "member of the history is told of a gap", (member) => member.hasSeen("gap", outage.since));
  await stage.settle();
  assert.ok(
    !history.members.some((member) => outage.waiting.some((sent) => member.has(sent))),
    "the node drops a refused message",
  );
}

/** @param {Stage} stage */
async function restartInOrder(stage) {
  stage.startTraffic();
  await stage.untilConfirmed(1);
  const since = performance.now();
  stage.terms.linkedAt = Infinity;
  await stage.servers.broker.restart();
  const length = performance.now() - since;
  await untilLinked(stage);
  await expectRoomsToStay(stage, since, length);
}

/** @param {Stage} stage */
async function crashWithFiles(stage) {
  const { broker } = stage.servers;
  stage.startTraffic();
  await stage.untilConfirmed(2);
  const outage = await beginOutage(stage, () => broker.kill());
  outage.waiting.push(...stage.history.sendFromAll());
  await endOutage(stage, outage, () => broker.start());
  await stage.untilConfirmed(2);
}

/** @param {Stage} stage */
async function crashAndErase(stage) {
  const { broker } = stage.servers;
  stage.startTraffic();
  await stage.untilConfirmed(2);
  stage.terms.allowsGaps = true;
  const outage = await beginOutage(stage, () => broker.kill());
  await broker.erase();
  await endOutage(stage, outage, () => broker.start());
  const readers = stage.histories.flatMap(({ members }) => members);
  await untilEach(readers, "member of a history is told of a gap", (member) => member.hasSeen("gap", outage.since));
  const members = stage.rooms.flatMap(({ members }) => members);
  await untilEach(members, "member of a room joins again", (member) => member.hasSeen("join", outage.since));
}

/** @param {Servers} servers */
function cutLinks({ brokerLinks }) {
  for (const link of brokerLinks) link.refuse();
}

/** @param {Servers} servers */
function restoreLinks({ brokerLinks }) {
  for (const link of brokerLinks) link.restore();
}

/**
 * Takes the broker away while messages are under way. When the nodes have noticed that, one more client joins the
 * plain topic, and each client sends to that topic and to the history.
 * @param {Stage} stage
 * @param {(servers: Servers) => unknown} takeAway
 */
async function beginOutage(stage, takeAway) {
  const { servers, terms, plain, history } = stage;
  const since = performance.now();
  terms.linkedAt = Infinity;
  await takeAway(servers);
  await untilEach(servers.nodes, "node returns an error for a broadcast", async ({ address }) => {
    const response = await fetch(`http://${address}/admin/broadcast?topic=room:nobody&event=probe`, { method: "POST" });
    return (await response.text()) !== "sent";
  });
  await untilEach([await stage.visit(plain, servers.node(0))], "new client joins", ({ isJoined }) => isJoined);
  const local = plain.senders.map(({ client }) => ({ node: client.node, sent: plain.send(client) }));
  const waiting = history.sendFromAll();
  await untilEach(plain.members, "member gets the plain messages of its node", (member) => {
    return local.every(({ node, sent }) => node !== member.client.node || member.has(sent));
  });
  return { since, local, waiting };
}

/**
 * Brings the broker back, and waits for the messages that have waited. The judge holds that they arrive in order.
 * @param {Stage} stage
 * @param {Awaited<ReturnType<typeof beginOutage>>} outage
 * @param {(servers: Servers) => unknown} bringBack
 */
async function endOutage(stage, { since, local, waiting }, bringBack) {
  assert.deepEqual(
    waiting.filter(({ confirmedAt }) => confirmedAt),
    [],
    "a history confirms nothing without its broker",
  );
  await bringBack(stage.servers);
  await untilLinked(stage);
  await untilEach(waiting.map(named), "waiting message is answered", ({ sent }) => sent.confirmedAt || sent.refusal);
  for (const member of stage.plain.members) {
    const crossed = local.filter(({ node, sent }) => node !== member.client.node && member.has(sent));
    assert.equal(crossed.length, 0, `${member.name} got messages that another node had sent during the outage`);
    assert.ok(!member.hasSeen("error", since), `${member.name} has lost its channel`);
  }
}

/**
 * Waits until plain messages reach the other nodes again. From then on, the judge expects all of them.
 * @param {Stage} stage
 */
async function untilLinked({ servers, terms, plain }) {
  const senders = servers.nodes.flatMap((node) => plain.senders.find(({ client }) => client.node === node) ?? []);
  /** @type {import("../judge.js").Sent[][]} */
  const probes = [];
  await untilEach([plain], "plain topic delivers to all nodes again", () => {
    if (probes.some((round) => round.every((sent) => senders.every((member) => member.has(sent))))) return true;
    return !probes.push(senders.map(({ client }) => plain.send(client)));
  });
  terms.linkedAt = performance.now();
}

/** @param {Stage} stage @param {number} since the start of the outage @param {number} length */
async function expectRoomsToStay(stage, since, length) {
  await stage.settle();
  // A lease that was not renewed after the outage has ended by then.
  await pause(Math.max(0, since + TIMES.lease - performance.now()));
  const names = ownMembers(stage).flatMap((member) => (member.hasSeen("error", since) ? member.topic.name : []));
  if (names.length === 0) return;
  // A busy machine delays the renewals of a lease, which makes the outage longer for the node.
  const felt = Math.round(length + delaySince(since));
  assert.ok(felt > TIMES.survived, `${names} stopped in an outage of ${felt} ms`);
  stage.t.diagnostic(`${names} stopped, because a busy machine stretched the outage to ${felt} ms`);
}

/** @param {Stage} stage @param {{ since: number }} outage */
async function expectRoomsToStop(stage, { since }) {
  const { rooms, servers } = stage;
  await pause(Math.max(0, since + TIMES.lease - performance.now()));
  const overAt = performance.now();
  for (const room of rooms) room.sendFromAll();
  await untilEach(ownMembers(stage), "room stops without its lease", (member) => member.hasSeen("error", since));
  await untilEach(rooms, "room saves its confirmed changes", async (room) => {
    const saved = await servers.saved(room);
    return room.confirmedSince(0).every(({ n }) => saved.includes(n));
  });
  const spare = spareTime(overAt);
  assert.ok(isWithin(spare, TIMES.saved), `a room has stopped and saved ${spare} ms after its lease`);
  const visitors = await Promise.all(ownMembers(stage).map(({ topic, client }) => stage.visit(topic, client.node)));
  await untilEach(visitors, "join is refused", ({ refusals }) => refusals.length > 0);
  for (const { refusals } of visitors) assert.equal(refusals[0], "room unavailable");
  assert.deepEqual(
    rooms.flatMap((room) => room.confirmedSince(overAt)),
    [],
    "no room serves after its lease",
  );
}

/** For each room, a member on the node that has loaded it. @param {Stage} stage */
const ownMembers = ({ rooms }) => rooms.flatMap(({ members }) => members.slice(0, 1));

/** @param {import("../judge.js").Sent} sent */
const named = (sent) => ({ name: `${sent.n} of ${sent.sender}`, sent });
