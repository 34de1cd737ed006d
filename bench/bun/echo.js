// A server with Bun's default compression. Messages to `/pub` go to all clients on `/sub`, and other paths echo.

import { parseArgs } from "node:util"

// Bun's own types are left out, so that the check of types does not have to download Bun.
const { Bun } = /** @type {any} */ (globalThis)

const { values } = parseArgs({ options: { listen: { type: "string", default: "127.0.0.1:0" } } })
const [hostname, port] = values.listen.split(":")
const server = Bun.serve({
  hostname,
  port: Number(port),
  fetch: upgrade,
  websocket: { open, message, perMessageDeflate: true },
})
console.log(`listening on ${hostname}:${server.port}`)

/** @param {Request} request */
function upgrade(request) {
  return server.upgrade(request, { data: new URL(request.url).pathname }) ? undefined : new Response(null, { status: 400 })
}

/** @param {{data: string, subscribe(topic: string): void}} socket */
function open(socket) {
  if (socket.data === "/sub") socket.subscribe("all")
}

/**
 * @param {{data: string, send(text: string, compress: boolean): void}} socket
 * @param {string} text
 */
function message(socket, text) {
  if (socket.data === "/pub") server.publish("all", text, true)
  else socket.send(text, true)
}
