// Runs the scenario for pages that send against a project of `wingbeat new`, whose folder is in NEW_PROJECT.

import { test } from "node:test";

import { launchChromium } from "../../kit/chromium.js";
import { variable } from "../../kit/program.js";
import { checkSending, sendingLimit } from "../../kit/sending.js";
import { Project } from "./program.js";
import { enter, shows } from "./user.js";

test("the page of a new project sends each message once", sendingLimit, async (t) => {
  const browser = await launchChromium();
  t.after(() => browser.close());
  const program = await Project.start(t, variable("NEW_PROJECT"));
  await checkSending(t, browser, {
    open: async (page, role) => {
      await page.goto(program.url);
      await enter(page, role);
      await shows(page, "Connected");
    },
    untilReady: (page) => shows(page, "Connected"),
    kill: () => program.stop("SIGKILL"),
    restart: () => program.start(),
    field: (page) => page.getByRole("textbox", { name: "Message", exact: true }),
    button: (page) => page.getByRole("button", { name: "Send", exact: true }),
    shown: (page) => page.locator("#messages span").allTextContents(),
    pending: (page) => page.locator("#unsent p", { hasText: "Sending…" }).locator("span").allTextContents(),
  });
});
