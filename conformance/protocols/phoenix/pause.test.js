// Tests our client with real timers and the real server, when its process stands still for longer than its timeouts.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { WebSocket } from "ws";

import { LongPoll, Socket } from "../../../js/wingbeat.js";
import { answer, join, socketMaker } from "../../kit/channel.js";
import { referenceAppForFile } from "../../kit/program.js";
import { limit } from "../../kit/wait.js";

const TIMEOUT_MS = 500;
const socketTo = socketMaker(Socket, WebSocket);
const server = await referenceAppForFile();

/** Stops this thread, as SIGSTOP would. */
const pause = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, TIMEOUT_MS + 1000);

for (const transport of [WebSocket, LongPoll]) {
  test(`a pause does not time out a push or a join over ${transport.name}`, limit, async () => {
    const socket = socketTo(`ws://${server.address}/socket`, { transport });
    socket.connect();
    const channel = await join(socket, "room:before");
    // After this phase of the event loop, Node runs timers before it reads.
    await setImmediate();
    const replies = [channel.push("echo", { n: 1 }, TIMEOUT_MS), socket.channel("room:during").join(TIMEOUT_MS)].map(answer);
    pause();
    assert.deepEqual(await Promise.all(replies), [
      { status: "ok", response: { n: 1 } },
      { status: "ok", response: {} },
    ]);
  });
}
