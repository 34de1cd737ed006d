// Runs the programs under test: two servers that echo messages, one of them with HTTP/2, and the client that compares
// echoes.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";

import { Program, startReferenceApp, variable } from "../../kit/program.js";

/** Starts the reference app and returns the URL of its echo. @param {import("node:test").TestContext} t */
export const startEcho = async (t) => `ws://${(await startReferenceApp({ t })).address}/echo`;

/** Starts the app with HTTP/2. Returns its URLs, without and with TLS, and a function that stops it. */
export async function startHttp2App() {
  const app = new Program([variable("WINGBEAT_HTTP2_APP")]);
  const { clear, encrypted } = await app.untilPrintsJson();
  return { clear: `http://${clear}`, encrypted: `https://${encrypted}`, stop: () => app.stop() };
}

/**
 * Runs our client until it ends. Returns what it printed: the negotiated extensions, and the number of echoes.
 * @param {string} url
 * @param {string[]} options
 */
export async function runClient(url, options) {
  const { stdout } = await promisify(execFile)(variable("WINGBEAT_PEER_CLIENT"), [url, ...options]);
  const [, agreed, count] = /^agreed: (.*)\n(\d+) messages came back\n$/.exec(stdout) ?? assert.fail(stdout);
  return { agreed, count: Number(count) };
}
