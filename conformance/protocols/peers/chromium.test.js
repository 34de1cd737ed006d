// Tests the server with Chromium: a page sends messages and compares the echoes.

import { test } from "node:test";

import { launchChromium } from "../../kit/chromium.js";
import { checkCompressedEchoes } from "./standard-client.js";

test("Chromium: messages of many sizes come back, compressed", async (t) => {
  const browser = await launchChromium();
  t.after(() => browser.close());
  const page = await browser.newPage();
  await checkCompressedEchoes(t, (script, input) => page.evaluate(script, input));
});
