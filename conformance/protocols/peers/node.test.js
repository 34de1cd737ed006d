// Tests the server with Node's own `WebSocket`, which loses a message after one that ends with a final block.

import { test } from "node:test";

import { limit } from "../../kit/wait.js";
import { checkCompressedEchoes } from "./standard-client.js";

test("Node's own WebSocket: messages of many sizes come back, compressed", limit, (t) =>
  checkCompressedEchoes(t, (script, input) => script(input)));
