// Ports for programs that do not report theirs, or that must come back at the same address after a stop.

import { once } from "node:events";
import { connect, createServer } from "node:net";

/**
 * Returns a port of 127.0.0.1 that this process holds until it ends, so that no other test gets it.
 *
 * An accepted connection stays open on the port. Linux then gives the port to nobody who asks for a free one. A server
 * can still listen there if it sets `SO_REUSEADDR`, as servers do. While none listens, connections are refused.
 */
export async function holdPort() {
  const listener = createServer().listen(0, "127.0.0.1");
  await once(listener, "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (listener.address());
  const client = connect(port, "127.0.0.1");
  const [[accepted]] = await Promise.all([once(listener, "connection"), once(client, "connect")]);
  listener.close();
  client.unref();
  accepted.unref();
  return port;
}

/** The same as `holdPort`, but returns HOST:PORT. */
export const holdAddress = async () => `127.0.0.1:${await holdPort()}`;

/** Whether a server accepts connections at this port of 127.0.0.1. @param {number} port */
export async function isListening(port) {
  const socket = connect(port, "127.0.0.1");
  const isOpen = await once(socket, "connect").then(Boolean, () => false);
  socket.destroy();
  return isOpen;
}
