// An echo server with the default compression of ws, the WebSocket library below Socket.IO.

import { parseArgs } from "node:util"
import { WebSocketServer } from "ws"

const { values } = parseArgs({ options: { listen: { type: "string", default: "127.0.0.1:0" } } })
const [host, port] = values.listen.split(":")
const server = new WebSocketServer({ host, port: Number(port), perMessageDeflate: true }, () => {
  const address = /** @type {import("node:net").AddressInfo} */ (server.address())
  console.log(`listening on ${host}:${address.port}`)
})
server.on("connection", (socket) => {
  socket.on("message", (data, binary) => socket.send(data, { binary }))
})
