// Gives each connection to a feed the next fault of a list. A fault comes either before the server hears of the
// connection, or after the first message of the feed. So every connection that the server accepts can reach its reader,
// and can be subscribed.

import { FaultyProxy } from "../../kit/proxy.js";

/** @typedef {import("node:net").Socket} Socket */

/** @param {string} status @returns {(client: Socket) => void} */
const answer = (status) => (client) => client.end(`HTTP/1.1 ${status}\r\nContent-Length: 0\r\n\r\n`);

/** What happens to the request. @type {Record<string, (client: Socket) => void>} */
const EARLY_FAULTS = {
  404: answer("404 Not Found"),
  503: answer("503 Service Unavailable\r\nRetry-After: 1"),
  "cut the handshake": (client) => client.end("HTTP/1.1 101 Swit"),
  "stall the handshake": () => {},
};

/**
 * The faults that hit a `chunk` from the server, some time after the first message.
 * @type {Record<string, (connection: import("../../kit/connection.js").Connection, chunk: Buffer) => void>}
 */
const LATE_FAULTS = {
  cut: (connection, chunk) => {
    connection.down.isSilent = true;
    connection.client.end(chunk.subarray(0, Math.random() * chunk.length));
  },
  reset: (connection) => connection.reset(),
  pause: ({ down }) => {
    down.stall();
    setTimeout(() => down.resume(), 2000);
  },
  stall: (connection) => connection.silence(),
  none: () => {},
};

export const FAULTS = [...Object.keys(EARLY_FAULTS), ...Object.keys(LATE_FAULTS)];

/** The most chunks of the server between its first message and a late fault. */
const MAX_CHUNKS = 130;

/**
 * Starts a proxy for the server at `port`, and returns its own port. It stops when the test ends.
 * @param {import("node:test").TestContext} t
 * @param {number} port
 * @param {() => string} nextFault returns one of `FAULTS`
 */
export async function startProxy(t, port, nextFault) {
  const proxy = await FaultyProxy.start(port, t);
  proxy.on("connection", (connection) => {
    const { client, server } = connection;
    const fault = nextFault();
    const early = EARLY_FAULTS[fault];
    // Otherwise silent connections would pile up.
    client.on("end", () => connection.up.isSilent && connection.cut());
    if (early) {
      connection.silence();
      client.once("data", () => early(client));
    }
    // The response and the first message always get through.
    let chunks = 2 + Math.floor(Math.random() * MAX_CHUNKS);
    server.prependListener("data", (chunk) => chunks-- === 0 && LATE_FAULTS[fault]?.(connection, Buffer.from(chunk)));
  });
  return proxy.port;
}
