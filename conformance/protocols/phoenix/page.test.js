// Tests our client when the browser hides its page, or keeps it in the back/forward cache and shows it again.

import assert from "node:assert/strict";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { referenceAppForFile } from "../../kit/program.js";
import { Tab } from "../../kit/tab.js";
import { limit } from "../../kit/wait.js";

const server = await referenceAppForFile();
const browser = await chromiumForFile({ ignoreDefaultArgs: ["--disable-back-forward-cache"] });
const devtools = await browser.newBrowserCDPSession();

/** Runs in the page: connects a socket and waits until it is open. */
async function connect({ name, options }) {
  const { Socket } = await import("/wingbeat.js");
  const socket = new Socket("/socket", { params: { uid: name }, reconnectAfterMs: () => 1, ...options });
  const happened = [];
  socket.onOpen(() => happened.push("open"));
  socket.onClose(() => happened.push("close"));
  globalThis[name] = { socket, happened };
  await new Promise((resolve) => {
    socket.onOpen(resolve);
    socket.connect();
  });
}

/** Runs in the page: waits until the socket has had this many events, and returns them. */
async function happened({ name, count }) {
  const { socket, happened } = globalThis[name];
  while (happened.length < count) {
    await new Promise((resolve) => {
      socket.onOpen(resolve);
      socket.onClose(resolve);
    });
  }
  return happened;
}

test("cl_j17_a_hidden_page_reconnects_unless_it_has_opted_out", limit, async () => {
  const tab = await Tab.open(devtools, `http://${server.address}/health`);
  await tab.evaluate(connect, { name: "patient", options: { reconnectWhenHidden: false } });
  await tab.evaluate(connect, { name: "restless" });
  const hidden = tab.evaluate(() => new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true })));
  await Tab.open(devtools, "about:blank");
  await hidden;
  for (const name of ["patient", "restless"]) {
    await fetch(`http://${server.address}/admin/disconnect?id=user_socket:${name}`, { method: "POST" });
  }
  // The connection that was lost last is open again. The other one would be, too, if its client had tried.
  assert.deepEqual(await tab.evaluate(happened, { name: "restless", count: 3 }), ["open", "close", "open"]);
  assert.deepEqual(await tab.evaluate(happened, { name: "patient", count: 2 }), ["open", "close"]);
  await devtools.send("Target.activateTarget", { targetId: tab.targetId });
  assert.deepEqual(await tab.evaluate(happened, { name: "patient", count: 3 }), ["open", "close", "open"]);
});

test("cl_j17_a_page_that_is_left_and_found_again_is_connected", limit, async () => {
  const tab = await Tab.open(devtools, `http://${server.address}/health`);
  await tab.evaluate(connect, { name: "left" });
  const { currentIndex, entries } = await tab.send("Page.getNavigationHistory");
  await tab.go("Page.navigate", { url: "about:blank" });
  // The browser does not load the page again, but shows it as it was.
  await tab.go("Page.navigateToHistoryEntry", { entryId: entries[currentIndex].id }, "Page.frameNavigated");
  assert.deepEqual(await tab.evaluate(happened, { name: "left", count: 3 }), ["open", "close", "open"]);
});
