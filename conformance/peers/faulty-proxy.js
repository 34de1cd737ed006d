// A proxy in front of a feed that gives each connection the next fault of a list. It disturbs a connection either
// before the server hears of it, or after the first message of the feed. So every connection that the server accepts
// can reach its reader, and can be subscribed.

import { once } from "node:events";
import { connect, createServer } from "node:net";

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
 * @type {Record<string, (client: Socket, server: Socket, chunk: Buffer) => void>}
 */
const LATE_FAULTS = {
  cut: (client, _, chunk) => client.end(chunk.subarray(0, Math.random() * chunk.length)),
  reset: (client) => client.resetAndDestroy(),
  pause: (client, server, chunk) => {
    setTimeout(() => {
      client.write(chunk);
      server.pipe(client);
    }, 2000);
  },
  stall: (client, server) => client.unpipe(server).resume(),
  none: (client, server, chunk) => {
    client.write(chunk);
    server.pipe(client);
  },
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
  const proxy = createServer((client) => {
    client.on("error", () => {});
    client.once("data", (request) => {
      const fault = nextFault();
      const early = EARLY_FAULTS[fault];
      if (early) early(client);
      else forward(client, connect(port, "127.0.0.1"), request, fault);
    });
  });
  t.after(() => proxy.close());
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  return /** @type {import("node:net").AddressInfo} */ (proxy.address()).port;
}

/** @param {Socket} client @param {Socket} server @param {Buffer | string} request @param {string} fault */
function forward(client, server, request, fault) {
  server.on("error", () => {});
  server.write(request);
  client.pipe(server);
  client.on("close", () => server.destroy());
  const end = () => client.end();
  server.on("end", end);
  // The response and the first message always get through.
  let chunks = 2 + Math.floor(Math.random() * MAX_CHUNKS);
  server.on("data", function pass(/** @type {Buffer} */ chunk) {
    if (chunks-- > 0) return void client.write(chunk);
    server.off("data", pass).off("end", end).pause();
    LATE_FAULTS[fault]?.(client, server, chunk);
  });
}
