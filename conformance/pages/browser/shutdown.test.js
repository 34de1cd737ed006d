// Tests how long the chat takes to stop. The server's clock cannot be controlled, so a delay of two seconds fails this
// test. For this reason it runs with the examples, and not in the step `chat`, which must pass on a busy machine.

import assert from "node:assert/strict";
import { test } from "node:test";

import { RawClient } from "../../kit/raw.js";
import { Server } from "./server.js";

test("a server told to stop ends within five seconds, although a client does not answer its Close", async (t) => {
  const server = await Server.start(t);
  const { socket } = await RawClient.open(new URL(server.url).host, "/socket/websocket?vsn=2.0.0");
  socket.on("error", () => {}).pause();
  t.after(() => socket.destroy());
  const began = performance.now();
  assert.equal(await server.stop("SIGINT"), 0);
  assert.ok(performance.now() - began < 5000);
});
