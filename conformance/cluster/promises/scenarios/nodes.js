// A node shuts down or crashes.

import assert from "node:assert/strict";

import { isWithin, spareTime } from "../../nodes/spare-time.js";
import { untilEach } from "../until.js";

/** @typedef {import("../../nodes/cluster.js").Node} Node */
/** @typedef {import("../stage.js").Stage} Stage */
/** @typedef {import("../topic.js").Topic} Topic */

/** Limits in milliseconds of spare time. */
const WITHIN = {
  /** From SIGTERM until the node has exited. */
  exit: 10_000,
  /** Between two confirmed calls of a room, during a deploy. */
  pause: 2_000,
  /** From a change until it is saved. */
  save: 1_000,
  /** From the crash of its node until the members of a room have joined again, and it confirms a call. */
  back: 15_000,
};

const CROWDS = { crowd: { history: 1, room: 3 }, largeCrowds: [{ history: 300 }, { room: 300 }] };

/** @type {import("../plan.js").Scenario[]} */
export const NODE_FAULTS = [
  {
    row: "You replace a node",
    name: "each of three nodes in turn",
    play: replaceAll,
    seconds: 15,
    needs: "a broker",
    nodes: 3,
    ...CROWDS,
  },
  {
    row: "You restart without a broker",
    name: "the room has unsaved changes",
    play: restart,
    seconds: 4,
    needs: "no broker",
  },
  {
    row: "A node crashes",
    name: "messages are under way",
    play: crash,
    seconds: 18,
    needs: "a broker",
    few: ["nats", "redis", "postgres"],
    nodes: 3,
    brokerLinks: 1,
    ...CROWDS,
  },
];

/** @param {Stage} stage */
async function replaceAll(stage) {
  const since = performance.now();
  stage.startTraffic();
  for (let replaced = 0; replaced < (stage.run.isLarge ? 6 : 3); replaced += 1) {
    await stage.untilConfirmed(stage.run.isLarge ? 15 : 1);
    await replaceOldest(stage);
  }
  await stage.untilConfirmed(2);
  const pauses = stage.rooms.filter((room) => room !== stage.room).flatMap((room) => pausesOf(room, since));
  expectWithin(stage, "the pause of a room", pauses, WITHIN.pause);
}

/** The crowd can reconnect at once. The others come back only after they have missed a message. @param {Stage} stage */
async function replaceOldest(stage) {
  const [next, old] = [await stage.servers.add(), stage.servers.takeOldest()];
  const clients = stage.clients.filter(({ node }) => node === old);
  for (const client of stage.crowd) if (client.node === old) client.node = next;
  const since = performance.now();
  await shutDown(old);
  const goneAt = performance.now();
  await untilEach(
    [stage.history],
    "history confirms a message",
    (history) => history.confirmedSince(goneAt).length > 0,
  );
  for (const client of clients) client.node = next;
  await untilEach(clients, "client joins on another node", (client) => client.hasJoinedSince(since));
}

/** @param {Stage} stage */
async function restart(stage) {
  const { servers, cast, speaker, plain, history, room } = stage;
  const [next, old] = [await servers.add(), servers.takeOldest()];
  await untilEach([room], "room has a confirmed change that is not saved", async () => {
    const change = room.send(speaker);
    await untilEach([room], "room confirms a change", () => change.confirmedAt);
    return !(await servers.saved(room)).includes(change.n);
  });
  const since = performance.now();
  await shutDown(old);
  const saved = await servers.saved(room);
  const unsaved = room.confirmedSince(0).filter(({ n }) => !saved.includes(n));
  assert.equal(
    unsaved.length,
    0,
    `the server has exited, and has not saved the confirmed changes ${unsaved.map(({ n }) => n)}`,
  );

  stage.terms.allowsGaps = true;
  speaker.node = next;
  await untilEach([speaker], "speaker joins again", () => speaker.hasJoinedSince(since));
  const [missed, stored] = [plain.send(speaker), history.send(speaker)];
  await untilEach([history], "history confirms a message", () => stored.confirmedAt);
  for (const client of cast) client.node = next;
  await untilEach(history.members, "member is told of a gap", (member) => member.hasSeen("gap", since));
  assert.equal(
    plain.members.filter((member) => member.has(missed)).length,
    1,
    "only the speaker gets the plain message",
  );
}

