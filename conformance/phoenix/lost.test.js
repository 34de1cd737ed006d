// Tests that no message is lost or repeated if the responses to polls are lost on the way: our client requests them
// again from our server.

import assert from "node:assert/strict";
import { after, before, test } from "node:test";

import { join, socketMaker } from "../kit/channel.js";
import { client } from "../kit/clients.js";
import { limit } from "../kit/wait.js";
import { start } from "./server.js";
import { WebSocketBlocker } from "./websocket-blocker.js";

const { Socket, LongPoll } = await client("wingbeat");
const socketTo = socketMaker(Socket, LongPoll);
let server;

before(async () => {
  server = await start();
});

after(() => server.stop());

test("what was lost on the way is heard, once and in order", limit, async (t) => {
  const blocker = await WebSocketBlocker.before(t, server.address, "cut");
  const socket = socketTo(`ws://${blocker.address}/socket`);
  const ends = [];
  socket.onError((error) => ends.push(error));
  socket.connect();
  const channel = await join(socket, "room:lost");
  const heard = [];
  channel.on("shout", ({ n }) => heard.push(n));
  const shouts = (from, to) =>
    new Promise((resolve) => {
      const ref = channel.on("shout", ({ n }) => {
        if (n < to) return;
        channel.off("shout", ref);
        resolve();
      });
      for (let n = from; n <= to; n++) channel.push("shout", { n });
    });
  await shouts(1, 5);
  blocker.loses = 2;
  await shouts(6, 10);
  await shouts(11, 15);
  assert.equal(blocker.loses, 0);
  assert.deepEqual(heard, Array.from({ length: 15 }, (_, at) => at + 1));
  assert.deepEqual(ends, []);
});
