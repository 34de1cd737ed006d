// Tests the example of the guide, and the size that the guide names.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { gzipSync } from "node:zlib";

import { FaultyProxy } from "../../kit/proxy.js";
import { checkField, checkUserText } from "../../kit/text.js";
import { limit } from "../../kit/wait.js";
import { app, openPage } from "./chromium.js";

const read = (path) => readFile(new URL(path, import.meta.url));

async function openExample(t, address) {
  const page = await openPage(t);
  const body = String(await read("example/index.html")).replace("127.0.0.1:4000", address);
  // The browser lets a page connect to this machine only if the page came from there, so the address stays the same.
  await page.evaluate((body) => {
    history.replaceState(null, "", "/wasm/example/");
    document.write(body);
    document.close();
  }, body);
  await status(page, "Connected");
  return page;
}

const status = (page, text) => page.getByRole("status").getByText(text).waitFor();

test("two pages of the example see each other's messages, also after a lost connection", limit, async (t) => {
  const relay = await FaultyProxy.start(app.port, t);
  const [ann, bob] = [await openExample(t, relay.address), await openExample(t, app.address)];
  relay.refuse();
  await status(ann, "Reconnecting");
  relay.restore();
  await status(ann, "Connected");
  for (const [page, text] of [[ann, "Hello <b>"], [bob, "Hi 🐦"]]) {
    await page.getByLabel("Message").fill(text);
    await page.getByRole("button").click();
    for (const reader of [ann, bob]) await reader.getByText(text).waitFor();
  }
  assert.deepEqual(await ann.getByRole("listitem").allTextContents(), ["Hello <b>", "Hi 🐦"]);
  await checkField(bob.getByLabel("Message"));
  const shout = (text) => bob.getByLabel("Message").fill(text).then(() => bob.getByRole("button").click());
  await checkUserText(ann, shout, { maxLength: 200 });
});

test("the example shows a message as unconfirmed until it comes back", limit, async (t) => {
  const relay = await FaultyProxy.start(app.port, t);
  const ann = await openExample(t, relay.address);
  relay.stall();
  await ann.getByLabel("Message").fill("Anybody?");
  await ann.getByRole("button").click();
  await ann.locator("#unconfirmed").getByText("Anybody?").waitFor();
  relay.restore();
  await ann.locator("#shouts").getByText("Anybody?").waitFor();
  assert.equal(await ann.locator("#unconfirmed li").count(), 0);
});

test("the example is as small as the guide says", async (t) => {
  const guide = String(await read("../../../docs/guide/channels-client.md"));
  const promised = Number(/less than (\d+) KiB with `gzip -9`/.exec(guide)?.[1]);
  const size = gzipSync(await read("example/pkg/example_bg.wasm"), { level: 9 }).length / 1024;
  t.diagnostic(`${size.toFixed(1)} KiB`);
  assert.ok(size < promised, `${size} KiB, but the guide says less than ${promised}`);
});