/** @param {Stage} stage */
async function crash(stage) {
  const { servers } = stage;
  stage.startTraffic();
  await stage.untilConfirmed(4);
  const node = servers.takeOldest();
  const clients = stage.clients.filter((client) => client.node === node);
  const rooms = stage.rooms.filter(({ members }) => members[0]?.client.node === node);
  // On a busy machine, the rooms may move between this time and the kill.
  const cutAt = performance.now();
  const unsent = await leaveUnsent(stage, node);
  const since = performance.now();
  await node.stop("SIGKILL");
  servers.brokerLinks[0]?.close();
  const deadAt = performance.now();
  for (const room of rooms) await excuseUnsaved(stage, room, { cutAt, since, deadAt });
  for (const [index, client] of clients.entries()) client.node = servers.node(index);

  await untilEach(clients, "client joins on another node", (client) => client.hasJoinedSince(since));
  await untilEach(rooms, "room of the node confirms a call", (room) => room.confirmedSince(deadAt).length > 0);
  const members = rooms.flatMap(({ members }) => members);
  await untilEach(members, "member of these rooms joins again", (member) => member.hasSeen("join", cutAt));
  const joins = members.map(({ seen }) => seen.find(({ type, at }) => type === "join" && at > cutAt)?.at);
  const calls = rooms.map((room) => confirmations(room, deadAt)[0]);
  const periods = [...joins, ...calls].map((until = Infinity) => ({ from: since, until }));
  expectWithin(stage, "the return of a room and its members", periods, WITHIN.back);
  const others = stage.plain.members.filter(({ client }) => !clients.includes(client));
  assert.ok(
    !others.some((member) => unsent.some((sent) => member.has(sent))),
    "the node had not sent its last messages",
  );
}

/**
 * Lets the first node handle messages that never reach the broker. Returns those of the plain topic.
 * @param {Stage} stage
 * @param {Node} node
 */
async function leaveUnsent({ servers, plain, history, room }, node) {
  servers.brokerLinks[0]?.silence("up");
  for (const topic of [history, room]) topic.sendFromAll();
  const unsent = plain.senders.filter(({ client }) => client.node === node).map(({ client }) => plain.send(client));
  await untilEach(plain.membersOn(node), "member gets the messages of its node", (member) =>
    unsent.every((sent) => member.has(sent)),
  );
  return unsent;
}

/**
 * Marks the changes that the crash may have lost: those that are not in the file, and were not due to be.
 * @param {Stage} stage
 * @param {Topic} room
 * @param {{ cutAt: number, since: number, deadAt: number }} crash
 */
async function excuseUnsaved({ servers }, room, { cutAt, since, deadAt }) {
  const saved = new Set(await servers.saved(room));
  for (const change of room.sent.filter(({ n, at }) => at < deadAt && !saved.has(n))) {
    const { confirmedAt = Infinity } = change;
    const isBeforeSave = room.sent.some(({ n, confirmedAt: until = Infinity, at }) => {
      return saved.has(n) && at > confirmedAt && until < cutAt;
    });
    change.mayBeLost = !isBeforeSave && isWithin(spareTime(change.confirmedAt ?? since, since), WITHIN.save);
  }
}

/** @param {Node} node */
async function shutDown(node) {
  const since = performance.now();
  await node.stop("SIGTERM");
  assert.equal(node.child.exitCode, 0, "the exit status of the node");
  assert.ok(isWithin(spareTime(since), WITHIN.exit), `a node took ${spareTime(since)} ms to exit`);
}

/** When the calls since this time were confirmed, in order. @param {Topic} room @param {number} since */
function confirmations(room, since) {
  return room
    .confirmedSince(since)
    .map(({ confirmedAt = 0 }) => confirmedAt)
    .sort((first, second) => first - second);
}

/** The periods between two confirmed calls. @param {Topic} room @param {number} since */
function pausesOf(room, since) {
  return confirmations(room, since).map((until, index, times) => ({ from: times[index - 1] ?? until, until }));
}

/**
 * Prints the longest period, and fails if one has too much spare time.
 * @param {Stage} stage
 * @param {string} what
 * @param {{ from: number, until: number }[]} periods
 * @param {number} limit
 */
function expectWithin({ t }, what, periods, limit) {
  const longest = periods.reduce((most, { from, until }) => Math.max(most, Math.round(until - from)), 0);
  const spare = periods.reduce((most, { from, until }) => Math.max(most, spareTime(from, until)), 0);
  t.diagnostic(`${what} took up to ${longest} ms, and up to ${spare} ms of spare time`);
  assert.ok(isWithin(spare, limit), `expected that ${what} takes at most ${limit} ms, got ${spare} ms`);
}
