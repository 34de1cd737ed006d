// The scenario of every page that sends, with the page of examples/ai-chat.

import assert from "node:assert/strict";
import { after, test } from "node:test";

import { launchChromium } from "../../kit/chromium.js";
import { skipWithout } from "../../kit/installed.js";
import { checkSending, sendingLimit } from "../../kit/sending.js";
import { eventually } from "../../kit/wait.js";
import { buildExample, startExample } from "./example.js";

const ANSWER = "Because.";

buildExample();
const browser = await launchChromium();
after(() => browser.close());

test("the example sends each question once", { ...sendingLimit, skip: skipWithout("redis-server") }, async (t) => {
  const { backend, model } = await startExample(t);
  model.respond = (completion) => [completion.say(ANSWER), completion.finish()];
  await checkSending(t, browser, {
    async open(page) {
      await page.goto(`${backend.url}/?chat=one`);
      await page.getByRole("button", { name: "Log in as Ann" }).click();
      await page.getByLabel("Question").waitFor();
    },
    field: (page) => page.getByLabel("Question"),
    button: (page) => page.getByRole("button", { name: "Send" }),
    shown: (page) => page.locator(".user .text").allTextContents(),
    pending: async () => [],
    /** No question has stopped or replaced the answer to another, and none has two answers. */
    untilReady: (page) =>
      eventually("each question has its whole answer", async () => {
        const questions = await page.locator(".user").count();
        assert.deepEqual(await page.locator(".assistant .text").allTextContents(), Array(questions).fill(ANSWER));
        return page.getByRole("button", { name: "Regenerate" }).isVisible();
      }),
    // These cases need a queue of unsent messages. Here, the user retries, which interface.test.js covers.
    except: ["typing", "reply", "window", "cut", "reload", "kill"],
  });
});
