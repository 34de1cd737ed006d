// Tests that a channel without options gets the messages that it has missed, or is told to load its data.

import assert from "node:assert/strict";
import { beforeEach, mock, test } from "node:test";
import { connected, fakePage, joined, latest } from "./fake.js";

const warn = mock.method(console, "warn");

beforeEach(() => {
  mock.timers.reset();
  mock.timers.enable({ apis: ["setTimeout", "Date"] });
  warn.mock.resetCalls();
});

/** Accepts the latest join. @param {string} [state] of its history, if the topic has one */
function accept(state) {
  const [ref] = latest().sent.at(-1);
  latest().reply();
  if (state) latest().say(ref, null, "room:1", "phx_history", { state, missed: 0, at: "@a.1.0", self: "me" });
}

/** Drops the connection and reconnects. Returns the payload of the join. */
function reconnect() {
  latest().drop();
  mock.timers.tick(1000);
  latest().open();
  return latest().sent[0][4];
}

test("the handshake asks for history, unless the socket opts out", () => {
  connected();
  assert.match(latest().url, /&phx_history=1$/);
  assert.equal(connected({ history: false }).channel("room:1").history, false);
  assert.doesNotMatch(latest().url, /phx_history/);
});

test("a channel loads after its first join, and whenever it may have missed messages", () => {
  const position = { at: "@a.1.0", self: "me" };
  for (const { history, states, payload, loads } of [
    { states: ["new", "recovered"], payload: { phx_history: position }, loads: ["join"] },
    { states: ["new", "gap"], payload: { phx_history: position }, loads: ["join", "gap"] },
    { states: [undefined, undefined], payload: {}, loads: ["join", "rejoin"] },
    { states: [undefined, "new"], payload: {}, loads: ["join", "rejoin"] },
    { history: false, states: ["new", "new"], payload: {}, loads: ["join", "rejoin"] },
    { history: position, states: ["recovered", "recovered"], payload: { phx_history: position }, loads: [] },
  ]) {
    const channel = connected().channel("room:1", {}, { history });
    const load = mock.fn();
    channel.onLoad(load);
    channel.join();
    accept(states[0]);
    assert.deepEqual(reconnect(), payload);
    accept(states[1]);
    assert.deepEqual(load.mock.calls.map((call) => call.arguments[0]), loads, `${states}`);
  }
  assert.equal(warn.mock.callCount(), 0);
});

test("a gap is logged once if no channel handles it", () => {
  for (const { event, history, states, warnings } of [
    { states: ["new", "gap"], warnings: 1 },
    { states: [undefined, "new"], warnings: 1 },
    { states: [undefined, undefined], warnings: 0 },
    { event: "phx_history", states: ["new", "gap"], warnings: 0 },
    { event: "phx_load", states: ["new", "gap"], warnings: 0 },
    { history: false, states: ["new", "gap"], warnings: 0 },
  ]) {
    warn.mock.resetCalls();
    const socket = connected({ history });
    const channels = [1, 2].map(() => socket.channel("room:1"));
    if (event) channels[1]?.on(event, () => {});
    for (const channel of channels) channel.join();
    accept(states[0]);
    reconnect();
    accept(states[1]);
    assert.equal(warn.mock.callCount(), warnings, JSON.stringify({ event, history, states }));
  }
});

test("a hidden page reconnects, and its heartbeats say that it is hidden", (t) => {
  const page = fakePage();
  t.after(page.remove);
  const channel = joined(connected());
  page.hide();
  assert.deepEqual(latest().sent.at(-1).slice(3), ["heartbeat", { hidden: true }]);
  reconnect();
  assert.deepEqual([channel.state, latest().sent.at(-1)[4]], ["joining", { hidden: true }]);
  page.show();
  assert.deepEqual(latest().sent.at(-1).slice(3), ["heartbeat", {}]);
});
