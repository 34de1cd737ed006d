// Tests channels that come after their topic's join, on a server whose joins bring only presence and history.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { Presence } from "../wingbeat.js";
import { connected, latest } from "./fake.js";

/** @import { Socket } from "../wingbeat.js" */
/** @import { ChannelOptions } from "../wingbeat/channel.js" */

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

/** Adds its callbacks after the join, as React's hooks do. @param {Socket} socket @param {any} [params] @param {ChannelOptions} [options] */
function mount(socket, params, options) {
  const channel = socket.channel("room:1", params, options);
  /** @type {unknown[]} */
  const log = [];
  channel.join().receive("ok", () => log.push("ok"));
  channel.on("said", ({ n }) => log.push(n));
  channel.on("phx_history", ({ state }) => log.push(state));
  channel.onLoad((reason) => log.push(`load ${reason}`));
  return { channel, log };
}

const joins = () => latest().sent.filter((message) => message[3] === "phx_join");
/** @param {string} event @param {unknown} payload */
const push = (event, payload) => latest().say(joins().at(-1)[0], null, "room:1", event, payload);
/** Sends a broadcast whose position is its number. @param {number} n */
const sayStored = (n) => latest().say(null, `@a.${n}.0`, "room:1", "said", { n });
/** @param {string} name */
const user = (name) => ({ [name]: { metas: [{ phx_ref: name }] } });

/** Returns a socket that knows from another topic that the server's joins are plain. */
async function plainSocket() {
  const socket = connected();
  socket.channel("other").join();
  latest().reply();
  socket.channel("other").join();
  latest().reply("ok", { joins: "plain" });
  await settled();
  assert.deepEqual(latest().events, ["phx_join", "heartbeat"]);
  latest().sent.length = 0;
  return socket;
}

test("a latecomer gets its reply, load, position and messages, and the others notice nothing", async () => {
  const socket = await plainSocket();
  const first = mount(socket);
  latest().reply();
  push("phx_history", { state: "new", missed: 0, at: "@a.0.0", self: "me" });
  sayStored(1);
  const late = mount(socket);
  first.channel.leave();
  await settled();
  assert.deepEqual(late.channel.history, { at: "@a.1.0", self: "me" });
  sayStored(2);
  assert.deepEqual(first.log, ["ok", "load join", "new", 1]);
  assert.deepEqual(late.log, ["ok", "load join", "new", 2]);
  assert.deepEqual(latest().events, ["phx_join"]);
});

test("a latecomer gets the current presence list, even if it comes before the join's", async () => {
  const socket = await plainSocket();
  mount(socket);
  latest().reply();
  push("presence_diff", { joins: user("bob"), leaves: {} });
  const early = new Presence(mount(socket).channel);
  await settled();
  push("presence_state", user("ann"));
  const late = new Presence(mount(socket).channel);
  await settled();
  push("presence_diff", { joins: user("eve"), leaves: user("ann") });
  for (const presence of [early, late]) assert.deepEqual(presence.list((id) => id), ["bob", "eve"]);
  assert.deepEqual(latest().events, ["phx_join"]);
});

test("a latecomer that comes right after the reply gets none of another channel's stored messages", async () => {
  const socket = await plainSocket();
  mount(socket, {}, { history: { last: 2 } });
  latest().reply();
  const late = mount(socket);
  await settled();
  push("phx_history", { state: "new", missed: 2, at: "@a.0.0" });
  for (const n of [1, 2, 3]) sayStored(n);
  assert.deepEqual(late.log, ["ok", "load join", "new", 3]);
});

test("stored messages or a new token need a join", async () => {
  for (const [params, options, count] of /** @type {[any, ChannelOptions, number][]} */ ([
    [{ token: "first" }, {}, 1],
    [{ token: "other" }, {}, 2],
    [{}, { history: { last: 5 } }, 2],
    [{}, { history: { at: "@a.0.0" } }, 2],
  ])) {
    const socket = await plainSocket();
    mount(socket, { token: "first" });
    latest().reply();
    push("phx_history", { state: "new", missed: 0, at: "@a.3.0" });
    mount(socket, params, options);
    await settled();
    if (latest().events.at(-1) === "heartbeat") latest().reply();
    assert.equal(joins().length, count, JSON.stringify([params, options]));
  }
});

test("each connection must say that its joins are plain", async () => {
  const socket = await plainSocket();
  latest().drop();
  mock.timers.tick(100);
  latest().open();
  mount(socket);
  latest().reply();
  mount(socket);
  await settled();
  latest().reply();
  assert.deepEqual(latest().events.slice(-3), ["phx_join", "heartbeat", "phx_join"]);
});

test("a page that opens a channel for each reply doesn't freeze", async () => {
  const socket = await plainSocket();
  /** @returns {Promise<void>} */
  const openNext = () => socket.channel("room:1").join().answer().then(openNext);
  openNext();
  latest().reply();
  await settled();
  assert.ok(socket.channels.length < 200);
});
