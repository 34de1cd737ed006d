// Tests how the chat draws what users write, and that the kit's checks of all pages find each fault.

import assert from "node:assert/strict";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { checkField, checkUserText } from "../../kit/text.js";
import { Character, NARROW } from "./character.js";
import { Server } from "./server.js";

const browser = await chromiumForFile();

test("the checks of users' text find each fault", async () => {
  const page = await browser.newPage({ viewport: NARROW });
  const name = page.locator("bdi");
  const write = (/** @type {string} */ text) => name.evaluate((element, text) => element.replaceChildren(text), text);
  const check = async (/** @type {string} */ fault, /** @type {import("../../kit/text.js").Rule[]} */ except = []) => {
    const style = `display: inline-block; overflow: clip; overflow-wrap: anywhere; ${fault}`;
    await page.setContent(`<!doctype html><input><p style="margin-top: 99px"><bdi style="${style}"></bdi> has left</p>`);
    await checkUserText(page, write, { maxLength: 100, except });
  };
  await check("");
  await assert.rejects(check("direction: ltr"), /"direction"/);
  await assert.rejects(check("overflow: visible"), /"accents"/);
  await assert.rejects(check("display: inline", ["accents"]), /"override"/);
  await assert.rejects(check("overflow-wrap: normal"), /"width"/);
  await assert.rejects(checkField(page.getByRole("textbox")), /does not end at the left/);
});

test("invisible characters are removed from pasted names, topics and messages", async (t) => {
  const ada = await Character.arrive(browser, (await Server.start(t)).url);
  await ada.enter("A\u00adda");
  await ada.page.getByLabel("Another topic").fill("kit\u00adchen\u200b");
  await ada.page.keyboard.press("Enter");
  await ada.say("\ufeffhy\u00adphen\u200bation\u2028👩\u200d🚀");
  await ada.log.locator(".said").waitFor();
  assert.deepEqual((await ada.lines()).map(({ who, text }) => [who, text]), [["Ada", "hyphenation\n👩\u200d🚀"]]);
  assert.deepEqual(await ada.topics(), ["global", "kitchen"]);
});

test("messages and names have their own direction, and stay in their place", async (t) => {
  const server = await Server.start(t);
  const ada = await Character.arrive(browser, server.url, { viewport: NARROW });
  await checkField(ada.name);
  await ada.enter("Ada");
  await checkField(ada.message);
  // The server removes overrides.
  await checkUserText(ada.page, (text) => ada.say(text).then(() => ada.reads(text)), { maxLength: 200, except: ["override"] });
  await ada.say("\u202eabc");
  await ada.reads("abc");
  assert.equal((await ada.texts()).at(-1), "abc");

  const [bert, other] = [await Character.arrive(browser, server.url), await Character.arrive(browser, server.url)];
  await bert.enter("Bert");
  await bert.page.getByLabel("Another topic").fill("names");
  await bert.page.keyboard.press("Enter");
  await other.page.goto(`${server.url}/#room=names`);
  await bert.joined();
  // The notice about typing stays while the clock stands.
  await bert.stopClock();
  const arrive = async (/** @type {string} */ name) => {
    if (await other.message.isVisible()) await other.page.getByRole("button", { name: "Log out" }).click();
    await bert.seesNumber(1);
    await other.enter(name);
    await other.say("Hello");
    await bert.log.getByText(name).waitFor();
    await other.message.fill("And");
    await bert.page.locator("#typing").getByText(name).waitFor();
    await bert.seesNumber(2);
  };
  await checkUserText(bert.page.locator("#logs, #typing, .here"), arrive, { except: ["override"] });
});
