// Tests that no message is lost or repeated if the responses to polls are lost on the way: our client requests them
// again from our server.

import assert from "node:assert/strict";
import { test } from "node:test";

import { join, socketMaker } from "../../kit/channel.js";
import { client } from "../../kit/clients.js";
import { referenceAppForFile } from "../../kit/program.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { limit } from "../../kit/wait.js";

const { Socket, LongPoll } = await client("wingbeat");
const socketTo = socketMaker(Socket, LongPoll);
const server = await referenceAppForFile();

test("what was lost on the way is heard, once and in order", limit, async (t) => {
  const proxy = await FaultyProxy.start(server.address, t);
  const socket = socketTo(`ws://${proxy.address}/socket`);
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
  let loses = 2;
  proxy.on("down", (chunk, connection) => {
    // A poll that brings messages is answered with status 200. The fields are in Phoenix's order.
    if (loses === 0 || !chunk.includes('"status":200,"token"')) return;
    loses -= 1;
    connection.cut();
  });
  await shouts(6, 10);
  await shouts(11, 15);
  assert.equal(loses, 0);
  assert.deepEqual(heard, Array.from({ length: 15 }, (_, at) => at + 1));
  assert.deepEqual(ends, []);
});
