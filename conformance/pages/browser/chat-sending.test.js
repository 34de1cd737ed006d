// Runs the scenario for pages that send against the chat.

import { test } from "node:test";

import { launchChromium } from "../../kit/chromium.js";
import { checkSending, sendingLimit } from "../../kit/sending.js";
import { Character } from "./character.js";
import { Server } from "./server.js";

test("the chat sends each message once", sendingLimit, async (t) => {
  const browser = await launchChromium();
  t.after(() => browser.close());
  const server = await Server.start(t);
  await checkSending(t, browser, {
    open: async (page, role) => {
      await page.goto(server.url);
      await new Character(page).enter(role);
    },
    untilReady: (page) => page.getByRole("status").getByText("Connected", { exact: true }).waitFor(),
    renewsToken: true,
    kill: () => server.stop("SIGKILL"),
    restart: () => server.start(),
    field: (page) => page.getByRole("textbox", { name: "Message", exact: true }),
    button: (page) => page.getByRole("button", { name: "Send" }),
    shown: (page) => page.locator(".said .text").allTextContents(),
    pending: (page) => page.locator(".pending", { hasText: "Sending…" }).locator(".text").allTextContents(),
  });
});
