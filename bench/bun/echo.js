// An echo server with Bun's default compression.

import { parseArgs } from "node:util"

// Bun's own types are left out, so that the check of types does not have to download Bun.
const { Bun } = /** @type {any} */ (globalThis)

const { values } = parseArgs({ options: { listen: { type: "string", default: "127.0.0.1:0" } } })
const [hostname, port] = values.listen.split(":")
const server = Bun.serve({
  hostname,
  port: Number(port),
  fetch: upgrade,
  websocket: { message: echo, perMessageDeflate: true },
})
console.log(`listening on ${hostname}:${server.port}`)

/** @param {Request} request */
function upgrade(request) {
  return server.upgrade(request) ? undefined : new Response(null, { status: 400 })
}

/**
 * @param {{send(text: string, compress: boolean): void}} socket
 * @param {string} text
 */
function echo(socket, text) {
  socket.send(text, true)
}
