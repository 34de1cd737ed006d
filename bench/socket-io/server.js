// Notifications with Socket.IO: what `wingbeat serve --allow 'inbox:{sub}' --history 'inbox:*'` does, with the same
// variables, tokens and HTTP requests.

import { createSecretKey, timingSafeEqual } from "node:crypto"
import { createServer } from "node:http"
import { parseArgs } from "node:util"
import jwt from "jsonwebtoken"
import { Server } from "socket.io"

/** @typedef {{topic: string, event: string, payload: object}} Message */

const MINUTE_MS = 60_000
const MAX_BODY_BYTES = 1 << 20

const { WINGBEAT_JWT_SECRET, WINGBEAT_API_KEY } = process.env
if (!WINGBEAT_JWT_SECRET || !WINGBEAT_API_KEY) throw new Error("expected WINGBEAT_JWT_SECRET and WINGBEAT_API_KEY")
// With a string, jsonwebtoken would create this key for each token, which costs more than the check.
const secret = createSecretKey(Buffer.from(WINGBEAT_JWT_SECRET))
const authorization = Buffer.from(`Bearer ${WINGBEAT_API_KEY}`)

const http = createServer({ keepAliveTimeout: MINUTE_MS }, (request, response) => {
  const given = Buffer.from(request.headers.authorization ?? "")
  if (given.length !== authorization.length || !timingSafeEqual(given, authorization)) return respond(response, 401, {})
  const isBatch = request.url === "/api/batch"
  if (request.method !== "POST" || !(isBatch || request.url === "/api/broadcast")) return respond(response, 404, {})
  if (!(Number(request.headers["content-length"]) <= MAX_BODY_BYTES)) return respond(response, 413, {})
  /** @type {Buffer[]} */
  const chunks = []
  request.on("data", (chunk) => chunks.push(chunk))
  request.on("end", () => {
    const messages = parse(Buffer.concat(chunks).toString(), isBatch)
    if (!messages) return respond(response, 400, {})
    for (const { topic, event, payload } of messages) io.to(topic).emit(event, payload)
    respond(response, 200, { sent: messages.length })
  })
})

const io = new Server(http, {
  serveClient: false,
  // The clients of the benchmark exchange no heartbeats with any server.
  pingInterval: 60 * MINUTE_MS,
  connectionStateRecovery: { maxDisconnectionDuration: 5 * MINUTE_MS, skipMiddlewares: false },
})

io.use((socket, next) => {
  try {
    const { sub, exp } = jwt.verify(socket.handshake.auth.token, secret, { algorithms: ["HS256"] })
    socket.data = { sub, exp }
  } catch {
    return next(new Error("invalid token"))
  }
  next(socket.data.sub && socket.data.exp ? undefined : new Error("expected the claims sub and exp"))
})

io.on("connection", (socket) => {
  // Frees the request of the handshake, which Socket.IO would keep for as long as the connection.
  Object.assign(socket.conn, { request: null })
  socket.join(`inbox:${socket.data.sub}`)
  const expiry = setTimeout(() => socket.disconnect(true), socket.data.exp * 1000 - Date.now())
  socket.on("disconnect", () => clearTimeout(expiry))
})

const { values } = parseArgs({ options: { listen: { type: "string", default: "127.0.0.1:0" } } })
const [host, port] = values.listen.split(":")
http.listen(Number(port), host, () => {
  const bound = /** @type {import("node:net").AddressInfo} */ (http.address())
  console.log(`listening on ${bound.address}:${bound.port}`)
})

/**
 * Returns the messages of a body, or null if one of them is invalid.
 * @param {string} body
 * @param {boolean} isBatch
 * @returns {Message[] | null}
 */
function parse(body, isBatch) {
  try {
    const messages = isBatch ? JSON.parse(body).messages : [JSON.parse(body)]
    return messages.every(isValid) ? messages : null
  } catch {
    return null
  }
}

/** @param {Message} message */
function isValid({ topic, event, payload }) {
  return typeof topic === "string" && typeof event === "string" && typeof payload === "object"
}

/**
 * @param {import("node:http").ServerResponse} response
 * @param {number} status
 * @param {object} json
 */
function respond(response, status, json) {
  const body = JSON.stringify(json)
  response.writeHead(status, { "content-type": "application/json", "content-length": body.length }).end(body)
}
