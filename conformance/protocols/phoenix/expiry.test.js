// A socket that expires: Wingbeat's client renews it, and npm phoenix comes back with a fresh token.

import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { WebSocket } from "ws";

import { answer, join } from "../../kit/channel.js";
import { client, NAMES } from "../../kit/clients.js";
import { startReferenceApp } from "../../kit/program.js";
import { limit } from "../../kit/wait.js";

/** A token of `/expiring_socket` is the time of its expiry, optionally with a dash and a number for its rights. */
const LIFETIME_MS = 3000;
const HOUR_MS = 3_600_000;

const clients = await Promise.all(NAMES.map(client));

describe("a socket that expires", { concurrency: true }, () => {
  let server;
  before(async () => {
    server = await startReferenceApp();
  });
  after(() => server.stop());

  /** Joins a room. `seen` counts connections and lists the events of the topic `phoenix`. */
  async function enter(t, Socket, transport, token) {
    const options = { transport, params: () => ({ token: token() }), reconnectAfterMs: () => 20, rejoinAfterMs: () => 20 };
    const socket = new Socket(`ws://${server.address}/expiring_socket`, options);
    t.after(() => socket.disconnect());
    const seen = { opens: 0, events: [] };
    socket.onOpen(() => (seen.opens += 1));
    socket.onMessage(({ topic, event }) => topic === "phoenix" && seen.events.push(event));
    socket.connect();
    return { socket, seen, room: await join(socket, "room:lobby") };
  }

  for (const { name, Socket, LongPoll } of clients) {
    for (const [over, transport] of Object.entries({ WebSocket, "long poll": LongPoll })) {
      if (name === "wingbeat") {
        test(`${name} over ${over} renews it, although its first new token is the old one`, limit, async (t) => {
          const first = Date.now() + LIFETIME_MS;
          const tokens = [first, first];
          const { seen, room } = await enter(t, Socket, transport, () => tokens.shift() ?? first + HOUR_MS);
          // The end of a socket that keeps the first token shows that it has expired.
          const { socket } = await enter(t, Socket, transport, () => first);
          await new Promise((resolve) => socket.onClose(resolve));
          assert.equal((await answer(room.push("echo", {}))).status, "ok");
          assert.deepEqual(seen, { opens: 1, events: ["phx_expiring", "phx_reply", "phx_expiring", "phx_reply"] });
        });
        test(`${name} over ${over} reconnects for other rights, and loses no push`, limit, async (t) => {
          let rights = 1;
          const { socket, seen, room } = await enter(t, Socket, transport, () => `${Date.now() + HOUR_MS}-${rights}`);
          room.answer("question", () => sleep(200, "yes"));
          const running = answer(room.push("ask", {}));
          const unsent = new Promise((resolve) => socket.onClose(() => resolve(answer(room.push("echo", { n: 1 })))));
          rights = 2;
          socket.reauth();
          await socket.renewed();
          assert.deepEqual(await answer(room.push("echo", { n: 2 })), { status: "ok", response: { n: 2 } });
          assert.deepEqual(await running, { status: "ok", response: { answer: "yes" } });
          assert.deepEqual(await unsent, { status: "ok", response: { n: 1 } });
          assert.equal((await answer(socket.channel("room:whoami").join())).response.user_id, 2);
          assert.equal(seen.opens, 2);
        });
        continue;
      }
      test(`${name} over ${over} is closed, and comes back with a fresh token`, limit, async (t) => {
        const first = Date.now() + LIFETIME_MS;
        const { socket, seen, room } = await enter(t, Socket, transport, () => (Date.now() < first ? first : first + HOUR_MS));
        await new Promise((resolve) => socket.onOpen(resolve));
        assert.ok(Date.now() >= first && seen.events.includes("phx_expiring"));
        assert.equal((await answer(room.push("echo", {}))).status, "ok");
      });
    }
  }
});
