// Tests our client when the browser hides its page, or keeps it in the back/forward cache and shows it again.

import assert from "node:assert/strict";
import { test } from "node:test";

import { chromiumForFile } from "../kit/chromium.js";
import { referenceAppForFile } from "../kit/program.js";
import { limit } from "../kit/wait.js";

const server = await referenceAppForFile();
const browser = await chromiumForFile({ ignoreDefaultArgs: ["--disable-back-forward-cache"] });
const devtools = await browser.newBrowserCDPSession();

/** A tab that can be hidden. Pages that Playwright opens always count as visible. */
class Tab {
  #session;
  #calls = 0;

  static async open(url) {
    const tab = new Tab();
    tab.target = await devtools.send("Target.createTarget", { url: "about:blank" });
    tab.#session = (await devtools.send("Target.attachToTarget", { ...tab.target, flatten: false })).sessionId;
    await tab.send("Page.enable");
    await tab.go("Page.navigate", { url });
    return tab;
  }

  /** Calls a method of the developer tools, and returns its result. */
  async send(method, params) {
    const id = ++this.#calls;
    const answer = this.#hear((message) => message.id === id);
    await devtools.send("Target.sendMessageToTarget", { sessionId: this.#session, message: JSON.stringify({ id, method, params }) });
    const { error, result } = await answer;
    assert.equal(error, undefined);
    return result;
  }

  /** The same for methods that open another page. Waits for the event that reports it. */
  async go(method, params, event = "Page.loadEventFired") {
    const there = this.#hear((message) => message.method === event);
    await this.send(method, params);
    await there;
  }

  /** Returns the first message from the tab that `isWanted` accepts. */
  #hear(isWanted) {
    return new Promise((resolve) => {
      const hear = ({ sessionId, message }) => {
        if (sessionId !== this.#session || !isWanted(JSON.parse(message))) return;
        devtools.off("Target.receivedMessageFromTarget", hear);
        resolve(JSON.parse(message));
      };
      devtools.on("Target.receivedMessageFromTarget", hear);
    });
  }

  /** Runs the function in the page and returns what it resolves to. */
  async evaluate(act, argument) {
    const expression = `(${act})(${JSON.stringify(argument)})`;
    const { result, exceptionDetails } = await this.send("Runtime.evaluate", { expression, awaitPromise: true, returnByValue: true });
    assert.equal(exceptionDetails, undefined);
    return result.value;
  }
}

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

test("cl_j17_a_hidden_page_waits_and_a_seen_one_reconnects_at_once", limit, async () => {
  const tab = await Tab.open(`http://${server.address}/health`);
  await tab.evaluate(connect, { name: "patient" });
  await tab.evaluate(connect, { name: "restless", options: { reconnectWhenHidden: true } });
  const hidden = tab.evaluate(() => new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true })));
  await Tab.open("about:blank");
  await hidden;
  for (const name of ["patient", "restless"]) {
    await fetch(`http://${server.address}/admin/disconnect?id=user_socket:${name}`, { method: "POST" });
  }
  // The connection that was lost last is open again. The other one would be, too, if its client had tried.
  assert.deepEqual(await tab.evaluate(happened, { name: "restless", count: 3 }), ["open", "close", "open"]);
  assert.deepEqual(await tab.evaluate(happened, { name: "patient", count: 2 }), ["open", "close"]);
  await devtools.send("Target.activateTarget", tab.target);
  assert.deepEqual(await tab.evaluate(happened, { name: "patient", count: 3 }), ["open", "close", "open"]);
});

test("cl_j17_a_page_that_is_left_and_found_again_is_connected", limit, async () => {
  const tab = await Tab.open(`http://${server.address}/health`);
  await tab.evaluate(connect, { name: "left" });
  const { currentIndex, entries } = await tab.send("Page.getNavigationHistory");
  await tab.go("Page.navigate", { url: "about:blank" });
  // The browser does not load the page again, but shows it as it was.
  await tab.go("Page.navigateToHistoryEntry", { entryId: entries[currentIndex].id }, "Page.frameNavigated");
  assert.deepEqual(await tab.evaluate(happened, { name: "left", count: 3 }), ["open", "close", "open"]);
});
