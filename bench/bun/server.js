// Notifications with Bun's publish and subscribe, with the variables, tokens, joins and HTTP requests of
// `wingbeat serve --allow 'inbox:{sub}'`. It has no history and no rate limits, and a connection outlives its token.
// With a certificate, it serves TLS for the benchmark of handshakes.

import { timingSafeEqual } from "node:crypto"
import { parseArgs } from "node:util"

/** @typedef {{topic: string, event: string, payload: object}} Message */
/** @typedef {{data: string, subscribe(topic: string): void, send(text: string): void, close(): void}} Socket */

// Bun's own types are left out, so that the check of types does not have to download Bun.
const { Bun } = /** @type {any} */ (globalThis)

const MAX_BODY_BYTES = 1 << 20

const { WINGBEAT_JWT_SECRET, WINGBEAT_API_KEY, WINGBEAT_TLS_CERT, WINGBEAT_TLS_KEY } = process.env
if (!WINGBEAT_JWT_SECRET || !WINGBEAT_API_KEY) throw new Error("expected WINGBEAT_JWT_SECRET and WINGBEAT_API_KEY")
const authorization = Buffer.from(`Bearer ${WINGBEAT_API_KEY}`)

const { values } = parseArgs({ options: { listen: { type: "string", default: "127.0.0.1:0" } } })
const [hostname, port] = values.listen.split(":")
const server = Bun.serve({
  hostname,
  port: Number(port),
  tls: WINGBEAT_TLS_CERT && { cert: Bun.file(WINGBEAT_TLS_CERT), key: Bun.file(WINGBEAT_TLS_KEY) },
  maxRequestBodySize: MAX_BODY_BYTES,
  routes: {
    "/api/broadcast": { POST: (/** @type {Request} */ request) => publish(request, false) },
    "/api/batch": { POST: (/** @type {Request} */ request) => publish(request, true) },
    "/socket/websocket": upgrade,
  },
  // The clients of the benchmark exchange no heartbeats with any server.
  websocket: { message: join, idleTimeout: 0, sendPings: false },
})
console.log(`listening on ${hostname}:${server.port}`)

/**
 * @param {Request} request
 * @param {boolean} isBatch
 */
async function publish(request, isBatch) {
  if (!isEqual(Buffer.from(request.headers.get("authorization") ?? ""), authorization)) return refusal(401)
  try {
    const body = await request.json()
    /** @type {Message[]} */
    const messages = isBatch ? body.messages : [body]
    if (!messages.every(isValid)) return refusal(400)
    for (const { topic, event, payload } of messages) {
      server.publish(topic, JSON.stringify([null, null, topic, event, payload]))
    }
    return Response.json({ sent: messages.length })
  } catch {
    return refusal(400)
  }
}

/** @param {Request} request */
function upgrade(request) {
  const user = verify(new URL(request.url).searchParams.get("token") ?? "")
  if (!user) return refusal(403)
  return server.upgrade(request, { data: user }) ? undefined : refusal(400)
}

/**
 * @param {Socket} socket
 * @param {string} text
 */
function join(socket, text) {
  try {
    const [joinRef, ref, topic, event] = JSON.parse(text)
    const isAllowed = event === "phx_join" && topic === `inbox:${socket.data}`
    if (isAllowed) socket.subscribe(topic)
    socket.send(JSON.stringify([joinRef, ref, topic, "phx_reply", { status: isAllowed ? "ok" : "error", response: {} }]))
  } catch {
    socket.close()
  }
}

/**
 * Returns the user of a JWT, or null if the token is invalid or has expired.
 * @param {string} token
 * @returns {string | null}
 */
function verify(token) {
  const [header = "", claims = "", signature = ""] = token.split(".")
  const expected = new Bun.CryptoHasher("sha256", WINGBEAT_JWT_SECRET).update(`${header}.${claims}`).digest()
  if (!isEqual(Buffer.from(signature, "base64url"), expected)) return null
  const { sub, exp } = decode(claims)
  return decode(header).alg === "HS256" && typeof sub === "string" && exp * 1000 > Date.now() ? sub : null
}

/** @param {string} part */
function decode(part) {
  return JSON.parse(Buffer.from(part, "base64url").toString())
}

/**
 * @param {Buffer} given
 * @param {Buffer} expected
 */
function isEqual(given, expected) {
  return given.length === expected.length && timingSafeEqual(given, expected)
}

/** @param {Message} message */
function isValid({ topic, event, payload }) {
  return typeof topic === "string" && typeof event === "string" && typeof payload === "object"
}

/** @param {number} status */
function refusal(status) {
  return new Response(null, { status })
}
