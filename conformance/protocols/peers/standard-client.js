// A run of messages for any client with the standard `WebSocket`: a browser, or Node.

import assert from "node:assert/strict";

import { startReferenceApp } from "../../kit/program.js";
import { messages } from "./payloads.js";

/** The paths of the reference app that echo, with and without context takeover. */
const PATHS = ["/echo", "/echo-without-takeover"];

/**
 * Checks that a client negotiates compression, with and without context takeover, and gets each message back.
 * @param {import("node:test").TestContext} t
 * @param {(script: typeof echoAll, input: object) => Promise<any>} run runs a function in the client
 */
export async function checkCompressedEchoes(t, run) {
  const { address } = await startReferenceApp({ t });
  const encoded = messages().map((message) =>
    typeof message === "string" ? { text: message } : { base64: Buffer.from(message).toString("base64") },
  );
  for (const path of PATHS) {
    const { extensions, ...result } = await run(echoAll, { url: `ws://${address}${path}`, encoded });
    // Firefox does not show the parameters, so `ws.test.js` checks those.
    assert.match(extensions, /^permessage-deflate/);
    assert.deepEqual(result, { count: encoded.length, code: 1000, wasClean: true });
  }
}

/**
 * Sends each message and compares the echo. It may run in a page, so it uses nothing else from this file.
 * @param {{ url: string, encoded: { text?: string, base64?: string }[] }} input
 */
async function echoAll({ url, encoded }) {
  const socket = new WebSocket(url);
  socket.binaryType = "arraybuffer";
  await new Promise((resolve, reject) => {
    socket.onopen = resolve;
    socket.onerror = () => reject(new Error("it did not open"));
  });
  const next = () =>
    new Promise((resolve, reject) => {
      socket.onmessage = (event) => resolve(event.data);
      socket.onclose = (event) => reject(new Error(`closed with ${event.code}`));
    });
  let count = 0;
  for (const { text = "", base64 } of encoded) {
    const bytes = base64 === undefined ? undefined : Uint8Array.from(atob(base64), (letter) => letter.charCodeAt(0));
    const echoed = next();
    socket.send(bytes ?? text);
    const data = await echoed;
    // Firefox runs this function in a sandbox with an `ArrayBuffer` of its own, so `instanceof` would fail.
    const same = bytes
      ? typeof data !== "string" && data.byteLength === bytes.length && new Uint8Array(data).every((byte, at) => byte === bytes[at])
      : data === text;
    if (!same) throw new Error(`message ${count} came back changed`);
    count += 1;
  }
  const closed = new Promise((resolve) => (socket.onclose = resolve));
  socket.close(1000, "enough");
  const { code, wasClean } = await closed;
  return { extensions: socket.extensions, count, code, wasClean };
}
