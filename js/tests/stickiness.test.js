// Tests the warning about a load balancer that is not sticky.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { LongPoll, Socket } from "../wingbeat.js";
import { fakeFetch, settle } from "./fake_fetch.js";

const warn = mock.method(console, "warn", () => {});

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
  warn.mock.resetCalls();
});

/**
 * Opens ten sessions, one after the other, and returns the number of warnings.
 * @param {import("node:test").TestContext} t
 * @param {(server: ReturnType<typeof fakeFetch>, socket: Socket) => Promise<void>} end ends a session
 */
async function warningsAfter(t, end) {
  const server = fakeFetch(t);
  const socket = new Socket("ws://server/socket", { transport: LongPoll, reconnectAfterMs: () => 1 });
  socket.connect();
  for (let count = 0; count < 10; count++) {
    mock.timers.tick(1);
    await settle();
    await server.poll.answer({ status: 410, token: "S", messages: [] });
    assert.ok(socket.isConnected());
    await end(server, socket);
    assert.ok(!socket.isConnected());
  }
  socket.disconnect();
  return warn.mock.callCount();
}

for (const status of [410, 403]) {
  test(`sessions whose first poll gets ${status} cause one warning`, async (t) => {
    assert.equal(await warningsAfter(t, (server) => server.poll.answer({ status })), 1);
  });
}

test("sessions that a POST does not find cause one warning", async (t) => {
  const count = await warningsAfter(t, async (server, socket) => {
    socket.ping(() => {});
    await settle();
    await server.post.answer({ status: 410 });
  });
  assert.equal(count, 1);
});

test("deploys cause no warning, because their sessions have answered a poll", async (t) => {
  const count = await warningsAfter(t, async (server) => {
    await server.poll.answer({ status: 204, token: "S", messages: [] });
    await server.poll.answer({ status: 410, token: "T", messages: [] });
  });
  assert.equal(count, 0);
});

test("an outage causes no warning", async (t) => {
  assert.equal(await warningsAfter(t, (server) => server.poll.lose()), 0);
});
