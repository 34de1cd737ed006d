// Tests the server and the page of the example `hello`.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { chromiumForFile } from "../../kit/chromium.js";
import { Program } from "../../kit/program.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { checkField, checkUserText } from "../../kit/text.js";
import { limit } from "../../kit/wait.js";
import { Character, NARROW } from "./character.js";

const inProject = (/** @type {string} */ path) => fileURLToPath(new URL(`../../../${path}`, import.meta.url));
const HELLO = process.env.HELLO_EXAMPLE ?? inProject("target/debug/examples/hello");

const browser = await chromiumForFile();

/** @param {import("node:test").TestContext} t */
const start = (t) => Program.start([HELLO], { t, env: { PORT: "0" }, isQuiet: true, listening: /listening address=(\S+)/ });

test("the page shows the text of a message that the server has not confirmed, and only of that", async (t) => {
  const proxy = await FaultyProxy.start((await start(t)).url, t);
  const { page, message } = await Character.arrive(browser, `http://${proxy.address}`);
  await message.fill("Heard");
  await message.press("Enter");
  await page.getByText("Heard").waitFor();
  // The reply to a message precedes the broadcast of the next one.
  await message.fill("Next");
  await message.press("Enter");
  await page.getByText("Next").waitFor();
  proxy.silence();
  await message.fill("Lost");
  await message.press("Enter");
  await page.clock.fastForward(limit.timeout);
  await page.getByText("Not confirmed: Lost").waitFor();
  assert.equal(await page.getByText("Not confirmed: Heard").count(), 0);
});

test("a message is sent with Enter, and not when its field loses the focus", async (t) => {
  const { page, message } = await Character.arrive(browser, (await start(t)).url);
  await message.fill("Half");
  await message.blur();
  assert.equal(await message.inputValue(), "Half");
  await message.fill("Whole");
  await message.press("Enter");
  await page.getByText("Whole").waitFor();
  assert.deepEqual(await page.locator("p").allTextContents(), ["Whole"]);
});

test("two windows read each other's messages", async (t) => {
  const { url } = await start(t);
  const shout = async (/** @type {Character} */ speaker, /** @type {string} */ text) => {
    await speaker.message.fill(text);
    await speaker.message.press("Enter");
    await speaker.page.getByText(text).waitFor();
  };
  const [ada, bert] = [await Character.arrive(browser, url, { viewport: NARROW, isMobile: true }), await Character.arrive(browser, url)];
  // Ada's own message shows that she has joined.
  await shout(ada, "Anybody here?");
  await shout(bert, "Yes, Bert.");
  await ada.page.getByText("Yes, Bert.").waitFor();
  await checkUserText(ada.page, (text) => shout(bert, text), { maxLength: 200 });
  await ada.screenshot("hello-narrow");
  await checkField(bert.message);
  assert.deepEqual([...ada.faults, ...bert.faults], []);
});
