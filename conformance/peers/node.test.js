// Tests the server with Node's own `WebSocket`, which loses a message after one that ends with a final block.

import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";

import { PATIENCE } from "../kit/wait.js";
import { checkCompressedEchoes } from "./standard-client.js";

/** Node 20 has its `WebSocket` only with a flag, so the function runs in another process. */
async function runInNode(script, input) {
  const flags = ["--experimental-websocket", "--input-type=module"];
  const running = promisify(execFile)(process.execPath, flags, { timeout: PATIENCE });
  running.child.stdin.end(`console.log(JSON.stringify(await (${script})(${JSON.stringify(input)})));`);
  return JSON.parse((await running).stdout);
}

test("Node's own WebSocket: messages of many sizes come back, compressed", (t) => checkCompressedEchoes(t, runInNode));
