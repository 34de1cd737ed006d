// A client that sends single frames, which browsers cannot do: fragments, and invalid frames.

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { connect } from "node:net";

const KEY = [0x37, 0xfa, 0x21, 0x3d];

/**
 * Encodes one masked frame.
 * @param {number} firstByte FIN, the reserved bits and the opcode
 * @param {string | ArrayLike<number>} payload
 */
export function encodeFrame(firstByte, payload) {
  const bytes = Buffer.from(payload);
  const head = [firstByte];
  if (bytes.length < 126) head.push(0x80 | bytes.length);
  else if (bytes.length < 65536) head.push(0x80 | 126, bytes.length >> 8, bytes.length & 255);
  else head.push(0x80 | 127, 0, 0, 0, 0, ...[24, 16, 8, 0].map((shift) => (bytes.length >> shift) & 255));
  return Buffer.concat([Buffer.from([...head, ...KEY]), bytes.map((byte, at) => byte ^ (KEY[at % 4] ?? 0))]);
}

export class RawClient {
  /** @param {import("node:net").Socket} socket */
  constructor(socket) {
    this.socket = socket;
  }

  /**
   * Opens a WebSocket.
   * @param {string} address
   * @param {string} path
   */
  static async open(address, path) {
    const { hostname, port } = new URL(`http://${address}`);
    const socket = connect(Number(port), hostname);
    await once(socket, "connect");
    const key = randomBytes(16).toString("base64");
    const fields = [
      "Upgrade: websocket",
      "Connection: Upgrade",
      `Sec-WebSocket-Key: ${key}`,
      "Sec-WebSocket-Version: 13",
    ];
    socket.write([`GET ${path} HTTP/1.1`, `Host: ${address}`, "User-Agent: raw/1.0", ...fields, "", ""].join("\r\n"));
    const [head] = await once(socket, "data");
    if (!`${head}`.startsWith("HTTP/1.1 101")) throw new Error(`${head}`);
    return new RawClient(socket);
  }

  /** Sends one frame; see `encodeFrame`. @param {number} firstByte @param {string} text */
  frame(firstByte, text) {
    this.socket.write(encodeFrame(firstByte, text));
  }

  /** Sends a text in three frames, with a Ping before the last. @param {string} text */
  fragments(text) {
    const third = Math.ceil(text.length / 3);
    this.frame(0x01, text.slice(0, third));
    this.frame(0x00, text.slice(third, 2 * third));
    this.frame(0x89, "here?");
    this.frame(0x80, text.slice(2 * third));
  }
}
