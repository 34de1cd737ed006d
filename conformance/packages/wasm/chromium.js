// Runs the reference app and Chromium for the tests of one file, and opens pages that can load this folder.

import assert from "node:assert/strict";
import { once } from "node:events";
import { after } from "node:test";
import { fileURLToPath } from "node:url";
import { chromium } from "playwright-core";

import { launchChromium } from "../../kit/chromium.js";
import { holdPort } from "../../kit/port.js";
import { referenceAppForFile } from "../../kit/program.js";

/** The options of the probe for each transport. */
export const TRANSPORTS = Object.entries({ WebSocket: {}, "long poll": { longPoll: true } });

export const app = await referenceAppForFile();
const browser = await launchChromium();
after(() => browser.close());

/**
 * Returns a context whose pages can be frozen. A visible page ignores the command to freeze, and Playwright keeps each
 * page visible by emulating focus. So this connection turns that emulation off.
 * @param {import("node:test").TestContext} t
 */
export async function freezableContext(t) {
  const port = await holdPort();
  const own = await launchChromium({ args: [`--remote-debugging-port=${port}`] });
  t.after(() => own.close());
  const { webSocketDebuggerUrl } = await (await fetch(`http://127.0.0.1:${port}/json/version`)).json();
  const socket = new WebSocket(webSocketDebuggerUrl);
  await once(socket, "open");
  /** @type {import("playwright-core").ConnectOverCDPTransport} */
  const transport = {
    send(/** @type {any} */ message) {
      if (message.method === "Emulation.setFocusEmulationEnabled") message.params.enabled = false;
      socket.send(JSON.stringify(message));
    },
    close: () => socket.close(),
  };
  socket.onmessage = ({ data }) => transport.onmessage?.(JSON.parse(data));
  socket.onclose = () => transport.onclose?.();
  const attached = await chromium.connectOverCDP(transport, { noDefaults: true });
  return attached.contexts()[0];
}

/**
 * Opens a page of the reference app, in which `/wasm/` is this folder. The test fails if the page has an uncaught
 * exception, which includes a panic and the call of a dropped closure.
 * @param {import("node:test").TestContext} t
 * @param {import("playwright-core").BrowserContext} [given]
 */
export async function openPage(t, given) {
  const context = given ?? (await browser.newContext());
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
 * @param {import("playwright-core").BrowserContext} [context]
 */
export async function openProbe(t, context) {
  const page = await openPage(t, context);
  await page.evaluate(async (path) => void Object.assign(globalThis, { probe: await import(path) }), "/wasm/page.js");
  return page;
}
