// Sends a large message over links so slow that it outlasts the timeouts of long poll, of which the longest is 20 s.

import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";

import { untilEach } from "./until.js";

const BYTES_PER_SECOND = 2_000;

/** How long the links are slow, in milliseconds. The rest then passes at once, however little a busy machine has sent. */
const SLOW_FOR = 22_000;

/** More than the link can carry while it is slow. */
export const LARGE_BYTES = 60_000;

/**
 * Slows the links down, calls `send`, and restores them. No client may lose its channels meanwhile.
 * @template T
 * @param {import("./client.js").Client[]} clients
 * @param {import("../../kit/connection.js").Direction} direction
 * @param {(bytes: number) => T} send
 */
export async function sendSlowly(clients, direction, send) {
  const since = performance.now();
  const hasBegun = new Set();
  for (const client of clients) {
    client.link.slow(BYTES_PER_SECOND, direction);
    client.link.on(direction, (chunk) => chunk.length > BYTES_PER_SECOND && hasBegun.add(client));
  }
  const sent = send(LARGE_BYTES);
  await untilEach(clients, "link begins to carry the large message", (client) => hasBegun.has(client));
  await pause(SLOW_FOR);
  for (const { link } of clients) link.restore();
  const failed = clients.filter((client) => client.hasFailedSince(since)).map(({ name }) => name);
  assert.ok(failed.length === 0, `${failed} lost the channels, although bytes were flowing`);
  return sent;
}
