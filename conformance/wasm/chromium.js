// Runs the reference app and Chromium for the tests of one file, and opens pages that can load this folder.

import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { after, before } from "node:test";
import { fileURLToPath } from "node:url";

import { start } from "../phoenix/server.js";

/** Loads a package of the suite `phoenix`, whose server and proxies these tests use, too. */
export const requirePackage = createRequire(new URL("../package.json", import.meta.url));

export const limit = { timeout: 30_000 };

/** The options of the probe for each transport. */
export const TRANSPORTS = Object.entries({ WebSocket: {}, "long poll": { longPoll: true } });

/** The running reference app. */
export const app = { address: "", port: 0 };

/** @type {Awaited<ReturnType<typeof start>> | undefined} */
let server;
/** @type {import("playwright-core").Browser} */
let browser;

before(async () => {
  server = await start();
  app.address = server.address;
  app.port = Number(server.address.split(":")[1]);
  browser = await requirePackage("playwright-core").chromium.launch({
    executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
    args: ["--no-sandbox", "--disable-gpu", "--disable-background-networking", "--disable-component-update", "--disable-sync"],
  });
});

after(async () => {
  await browser?.close();
  await server?.stop();
});

/**
 * Opens a page of the reference app, in which `/wasm/` is this folder. The test fails if the page has an uncaught
 * exception, which includes a panic and the call of a dropped closure.
 * @param {import("node:test").TestContext} t
 */
export async function openPage(t) {
  const context = await browser.newContext();
  /** @type {string[]} */
  const faults = [];
  t.after(async () => {
    await context.close();
    assert.deepEqual(faults, []);
  });
  context.on("weberror", (fault) => faults.push(String(fault.error())));
  await context.route("**/wasm/**", (route) => {
    const file = new URL(route.request().url()).pathname.replace("/wasm/", "");
    return route.fulfill({ path: fileURLToPath(new URL(file, import.meta.url)) });
  });
  const page = await context.newPage();
  await page.goto(`http://${app.address}/health`);
  return page;
}

/**
 * The same as `openPage`, with the exports of `page.js` in the global `probe`.
 * @param {import("node:test").TestContext} t
 */
export async function openProbe(t) {
  const page = await openPage(t);
  await page.evaluate(async (path) => void Object.assign(globalThis, { probe: await import(path) }), "/wasm/page.js");
  return page;
}
