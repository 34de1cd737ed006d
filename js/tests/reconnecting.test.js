// The rule for reconnecting, with the default delays. The checks hold for any random numbers.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { connected, FakeTransport, fakeSocket, joined, latest } from "./fake.js";

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
});

const DEFAULTS = { reconnectAfterMs: undefined };
const CROWD = 500;

/**
 * Lets time pass in steps of 10 ms, and returns the attempts to connect.
 * @param {number} ms
 * @param {(attempt: FakeTransport) => void} answer
 */
function serve(ms, answer) {
  const attempts = [];
  for (let passed = 0; passed < ms; passed += 10) {
    mock.timers.tick(10);
    for (const attempt of FakeTransport.dialled.splice(0)) {
      attempts.push(attempt);
      answer(attempt);
    }
  }
  return attempts;
}

/** @param {FakeTransport} attempt */
const accept = (attempt) => attempt.open();
/** @param {FakeTransport} attempt */
const refuse = (attempt) => attempt.refuse();

test("cl_j1_a_crowd_returns_spread_out_and_soon", () => {
  const sockets = Array.from({ length: CROWD }, () => fakeSocket(DEFAULTS));
  for (const socket of sockets) socket.connect();
  let connections = serve(10_000, accept);
  for (const awayMs of [1000, 15_000, 300_000]) {
    for (const connection of connections) connection.drop();
    const early = serve(100, refuse).length;
    assert.ok(early < CROWD / 2, `${early} attempts in 100 ms`);
    const attempts = early + serve(900, refuse).length;
    assert.ok(attempts >= CROWD && attempts <= 2 * CROWD, `${attempts} attempts in the first second`);
    serve(awayMs - 1000, refuse);
    connections = serve(10_000, accept);
    assert.equal(connections.length, CROWD, `after ${awayMs} ms`);
    serve(5000, accept);
  }
});

test("cl_j1_delays_grow_until_a_connection_lasts", () => {
  fakeSocket(DEFAULTS).connect();
  const { length } = serve(20_000, (attempt) => {
    attempt.open();
    attempt.say(null, null, "news", "hello", {});
    attempt.drop(1013);
  });
  assert.ok(length >= 6 && length <= 9, `${length} connections in 20 s`);
  for (const connection of serve(15_000, accept)) connection.drop();
  assert.equal(serve(500, accept).length, 1, "the first attempt after a healthy connection is quick");
});

test("cl_j3_delays_grow_until_a_join_lasts", () => {
  const channel = joined(connected());
  for (const [lastsMs, delayMs] of /** @type {const} */ ([
    [0, 1000],
    [0, 2000],
    [4999, 3000],
    [5000, 1000],
  ])) {
    mock.timers.tick(lastsMs);
    latest().say(channel.joinRef(), channel.joinRef(), "room:1", "phx_error", {});
    mock.timers.tick(delayMs - 1);
    assert.equal(channel.state, "errored");
    mock.timers.tick(1);
    assert.equal(channel.state, "joining");
    latest().reply();
  }
});
