// Tests the server's compression with the `WebSocket` of Firefox and WebKitGTK.

import { test } from "node:test";

import { checkCompressedEchoes } from "../../protocols/peers/standard-client.js";
import { Browser, ENGINES } from "./browser.js";

for (const [name, engine] of Object.entries(ENGINES)) {
  test(`${name}: messages of many sizes come back, compressed`, async (t) => {
    const browser = await Browser.start(t, engine);
    await checkCompressedEchoes(t, (script, input) => browser.run(script, input));
  });
}
