// Tests a thousand clients that join one topic at the same time. With each client library, all see the same presence,
// and it takes far fewer than a million messages.

import assert from "node:assert/strict";
import { test } from "node:test";
import { WebSocket } from "ws";

import { client } from "../../kit/clients.js";
import { referenceAppForFile } from "../../kit/program.js";

const MANY = 1000;
const LEAVING = 300;
/**
 * The maximum number of messages to all clients together, for joins, diffs and leaves. If each client received each
 * change separately, there would be 700,000 to a million. Changes are collected by time, so a busy machine sends more
 * messages. `cargo xtask bench presence` holds the goal of 100,000 on an idle one.
 */
const MOST_MESSAGES = 300_000;
/** The test takes twenty seconds of CPU time, but beside the other suites it may get only a tenth of a core. */
const limit = { timeout: 600_000 };

const [ours, today, earlier] = await Promise.all(["wingbeat", "phoenix", "phoenix 1.7"].map(client));

const server = await referenceAppForFile();

/** One client: a plain WebSocket, whose messages go to the presence of our client and to that of an npm client. */
class Guest {
  static messages = 0;
  #handlers = new Map();
  #socket;

  constructor(number) {
    this.name = `guest-${String(number).padStart(4, "0")}`;
    this.presences = [ours, number % 2 ? today : earlier].map(({ Presence }) => {
      const on = (event, handler) => this.#handlers.set(event, [...(this.#handlers.get(event) ?? []), handler]);
      return new Presence({ on, joinRef: () => "1" });
    });
  }

  async connect(changed) {
    // This path has no idle timeout. On a busy machine, one turn of our event loop can take more than a minute.
    this.#socket = new WebSocket(`ws://${server.address}/patient_socket/websocket?vsn=2.0.0`, { perMessageDeflate: false });
    await new Promise((resolve, reject) => this.#socket.once("open", resolve).once("error", reject));
    this.#socket.on("message", (text) => {
      Guest.messages += 1;
      const [, , , event, payload] = JSON.parse(text);
      const [first, second] = this.#handlers.get(event) ?? [];
      first?.(payload);
      // The npm client changes its argument, so it gets a copy.
      second?.(JSON.parse(text)[4]);
      changed();
    });
  }

  push(event, payload = {}) {
    this.#socket.send(JSON.stringify(["1", event, "presence:lobby", event, payload]));
  }

  cut() {
    this.#socket.terminate();
  }

  /** Whether both presences have this many users. */
  sees(count) {
    return this.presences.every(({ state }) => Object.keys(state).length === count);
  }

}

/** Runs `act`, and waits until all guests see this many users. */
function allSee(guests, count, act) {
  return new Promise((resolve) => {
    const waiting = new Set(guests);
    for (const guest of guests) {
      guest.changed = () => {
        if (guest.sees(count)) waiting.delete(guest);
        if (waiting.size === 0) resolve();
      };
    }
    act();
  });
}

/** Checks that all presences are equal: they have each guest once, with the same ref, and nobody else. */
function assertAgreed(guests) {
  const { state: expected } = guests[0].presences[0];
  assert.deepEqual(Object.keys(expected).sort(), guests.map(({ name }) => name));
  for (const { state } of guests.flatMap(({ presences }) => presences)) {
    const differs = ([key, { metas }]) => metas.length !== 1 || metas[0].phx_ref !== expected[key]?.metas[0].phx_ref;
    assert.equal(Object.keys(state).length, guests.length);
    assert.deepEqual(Object.entries(state).filter(differs), []);
  }
}

test("a thousand who come at once see each other, and who is left sees who is left", limit, async (t) => {
  const guests = Array.from({ length: MANY }, (_, number) => new Guest(number));
  for (let at = 0; at < MANY; at += 50) {
    await Promise.all(guests.slice(at, at + 50).map((guest) => guest.connect(() => guest.changed?.())));
  }
  await allSee(guests, MANY, () => {
    for (const guest of guests) guest.push("phx_join", { user: guest.name });
  });
  assertAgreed(guests);

  // Half of the leaving clients send a leave. The others lose their connection.
  const [leaving, staying] = [guests.slice(0, LEAVING), guests.slice(LEAVING)];
  await allSee(staying, MANY - LEAVING, () => {
    leaving.forEach((guest, at) => (at % 2 ? guest.push("phx_leave") : guest.cut()));
  });
  assertAgreed(staying);
  t.diagnostic(`${Guest.messages} messages`);
  assert.ok(Guest.messages < MOST_MESSAGES, `${Guest.messages} messages`);
  for (const guest of guests) guest.cut();
});
