// The link between a client and its node fails: it breaks, stays away, is slow, or stalls.

import assert from "node:assert/strict";
import { WebSocket } from "ws";

import { join } from "../../../kit/channel.js";
import { client as library } from "../../../kit/clients.js";
import { PATIENCE } from "../../../kit/wait.js";
import { LARGE_BYTES, sendSlowly } from "../slow-link.js";
import { untilEach } from "../until.js";

/** @typedef {import("../stage.js").Stage} Stage */

const { Socket } = await library("wingbeat");

/** The reference app keeps this many messages of a history. */
const KEPT_MESSAGES = 1_000;

/** Messages that each broker can carry. Together they exceed the 25 MiB for a slow client, and the kernel's buffers. */
const FLOOD = { messages: 80, bytes: 512 << 10 };

/** If a busy machine stalls a client for this many milliseconds, its connection may end before it has read the code. */
const CLOSE_TIMEOUT = 5_000;

/** @type {unknown[]} what clients report for such a connection */
const LOST_CODES = [1005, 1006, 1011];

/** @type {import("../plan.js").Scenario[]} */
export const LINK_FAULTS = [
  {
    row: "A broadcast arrives",
    name: "connections break at random bytes",
    play: breakAtRandom,
    seconds: 12,
    few: ["none"],
    crowd: { history: 2 },
    largeCrowds: [{ history: 100 }],
  },
  {
    row: "A broadcast arrives",
    name: "a large message comes over a slow link",
    play: receiveSlowly,
    seconds: 25,
    few: ["none"],
    exposes: ["slowRequests"],
  },
  {
    row: "A broadcast arrives",
    name: "an answer with broadcasts is lost",
    play: loseBroadcasts,
    seconds: 8,
    few: ["none"],
    hasBrowser: true,
    exposes: ["repeatedPolls"],
  },
  {
    row: "A client reconnects",
    name: "it was away briefly, and then for too long",
    play: stayAway,
    seconds: 12,
    few: ["none"],
  },
  {
    row: "A client is too slow",
    name: "it reads nothing during a flood",
    play: stopReading,
    seconds: 8,
    few: ["none"],
    exposes: ["lostSessions"],
  },
];

/** @param {Stage} stage */
async function breakAtRandom(stage) {
  const clients = [...stage.cast, ...stage.crowd];
  stage.startTraffic();
  for (const { link } of clients) link.cutWithin(1_000);
  for (let cuts = 1; cuts <= (stage.run.isLarge ? 20 : 2); cuts += 1) {
    await untilEach(clients, `client is cut off ${cuts} times`, ({ link }) => link.cuts >= cuts);
  }
  for (const { link } of clients) link.restore();
}

/** @param {Stage} stage */
async function receiveSlowly({ cast, speaker, history }) {
  const crossings = new Map(cast.map((client) => [client, 0]));
  for (const client of cast) {
    client.link.on("down", (chunk) => crossings.set(client, Number(crossings.get(client)) + chunk.length));
  }
  const members = history.members.filter(({ client }) => client !== speaker);
  const large = await sendSlowly(cast, "down", (bytes) => history.send(speaker, bytes));
  await untilEach(members, "member gets the large message", (member) => member.has(large));
  for (const [{ name }, bytes] of crossings)
    assert.ok(bytes < 2 * LARGE_BYTES, `${name} had to fetch the message again`);
}

/**
 * The connection is reset in place of a broadcast. If that was the answer to a poll, Chromium polls again by itself.
 * @param {Stage} stage
 */
async function loseBroadcasts(stage) {
  for (const topic of [stage.history, stage.room]) {
    const hasLost = new Set();
    for (const client of stage.cast) {
      client.link.on("down", (chunk, connection) => {
        if (hasLost.has(client) || !/said|added/.test(chunk.toString("latin1"))) return;
        hasLost.add(client);
        connection.reset();
      });
    }
    topic.send(stage.speaker);
    await untilEach(stage.cast, "client loses a broadcast", (client) => hasLost.has(client));
    await stage.settle();
  }
}

/** @param {Stage} stage */
async function stayAway(stage) {
  await whileAway(stage, 1);
  await stage.settle();

  stage.terms.allowsGaps = true;
  const since = await whileAway(stage, KEPT_MESSAGES + 1);
  const members = stage.history.members.filter(({ client }) => client !== stage.speaker);
  await untilEach(members, "member is told of a gap", (member) => member.hasSeen("gap", since));
}

/**
 * Keeps the cast away while the speaker sends to each topic.
 * @param {Stage} stage
 * @param {number} count for the history
 */
async function whileAway({ cast, speaker, plain, history, room }, count) {
  const since = performance.now();
  for (const { link } of cast) link.refuse();
  await untilEach(cast, "client loses its channels", (client) => client.hasFailedSince(since));
  const missed = plain.send(speaker);
  const sent = [room.send(speaker), ...Array.from({ length: count }, () => history.send(speaker))];
  await untilEach([speaker], "speaker gets its replies", () => sent.every(({ confirmedAt }) => confirmedAt));
  for (const { link } of cast) link.restore();
  await untilEach(cast, "client joins again", (client) => client.hasJoinedSince(since));
  assert.equal(
    plain.members.filter((member) => member.has(missed)).length,
    1,
    "only the speaker gets the plain message",
  );
  return since;
}

/** @param {Stage} stage */
async function stopReading({ t, servers, cast, speaker, plain, history, room }) {
  // The flood is binary, which costs the server much less time than JSON.
  const socket = new Socket(`ws://${servers.node(0).address}/socket`, { transport: WebSocket, timeout: PATIENCE });
  t.after(() => socket.disconnect());
  socket.connect();
  const flood = await join(socket, plain.name);
  let echoes = 0;
  flood.on("bin_shout", () => {
    echoes += 1;
  });

  const since = performance.now();
  for (const { link } of cast) link.stall("down");
  for (let count = 0; count < FLOOD.messages; count += 1) {
    if (count % 10 === 0) for (const topic of [plain, history, room]) topic.send(speaker);
    flood.push("bin_shout", new ArrayBuffer(FLOOD.bytes));
    await untilEach([plain], "topic returns the flood to its sender", () => echoes > count);
  }
  for (const { link } of cast) link.restore();
  const isLate = performance.now() - since > CLOSE_TIMEOUT;
  await untilClosed(cast);
  for (const { name, closes, path } of cast) {
    const [code, expected] = [closes[0], path.transport.tooSlowCode];
    const isRight = code === expected || (isLate && LOST_CODES.includes(code));
    assert.ok(isRight, `expected that ${name} is closed with ${expected}, got ${code}`);
  }
  await untilEach(cast, "client joins again", (client) => client.hasJoinedSince(since));
  assert.deepEqual(speaker.closes, [], "a client that reads stays connected");
}

/**
 * A client first reads all that was queued before the Close. That can take long, so progress renews the patience.
 * @param {import("../client.js").Client[]} clients
 */
async function untilClosed(clients) {
  let bytes = 0;
  for (const { link } of clients) {
    link.on("down", (chunk) => {
      bytes += chunk.length;
    });
  }
  while (clients.some(({ closes }) => closes.length === 0)) {
    const enough = bytes + FLOOD.bytes;
    await untilEach(clients, "client is closed", ({ closes }) => closes.length > 0 || bytes > enough);
  }
}
