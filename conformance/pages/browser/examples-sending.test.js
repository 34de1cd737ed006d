// Runs the shared scenario of sending against the examples `board` and `assistant`.

import { after, test } from "node:test";

import { launchChromium } from "../../kit/chromium.js";
import { checkSending, sendingLimit } from "../../kit/sending.js";
import { ASSISTANT, BOARD, newFile } from "./examples.js";
import { Server } from "./server.js";

/** @typedef {import("playwright-core").Page} Page */

const browser = await launchChromium();
after(() => browser.close());

/** Returns the part of an adapter that both examples share. @param {Server} server @param {string} hash */
function adapterFor(server, hash = "") {
  const untilReady = (/** @type {Page} */ page) => page.getByRole("status").getByText("Connected", { exact: true }).waitFor();
  return {
    open: (/** @type {Page} */ page) => page.goto(`${server.url}/${hash}`).then(() => untilReady(page)),
    untilReady,
    kill: () => server.stop("SIGKILL"),
    restart: () => server.start(),
    pending: (/** @type {Page} */ page) => page.locator("#unsent > *", { hasText: "Sending…" }).allTextContents(),
  };
}

test("the board adds each card once", sendingLimit, async (t) => {
  await checkSending(t, browser, {
    ...adapterFor(await Server.start(t, [BOARD, newFile()])),
    field: (page) => page.getByLabel("New card"),
    button: (page) => page.getByRole("button", { name: "Add card" }),
    shown: (page) => page.getByRole("article").evaluateAll((cards) => cards.map((card) => card.ariaLabel ?? "")),
  });
});

test("the assistant takes each message once", sendingLimit, async (t) => {
  await checkSending(t, browser, {
    ...adapterFor(await Server.start(t, [ASSISTANT, newFile()]), "#guest:1"),
    field: (page) => page.getByRole("textbox", { name: "Message" }),
    button: (page) => page.getByRole("button", { name: "Send" }),
    shown: (page) => page.locator("#turns .prompt").allTextContents(),
  });
});
