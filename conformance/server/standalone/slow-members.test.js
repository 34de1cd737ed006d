// Tests members that read too slowly for the presence states of the others.

import assert from "node:assert/strict";
import { once } from "node:events";
import { get } from "node:http";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import * as phoenix from "phoenix";
import { WebSocket } from "ws";

import * as wingbeat from "../../../js/wingbeat.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, serve, sign } from "./server.js";
import { User } from "./user.js";

/** @import { TestContext } from "node:test" */
/** @typedef {{ address: string, url: string }} Server */
/** @typedef {{ resume: () => void, state: () => object, lists: number, notes: number[] }} StalledPage */

const TOPIC = "doc:1";
const WRITERS = 40;

/** @param {string} sub */
const tokenOf = (sub, rights = ["presence", "send"]) => sign({ sub, topics: { [TOPIC]: rights } });
/** @param {object} presences */
const refsIn = (presences) => Object.values(presences).flatMap(({ metas }) => metas.map((/** @type {any} */ meta) => meta.phx_ref));

/**
 * Joins with a JavaScript client, and stops reading after the first list.
 * @param {TestContext} t
 * @param {Server} server
 * @param {string} sub
 * @param {any} client
 * @returns {Promise<StalledPage>}
 */
async function stall(t, server, sub, { Socket, Presence }) {
  /** @type {WebSocket[]} */
  const opened = [];
  class Transport extends WebSocket {
    /** @param {string} url */
    constructor(url) {
      super(url);
      opened.push(this);
    }
  }
  const params = { token: tokenOf(sub) };
  const socket = new Socket(`ws://${server.address}/socket`, { transport: Transport, params, heartbeatIntervalMs: limit.timeout });
  t.after(() => socket.disconnect());
  socket.connect();
  const channel = socket.channel(TOPIC);
  const presence = new Presence(channel);
  /** @type {StalledPage} */
  const page = { resume: () => opened[0]?.resume(), state: () => presence.state, lists: 0, notes: [] };
  channel.on("presence_state", () => page.lists++);
  channel.on("note", (/** @type {{ n: number }} */ { n }) => page.notes.push(n));
  channel.join();
  await eventually("the first list", () => page.lists === 1);
  opened[0]?.pause();
  return page;
}

/**
 * As `stall`, with server-sent events.
 * @param {TestContext} t
 * @param {Server} server
 * @param {string} sub
 * @returns {Promise<StalledPage>}
 */
async function stallStream(t, server, sub) {
  const request = get(`${server.url}/socket/sse?topic=${TOPIC}&token=${tokenOf(sub)}`);
  t.after(() => request.destroy());
  const [response] = await once(request, "response");
  // The stream is cut off when the test ends.
  const lines = createInterface({ input: response }).on("error", () => {});
  let state = {};
  /** @type {StalledPage} */
  const page = { resume: () => lines.resume(), state: () => state, lists: 0, notes: [] };
  lines.on("line", (line) => {
    if (!line.startsWith("data:")) return;
    const { event, payload } = JSON.parse(line.slice("data:".length));
    if (event === "note") page.notes.push(payload.n);
    if (event === "presence_diff") state = wingbeat.Presence.syncDiff(state, payload);
    if (event !== "presence_state") return;
    state = payload;
    page.lists++;
  });
  await eventually("the first list", () => page.lists === 1);
  lines.pause();
  return page;
}

test("a slow member skips states, gets all other messages, and ends with the current list", limit, async (t) => {
  const server = await serve(t, "--history doc:*");
  const pages = [await stall(t, server, "a", phoenix), await stall(t, server, "b", wingbeat), await stallStream(t, server, "c")];
  const demoted = await User.connect(server, tokenOf("d"));
  await demoted.join(TOPIC);
  await demoted.first(TOPIC, "presence_state");
  demoted.socket.pause();
  const writers = await Promise.all(Array.from({ length: WRITERS }, (_, n) => User.connect(server, tokenOf(`${n}`))));
  await Promise.all(writers.map((writer) => writer.join(TOPIC)));
  // Parsing the diffs of all writers would only slow the test down.
  for (const { socket } of writers) socket.removeAllListeners("message");

  /** @param {string} id @returns {Promise<number>} */
  const waitingBytes = async (id) => (await api(server, `user?id=${id}`)).connections[0].waiting_bytes;
  /** @type {number[]} */
  const notes = [];
  let before = [0, 0, 0, 0];
  // Write until the queues of all slow members have stopped growing for several rounds.
  for (let steadyRounds = 0; steadyRounds < 5; ) {
    const n = notes.length;
    const state = `${n}`.padEnd(1_000);
    for (const { socket } of writers) socket.send(JSON.stringify([null, null, TOPIC, "phx_presence", { state }]));
    await api(server, "broadcast", { topic: TOPIC, event: "note", payload: { n } });
    notes.push(n);
    // This pause keeps the writers within their rate limit.
    await pause(100);
    const now = await Promise.all(["a", "b", "c", "d"].map(waitingBytes));
    const isSteady = now.every((bytes, index) => bytes > 256 << 10 && bytes - (before[index] ?? 0) < 1_000);
    steadyRounds = isSteady ? steadyRounds + 1 : 0;
    before = now;
  }

  const renewed = demoted.renew(tokenOf("d", ["join"]));
  await eventually("the demoted member has left", async () => !(await api(server, `presence?topic=${TOPIC}`)).presences.d);
  demoted.socket.resume();
  assert.equal((await renewed).status, "ok");

  for (const page of pages) {
    page.resume();
    await eventually("the page has the server's list", async () => {
      const { presences } = await api(server, `presence?topic=${TOPIC}`);
      assert.deepEqual(refsIn(page.state()).sort(), refsIn(presences).sort());
      return true;
    });
    assert.equal(page.lists, 2);
    assert.deepEqual(page.notes, notes);
  }
  await demoted.push("phoenix", "heartbeat");
  assert.equal(demoted.all(TOPIC, "presence_state").length, 1, "a member that has lost the permission gets no new list");
});
