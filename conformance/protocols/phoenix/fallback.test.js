// Tests the fallback from WebSocket to long poll, on networks that block WebSockets.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { WebSocket } from "ws";

import { answer, join, next, socketMaker } from "../../kit/channel.js";
import { client, NAMES } from "../../kit/clients.js";
import { referenceAppForFile } from "../../kit/program.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { limit, PATIENCE } from "../../kit/wait.js";

const server = await referenceAppForFile();

/** A replacement for the session storage of a page. */
function memory() {
  const kept = new Map();
  return { kept, getItem: (key) => kept.get(key) ?? null, setItem: (key, value) => kept.set(key, value) };
}

for (const name of NAMES) {
  const { Socket, LongPoll } = await client(name);
  describe(`${name}, walled in`, () => {
    const socketTo = socketMaker(Socket, WebSocket);
    const connect = (address, options) => {
      // Use the default delays: version 1.7 would otherwise reconnect before it gives up an unanswered poll.
      const socket = socketTo(`ws://${address}/socket`, { reconnectAfterMs: undefined, ...options });
      socket.connect();
      return socket;
    };

    test("ch_l20_joins_by_long_poll_where_websockets_are_cut", limit, async (t) => {
      const blocker = (await FaultyProxy.start(server.address, t)).blockWebSockets("cut");
      const sessionStorage = memory();
      const socket = connect(blocker.address, { longPollFallbackMs: 10_000, sessionStorage });
      const channel = await join(socket, "room:fallback");
      assert.deepEqual(await answer(channel.push("echo", { n: 1 })), { status: "ok", response: { n: 1 } });
      const shout = next(channel, "shout");
      channel.push("shout", { from: "behind the wall" });
      assert.deepEqual(await shout, { from: "behind the wall" });
      assert.equal(blocker.upgrades, 1);

      // The next page of the session uses long poll from the start.
      assert.deepEqual([...sessionStorage.kept], [["phx:fallback:LongPoll", "true"]]);
      await join(connect(blocker.address, { longPollFallbackMs: 10_000, sessionStorage }), "room:fallback-again");
      assert.equal(blocker.upgrades, 1);
    });

    for (const hindrance of ["hang", "mute"]) {
      test(`ch_l20_joins_by_long_poll_where_websockets_${hindrance}`, limit, async (t) => {
        const blocker = (await FaultyProxy.start(server.address, t)).blockWebSockets(hindrance);
        const socket = connect(blocker.address, { longPollFallbackMs: 200, sessionStorage: memory() });
        const channel = socket.channel(`room:fallback-${hindrance}`);
        // The join that was sent to a mute server is lost, so the channel joins again.
        await new Promise((resolve) => channel.join(500).receive("ok", resolve));
        assert.deepEqual(await answer(channel.push("echo", { n: 1 }, PATIENCE)), { status: "ok", response: { n: 1 } });
        assert.equal(blocker.upgrades, 1);
      });
    }

    test("a WebSocket that gets through is kept, and nothing is remembered", limit, async (t) => {
      t.mock.timers.enable({ apis: ["setTimeout"] });
      const sessionStorage = memory();
      const socket = connect(server.address, { longPollFallbackMs: 200, sessionStorage });
      const channel = await join(socket, "room:no-fallback");
      // The client has sent a ping when the connection opened. Its reply comes before this one.
      await answer(channel.push("echo", {}));
      // Twice as long as the fallback would take.
      t.mock.timers.tick(400);
      assert.ok(socket.isConnected());
      assert.notEqual(socket.transport, LongPoll);
      assert.equal(sessionStorage.kept.size, 0);
    });
  });
}
