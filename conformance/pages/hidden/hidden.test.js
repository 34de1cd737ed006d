// Tests tabs that stay hidden for ten minutes, in a Chromium that throttles their timers as it does for users.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { launchChromium } from "../../kit/chromium.js";
import { holdAddress } from "../../kit/port.js";
import { Tab } from "../../kit/tab.js";
import { api, serve, sign } from "../../server/standalone/server.js";

const MINUTE_MS = 60_000;

/** Playwright passes these arguments, which turn the throttling off. */
const NO_THROTTLING = [
  "--disable-background-timer-throttling",
  "--disable-backgrounding-occluded-windows",
  "--disable-renderer-backgrounding",
];

/**
 * Runs in the page: joins an inbox over each transport, and measures how far apart the ticks of an interval are.
 * @param {{authToken: string, throttlesAll: boolean}} options Chromium spares timers that a message has started. With
 *   `throttlesAll`, these also wait for the next tick, as they might in another browser.
 */
async function openInboxes({ authToken, throttlesAll }) {
  const page = /** @type {any} */ (globalThis);
  /** @type {Map<number, {due: number, callback: () => void}>} */
  const timers = new Map();
  let tickedAt = Date.now();
  page.longestTickMs = 0;
  setInterval(() => {
    page.longestTickMs = Math.max(page.longestTickMs, Date.now() - tickedAt);
    tickedAt = Date.now();
    for (const [id, { due, callback }] of [...timers]) {
      if (due <= tickedAt && timers.delete(id)) callback();
    }
  }, 100);
  if (throttlesAll) {
    let ids = 0;
    page.setTimeout = (/** @type {() => void} */ callback, ms = 0) => {
      timers.set(++ids, { due: Date.now() + ms, callback });
      return ids;
    };
    page.clearTimeout = (/** @type {number} */ id) => timers.delete(id);
  }

  const { LongPoll, Socket } = await import(`${location.origin}/wingbeat.js`);
  page.closes = [];
  page.notifications = [];
  for (const transport of [WebSocket, LongPoll]) {
    const socket = new Socket("/socket", { authToken, transport });
    socket.onClose((/** @type {{code: number}} */ { code }) => page.closes.push(`${transport.name} ${code}`));
    socket.connect();
    const inbox = socket.channel("inbox:7", {}, { history: { last: 20 } });
    page.notifications.push(new Promise((resolve) => inbox.on("shipped", resolve)));
    await inbox.join().answer();
  }
}

/** Runs in the page. */
function report() {
  const { closes, longestTickMs } = /** @type {any} */ (globalThis);
  return { closes, longestTickMs, visibility: document.visibilityState };
}

test("a hidden tab stays connected, and gets a notification after a restart", { timeout: 20 * MINUTE_MS }, async (t) => {
  const flags = `--listen ${await holdAddress()} --allow inbox:{sub} --history inbox:*`;
  const start = () => serve(t, flags, { PORT: undefined });
  const server = await start();
  const browser = await launchChromium({ ignoreDefaultArgs: NO_THROTTLING });
  t.after(() => browser.close());
  const devtools = await browser.newBrowserCDPSession();
  const tabs = [];
  for (const throttlesAll of [false, true]) {
    const tab = await Tab.open(devtools, `${server.url}/ready`);
    await tab.evaluate(openInboxes, { authToken: sign({ sub: "7" }), throttlesAll });
    tabs.push(tab);
  }
  await Tab.open(devtools, "about:blank");

  await pause(10 * MINUTE_MS);
  for (const tab of tabs) {
    const { closes, longestTickMs, visibility } = await tab.evaluate(report);
    assert.equal(visibility, "hidden");
    assert.ok(longestTickMs > 0.9 * MINUTE_MS, `expected throttled timers, but the longest tick took ${longestTickMs} ms`);
    assert.deepEqual(closes, []);
  }

  await server.stop("SIGTERM");
  await api(await start(), "broadcast", { topic: "inbox:7", event: "shipped", payload: { order: 12 } });
  for (const tab of tabs) {
    const notifications = await tab.evaluate(() => Promise.all(/** @type {any} */ (globalThis).notifications));
    assert.deepEqual(notifications, [{ order: 12 }, { order: 12 }]);
    assert.equal((await tab.evaluate(report)).visibility, "hidden");
  }
});
