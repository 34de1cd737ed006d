// A server with the default compression of ws, the WebSocket library below Socket.IO. Messages to `/pub` go to all
// clients on `/sub`, and other paths echo.

import { parseArgs } from "node:util"
import { WebSocketServer } from "ws"

const { values } = parseArgs({ options: { listen: { type: "string", default: "127.0.0.1:0" } } })
const [host, port] = values.listen.split(":")
const server = new WebSocketServer({ host, port: Number(port), perMessageDeflate: true }, () => {
  const address = /** @type {import("node:net").AddressInfo} */ (server.address())
  console.log(`listening on ${host}:${address.port}`)
})
/** @type {Set<import("ws").WebSocket>} */
const subscribers = new Set()
server.on("connection", (socket, request) => {
  if (request.url === "/sub") {
    subscribers.add(socket)
    socket.on("close", () => subscribers.delete(socket))
  }
  const receivers = request.url === "/pub" ? subscribers : [socket]
  socket.on("message", (data, binary) => {
    for (const receiver of receivers) receiver.send(data, { binary })
  })
})
