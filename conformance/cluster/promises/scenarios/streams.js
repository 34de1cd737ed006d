// Faults that libraries for server-sent events mishandle: a cut inside an event, a refusal, and an expiry.

import { LONG_LIFETIME } from "../drivers/streams/driver.js";
import { untilEach } from "../until.js";

/** @typedef {import("../client.js").Client} Client */
/** @typedef {import("../../../kit/connection.js").Connection} Connection */
/** @typedef {import("../stage.js").Stage} Stage */

/** A cut comes after the match: in the data, behind the data, in the id, and before the last byte of the event. */
const CUTS = [/^.*?"said"/s, /^.*?"said".*?\n/s, /^.*?"said".*?(?=..\n\n)/s, /^.*?"said".*?\n(?=\n)/s];

/** A cut follows its last bytes after this many milliseconds, because `fetch` drops unread bytes at an error. */
const CUT_DELAY = 200;

/** The lifetime of a token that is meant to expire, in milliseconds. */
const SHORT_LIFETIME = 2_000;

const BAD_GATEWAY = "HTTP/1.1 502 Bad Gateway\r\nAccess-Control-Allow-Origin: *\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";

const COMMON = { seconds: 15, nodes: 1, few: ["none"], isForStreams: true };

/** @type {import("../plan.js").Scenario[]} */
export const STREAM_FAULTS = [
  { row: "A broadcast arrives", name: "streams break inside an event", play: cutInsideEvents, ...COMMON },
  { row: "A client reconnects", name: "streams are refused, and their tokens expire", play: expire, ...COMMON },
];

/** @param {Stage} stage */
async function cutInsideEvents(stage) {
  for (const pattern of CUTS) {
    const since = performance.now();
    const cut = onceEach(stage.cast, "down", pattern, (connection, start) => {
      connection.silence();
      connection.client.write(start, "latin1", () => setTimeout(() => connection.cut(), CUT_DELAY));
    });
    stage.history.send(stage.speaker);
    await cut;
    await untilEach(stage.cast, "client joins again", (client) => client.hasJoinedSince(since));
    await stage.settle();
  }
}

/** @param {Stage} stage */
async function expire(stage) {
  const { cast } = stage;
  stage.startTraffic();
  await Promise.all(cast.map(({ driver }) => driver?.setTokenLifetime?.(SHORT_LIFETIME)));
  // An `EventSource` repeats its first token until it is refused.
  const refused = onceEach(cast, "up", /^GET /, (connection) => {
    connection.silence();
    connection.client.end(BAD_GATEWAY);
  });
  for (const { link } of cast) link.cut();
  await refused;
  const returning = cast.map(async (client) => {
    await onceEach([client], "down", /phx_close.*token_expired/, () => client.driver?.setTokenLifetime?.(LONG_LIFETIME));
    // The stream has just ended, so the history must deliver this message.
    stage.history.send(stage.speaker);
  });
  await Promise.all(returning);
}

/**
 * Calls `action` for the first chunk of each client that matches, and waits for all of them.
 * @param {Client[]} clients
 * @param {import("../../../kit/connection.js").Direction} direction
 * @param {RegExp} pattern
 * @param {(connection: Connection, match: string) => void} action
 */
function onceEach(clients, direction, pattern, action) {
  const done = new Set();
  for (const client of clients) {
    client.link.on(direction, (chunk, connection) => {
      const match = done.has(client) ? null : pattern.exec(chunk.toString("latin1"));
      if (!match) return;
      done.add(client);
      action(connection, match[0]);
    });
  }
  return untilEach(clients, `link carries ${pattern}`, (client) => done.has(client));
}
