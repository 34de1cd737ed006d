// Tests the clients for Phoenix channels, those of npm and ours, in a page of Chromium: with the browser's own
// WebSocket, requests and session storage.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { fileURLToPath } from "node:url";

import { chromiumForFile } from "../../kit/chromium.js";
import { referenceAppForFile } from "../../kit/program.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { limit } from "../../kit/wait.js";

/** The server itself serves our client. The others come from the folders of npm. */
const CLIENTS = [
  { name: "phoenix 1.7", file: "phoenix17", missesStrangeKeys: true },
  { name: "phoenix", file: "phoenix" },
  { name: "wingbeat", readsBinaryPolls: true },
];

const server = await referenceAppForFile();
const browser = await chromiumForFile();

/** Opens a page of `address` that can import the client. It closes when the test ends. */
async function pageOf(address, { file }) {
  const context = await browser.newContext();
  const page = await context.newPage();
  page.faults = [];
  page.on("pageerror", (error) => page.faults.push(String(error)));
  if (file) {
    const path = fileURLToPath(new URL(`../../node_modules/${file}/priv/static/phoenix.mjs`, import.meta.url));
    await page.route("**/wingbeat.js", (route) => route.fulfill({ path, contentType: "text/javascript" }));
  }
  await page.goto(`http://${address}/health`);
  return page;
}

/** Runs in the page: uses all features of a client, and returns what it received. */
async function stay({ over, downwards }) {
  const { Socket, LongPoll } = await import("/wingbeat.js");
  const answer = (push) =>
    new Promise((resolve, reject) => {
      push.receive("ok", resolve).receive("error", reject).receive("timeout", () => reject(new Error("timeout")));
    });
  const next = (channel, event) => new Promise((resolve) => channel.on(event, resolve));
  const bytes = (payload) => (payload instanceof ArrayBuffer ? [...new Uint8Array(payload)] : payload);
  const socket = new Socket("/socket", { transport: over === "long poll" ? LongPoll : WebSocket, params: { uid: "9" } });
  socket.connect();
  const heard = {};
  const channel = socket.channel("room:whoami-chromium");
  heard.joined = await answer(channel.join());
  heard.echo = await answer(channel.push("echo", { "ż": "🐦" }));
  const shout = next(channel, "shout");
  channel.push("shout", { loud: true });
  heard.shout = await shout;
  const sent = Uint8Array.from([0, 1, 127, 128, 255]);
  heard.up = await answer(channel.push("bin_info", sent.buffer));
  if (downwards) {
    heard.reply = bytes(await answer(channel.push("bin", sent.buffer)));
    const [pushed, shouted] = [next(channel, "bin_push"), next(channel, "bin_shout")];
    channel.push("bin_push", sent.buffer);
    channel.push("bin_shout", sent.buffer);
    heard.pushed = bytes(await pushed);
    heard.shouted = bytes(await shouted);
  }
  const refused = await answer(socket.channel("room:deny").join()).catch((reason) => reason);
  heard.refused = refused.reason;
  heard.left = await answer(channel.leave());
  await new Promise((resolve) => socket.disconnect(resolve));
  return heard;
}

/** Runs in the page: three users join, one changes its status, and one leaves. Returns what the first saw. */
async function meet({ over, topic, users }) {
  const { Socket, LongPoll, Presence } = await import("/wingbeat.js");
  const arrive = (user) => {
    const socket = new Socket("/socket", { transport: over === "long poll" ? LongPoll : WebSocket });
    socket.connect();
    const channel = socket.channel(topic, { user });
    const presence = new Presence(channel);
    channel.join();
    return { channel, presence };
  };
  const view = ({ presence }) => presence.list((key, { metas }) => [key, ...metas.map(({ status }) => status)].join(" ")).sort();
  const sees = (guest, holds) =>
    new Promise((resolve) => {
      const look = () => holds(view(guest)) && resolve(view(guest));
      guest.presence.onSync(look);
      look();
    });
  const guests = users.map(arrive);
  const seen = await Promise.all(guests.map((guest) => sees(guest, (lines) => lines.length === users.length)));
  guests[1].channel.push("status", { status: "away" });
  seen.push(await sees(guests[0], (lines) => lines.some((line) => line.endsWith(" away"))));
  guests[2].channel.leave();
  seen.push(await sees(guests[0], (lines) => lines.length === users.length - 1));
  return seen;
}

/** Runs in the page: joins with the fallback to long poll, and returns which transport was used. */
async function fallBack({ room }) {
  const { Socket, LongPoll } = await import("/wingbeat.js");
  const socket = new Socket("/socket", { longPollFallbackMs: 10_000 });
  socket.connect();
  const channel = socket.channel(room);
  await new Promise((resolve) => channel.join().receive("ok", resolve));
  const response = await new Promise((resolve) => channel.push("echo", { n: 1 }).receive("ok", resolve));
  return { response, polled: socket.transport === LongPoll, remembered: sessionStorage.getItem("phx:fallback:LongPoll") };
}

for (const client of CLIENTS) {
  describe(`${client.name} in Chromium`, () => {
    for (const over of ["WebSocket", "long poll"]) {
      test(`a day over ${over}`, limit, async () => {
        const page = await pageOf(server.address, client);
        const downwards = over === "WebSocket" || client.readsBinaryPolls === true;
        const heard = await page.evaluate(stay, { over, downwards });
        const bytes = [0, 1, 127, 128, 255];
        assert.deepEqual(heard, {
          joined: { id: "user_socket:9", user_id: null, params: { uid: "9" } },
          echo: { "ż": "🐦" },
          shout: { loud: true },
          up: { size: 5, hex: "00017f80ff" },
          ...(downwards && { reply: bytes, pushed: bytes, shouted: bytes }),
          refused: "unauthorized",
          left: {},
        });
        assert.deepEqual(page.faults, []);
      });
    }

    for (const over of ["WebSocket", "long poll"]) {
      test(`who is there is seen over ${over}`, limit, async () => {
        const page = await pageOf(server.address, client);
        const users = ["ann", "bob", client.missesStrangeKeys ? "eve" : "__proto__"];
        const seen = await page.evaluate(meet, { over, topic: `presence:${client.name} ${over}`, users });
        const all = users.map((user) => `${user} online`).sort();
        const away = all.map((line) => line.replace("bob online", "bob away"));
        const left = away.filter((line) => !line.startsWith(users[2]));
        assert.deepEqual(seen, [all, all, all, away, left]);
        assert.deepEqual(page.faults, []);
      });
    }

    test("ch_l20_falls_back_in_a_page_and_remembers", limit, async (t) => {
      const blocker = (await FaultyProxy.start(server.address, t)).blockWebSockets("cut");
      const page = await pageOf(blocker.address, client);
      const fallen = { response: { n: 1 }, polled: true, remembered: "true" };
      assert.deepEqual(await page.evaluate(fallBack, { room: "room:first" }), fallen);
      assert.equal(blocker.upgrades, 1);
      await page.reload();
      assert.deepEqual(await page.evaluate(fallBack, { room: "room:second" }), fallen);
      assert.equal(blocker.upgrades, 1, "the session remembers");
    });
  });
}
