// Tests the page with a real server: imported files, fragmented messages, and clients that use no WebSocket.

import assert from "node:assert/strict";
import { mkdtemp, open, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { chromiumForFile } from "../../kit/chromium.js";
import { RawClient } from "../../kit/raw.js";
import { App } from "./app.js";
import { Onlooker, WIDE } from "./onlooker.js";

const CHROMIUM_HAR = fileURLToPath(new URL("../../../crates/inspector/tests/fixtures/chromium.har", import.meta.url));

const browser = await chromiumForFile();

/** @param {import("node:test").TestContext} t @param {string} url */
async function look(t, url) {
  const onlooker = new Onlooker(await browser.newPage({ viewport: WIDE }));
  t.after(() => onlooker.page.close());
  await onlooker.open(url);
  return onlooker;
}

/** Imports a file, and returns what the page says about it. @param {Onlooker} onlooker @param {string} path */
async function upload({ page }, path) {
  await page.getByRole("button", { name: "Files…" }).click();
  await page.locator("#import").setInputFiles(path);
  const status = page.locator("#recording-status", { hasText: /^(?!Importing)./ });
  const words = await status.textContent({ timeout: 0 });
  await page.keyboard.press("Escape");
  return words ?? "";
}

test("a_browsers_har_has_no_invented_header", async (t) => {
  const app = await App.start(t);
  const onlooker = await look(t, app.inspector(app.app));
  assert.equal(await upload(onlooker, CHROMIUM_HAR), "1 socket read from chromium.har.");
  const line = onlooker.lines("phx_join");
  await line.click();
  assert.deepEqual(await line.locator(".bits, .wire").allTextContents(), ["", ""]);
  await onlooker.page.getByText("not its frame header").waitFor();
  assert.doesNotMatch((await onlooker.page.locator("#detail").textContent()) ?? "", /MASK|FIN|on the wire/);
  assert.deepEqual(onlooker.faults, []);
});

test("an_error_in_a_browsers_har_is_the_cause_of_the_end_and_no_violation", async (t) => {
  const app = await App.start(t);
  const onlooker = await look(t, app.inspector(app.app, "?filter=is:error"));
  await upload(onlooker, CHROMIUM_HAR);
  const line = onlooker.lines("the browser reported an error: Invalid frame header");
  await line.click();
  assert.deepEqual(await line.locator(".from, .kind, .tag").allTextContents(), ["", "end", ""]);
  await onlooker.page.locator("#detail").getByText("Invalid frame header").waitFor();
  await onlooker.counts("1 line");
  await onlooker.screenshot("browser-error-wide");
});

test("a_file_larger_than_any_message_is_imported_and_one_over_the_limit_is_rejected", async (t) => {
  const folder = await mkdtemp(join(tmpdir(), "inspector-"));
  t.after(() => rm(folder, { recursive: true }));
  const message = { type: "receive", time: 1, opcode: 2, data: Buffer.alloc(200_000, 255).toString("base64") };
  const entries = Array(8).fill({ _webSocketMessages: Array(32).fill(message) });
  const har = JSON.stringify({ log: { entries } });
  assert.ok(har.length > 64 << 20);
  await writeFile(join(folder, "large.har"), har);
  const sparse = await open(join(folder, "huge.har"), "w");
  await sparse.truncate(600 << 20);
  await sparse.close();

  const app = await App.start(t);
  const onlooker = await look(t, app.inspector(app.app, "?connection=99"));
  assert.match(await upload(onlooker, join(folder, "huge.har")), /too large: expected at most 536870912 bytes/);
  assert.equal(await upload(onlooker, join(folder, "large.har")), "8 sockets read from large.har.");
});

test("a_filter_finds_a_fragmented_message_and_exports_all_its_frames", async (t) => {
  const app = await App.start(t);
  const carl = await RawClient.open(app.proxy, "/socket/websocket?vsn=2.0.0&user=carl");
  t.after(() => carl.socket.destroy());
  carl.fragments('[null,"1","phoenix","heartbeat",{"say":"kettle"}]');
  const onlooker = await look(t, app.inspector(app.page, "?filter=opcode:text+kettle"));
  const { page } = onlooker;
  assert.equal(await onlooker.lines("3 frames").locator(".kind").textContent(), "text");
  await page.getByRole("button", { name: "Files…" }).click();
  await page.getByText("can reopen HAR and JSON lines, but not text").waitFor();
  await page.getByRole("radio", { name: "JSON lines" }).check();
  const download = page.waitForEvent("download");
  await page.getByRole("button", { name: "Export" }).click();
  const lines = (await readFile(await (await download).path(), "utf8")).trim().split("\n");
  const kinds = lines.map((line) => JSON.parse(line).kind);
  assert.deepEqual(kinds, ["open", "text", "continuation", "continuation"]);
});

test("long_polling_gets_a_hint_in_the_server_and_in_the_proxy", async (t) => {
  const app = await App.start(t);
  const onlookers = [await look(t, app.inspector(app.app)), await look(t, app.inspector(app.page))];
  await app.visit(browser, "ada", app.proxy);
  for (const { page } of onlookers) {
    await page.getByRole("option", { name: "1 /socket/websocket" }).waitFor();
    assert.equal(await page.getByText("uses long polling").isVisible(), false);
  }
  await (await fetch(`http://${app.proxy}/socket/longpoll?vsn=2.0.0&user=bob`)).text();
  for (const { page } of onlookers) await page.getByText("uses long polling").waitFor();
});
