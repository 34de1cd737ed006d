// A feed with npm's `ws`. `feed_server.py` is the same with Python's `websockets`.
//
// A token is a number, a dash and the time at which it expires, in milliseconds. The server refuses an expired token
// with 401, and closes a connection with 4001 when its token expires. After "subscribe EUR" it sends "TOKEN 0",
// "TOKEN 1" and so on. It prints "listening PORT", "accepted TOKEN" and "subscribed TOKEN".

import { WebSocketServer } from "ws";

const INTERVAL_MS = 50;

/** @param {import("node:http").IncomingMessage} request */
const tokenOf = (request) => (request.headers.authorization ?? "").replace("Bearer ", "");

/** @param {string} token */
const millisLeft = (token) => Number(token.split("-")[1]) - Date.now();

/** @param {{ req: import("node:http").IncomingMessage }} info */
const verifyClient = ({ req }) => millisLeft(tokenOf(req)) > 0;

/**
 * @param {import("ws").WebSocket} socket
 * @param {import("node:http").IncomingMessage} request
 */
function serve(socket, request) {
  const token = tokenOf(request);
  console.log(`accepted ${token}`);
  socket.on("error", () => {});
  socket.on("message", (/** @type {Buffer} */ message) => {
    if (String(message) !== "subscribe EUR") return;
    console.log(`subscribed ${token}`);
    let number = 0;
    const timer = setInterval(() => {
      socket.send(`${token} ${number++}`);
      if (millisLeft(token) <= 0) socket.close(4001, "the token has expired");
    }, INTERVAL_MS);
    socket.on("close", () => clearInterval(timer));
  });
}

const server = new WebSocketServer({ host: "127.0.0.1", port: 0, verifyClient });
server.on("connection", serve);
server.on("listening", () => console.log(`listening ${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`));
