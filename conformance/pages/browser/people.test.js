// Tests the list of people, the notice that somebody is typing, and the status `away`. The tests do not wait: they move
// the clock of a page forward.

import assert from "node:assert/strict";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { Character, NARROW } from "./character.js";
import { Server } from "./server.js";

const browser = await chromiumForFile();

const MINUTE = 60_000;

/** How long the server keeps the presence of a connection that has ended. */
const LINGER_MS = 5000;

/**
 * Starts a server with Ada and Bert, who see each other.
 * @param {import("node:test").TestContext} t
 */
async function twoCharacters(t) {
  const server = await Server.start(t);
  const [ada, bert] = [await Character.arrive(browser, server.url), await Character.arrive(browser, server.url)];
  await ada.enter("Ada");
  await bert.enter("Bert");
  await Promise.all([ada.seesNumber(2), bert.seesNumber(2)]);
  return { server, ada, bert };
}

/**
 * Moves the clock of a page forward.
 * @param {Character} character
 * @param {number} milliseconds
 */
const pass = (character, milliseconds) => character.page.context().clock.fastForward(milliseconds);

/** @param {Character} character the page that must announce this news to screen readers @param {string} news */
const hears = (character, news) => character.page.locator("#news").getByText(news, { exact: true }).waitFor();

/** @param {Character} character @param {string} words */
const readsOfTyping = (character, words) => character.page.locator("#typing").getByText(words, { exact: true }).waitFor();

/** @param {Character} character */
const typingWords = (character) => character.page.locator("#typing").textContent();

test("who is in a topic is listed, oneself first, and news of it can be heard", async (t) => {
  const { server, ada, bert } = await twoCharacters(t);
  assert.deepEqual(await ada.people(), ["Ada you", "Bert"]);
  assert.deepEqual(await bert.people(), ["Bert you", "Ada"]);
  await hears(ada, "Bert came in.");
  assert.equal(await bert.page.locator("#news").textContent(), "", "who was there before is no news");

  const zoe = await Character.arrive(browser, server.url);
  await zoe.enter("<i>Zoë</i> & Co");
  await ada.seesNumber(3);
  assert.deepEqual(await ada.people(), ["Ada you", "<i>Zoë</i> & Co", "Bert"].sort((one, other) =>
    Number(other.endsWith("you")) - Number(one.endsWith("you")) || one.localeCompare(other)));
  assert.equal(await ada.page.locator("#people i").count(), 0, "names are text");
  await zoe.page.getByRole("button", { name: "Log out" }).click();
  await hears(ada, "<i>Zoë</i> & Co left.");
  await ada.seesNumber(2);
  assert.deepEqual([...ada.faults, ...bert.faults, ...zoe.faults], []);
});

test("each topic has its own people", async (t) => {
  const { ada, bert } = await twoCharacters(t);
  await ada.page.getByLabel("Another topic").fill("kitchen");
  await ada.page.getByRole("button", { name: "Join", exact: true }).click();
  await ada.seesNumber(1);
  assert.deepEqual(await ada.people(), ["Ada you"]);
  assert.deepEqual(await bert.people(), ["Bert you", "Ada"], "she is in both");
  await ada.page.getByRole("button", { name: "Leave global" }).click();
  await bert.seesNumber(1);
});

test("one with several tabs is one, and gone when the last of them is closed", async (t) => {
  const { ada, bert } = await twoCharacters(t);
  const tab = await bert.another();
  await tab.seesNumber(2);
  assert.deepEqual(await tab.people(), ["Bert you", "Ada"]);
  assert.deepEqual(await ada.people(), ["Ada you", "Bert"]);
  await bert.page.getByRole("button", { name: "Leave global" }).click();
  // If that had removed Bert from the list, Ada's page would show that before this message.
  await tab.say("Still here.");
  await ada.reads("Still here.");
  assert.deepEqual(await ada.people(), ["Ada you", "Bert"]);
  await tab.page.close();
  await ada.seesNumber(1);
  await hears(ada, "Bert left.");
});

test("who loads the page again was never gone", async (t) => {
  const { ada, bert } = await twoCharacters(t);
  await hears(ada, "Bert came in.");
  await ada.page.evaluate(() => {
    const news = /** @type {HTMLElement} */ (document.getElementById("news"));
    /** @type {(string | null)[]} */
    const heard = [];
    Object.assign(window, { heard });
    new MutationObserver(() => heard.push(news.textContent)).observe(news, { childList: true });
  });
  const began = performance.now();
  await bert.page.reload();
  await bert.seesNumber(2);
  const awayMs = performance.now() - began;
  await bert.say("Was I away?");
  await ada.reads("Was I away?");
  await ada.sees("Bert");
  assert.deepEqual(await ada.people(), ["Ada you", "Bert"]);
  const heard = await ada.page.evaluate(() => /** @type {any} */ (window).heard);
  // After a reload that was slower than the server waits, it is right to announce Bert.
  if (awayMs < LINGER_MS) assert.deepEqual(heard, []);
  else t.diagnostic(`the reload took ${Math.round(awayMs)} ms, so the news were not checked`);
});

test("who types is seen to, for a few seconds or until it is said", async (t) => {
  const { ada, bert } = await twoCharacters(t);
  await Promise.all([ada.stopClock(), bert.stopClock()]);
  await bert.message.pressSequentially("Well");
  await readsOfTyping(ada, "Bert is typing");
  assert.equal(await typingWords(bert), "", "one knows it of oneself");
  await pass(ada, 4000);
  assert.equal(await typingWords(ada), "");

  // A page that continues typing repeats the notice, but not for each letter.
  await pass(bert, 2000);
  await bert.message.pressSequentially(", ");
  await readsOfTyping(ada, "Bert is typing");
  await bert.page.getByRole("button", { name: "Send" }).click();
  await ada.reads("Well,");
  assert.equal(await typingWords(ada), "");
  // After a message is sent, typing is announced again at once.
  await bert.message.pressSequentially("a");
  await readsOfTyping(ada, "Bert is typing");
  await bert.page.getByRole("button", { name: "Log out" }).click();
  await ada.seesNumber(1);
  assert.equal(await typingWords(ada), "", "who has gone types no more");
});

test("several who type are told of together", async (t) => {
  const { server, ada, bert } = await twoCharacters(t);
  await ada.stopClock();
  await bert.message.pressSequentially("x");
  await readsOfTyping(ada, "Bert is typing");
  for (const [name, words] of [["Carl", "Bert and Carl are typing"], ["Dora", "3 people are typing"]]) {
    const other = await Character.arrive(browser, server.url, { viewport: NARROW });
    await other.enter(`${name}`);
    await other.message.pressSequentially("x");
    await readsOfTyping(ada, `${words}`);
  }
  await pass(ada, 4000);
  assert.equal(await typingWords(ada), "");
});

test("who does nothing for a minute is away, until the next sign of life", async (t) => {
  const { ada, bert } = await twoCharacters(t);
  // The minute begins with this sign of life, however long the login took.
  await bert.stopClock();
  await bert.page.mouse.move(80, 80);
  await pass(bert, MINUTE - 5000);
  await bert.page.mouse.move(100, 100);
  await bert.page.mouse.move(120, 120);
  await pass(bert, MINUTE - 5000);
  await bert.say("Not away.");
  await ada.reads("Not away.");
  assert.deepEqual(await ada.people(), ["Ada you", "Bert"]);

  await bert.resumeClock();
  await pass(bert, MINUTE);
  await ada.sees("Bert away");
  await bert.sees("Bert you away");
  // Another tab of the same person is active.
  const tab = await bert.another();
  await ada.sees("Bert");
  await tab.page.close();
  await ada.sees("Bert away");
  await bert.page.mouse.move(200, 200);
  await ada.sees("Bert");
});

test("who hides the page for a minute is away, and who comes back to it is not", async (t) => {
  const { ada, bert } = await twoCharacters(t);
  const hide = (/** @type {boolean} */ hidden) =>
    bert.page.evaluate((hidden) => {
      Object.defineProperty(document, "hidden", { value: hidden, configurable: true });
      Object.defineProperty(document, "visibilityState", { value: hidden ? "hidden" : "visible", configurable: true });
      document.dispatchEvent(new Event("visibilitychange"));
    }, hidden);
  await hide(true);
  await pass(bert, MINUTE);
  await ada.sees("Bert away");
  await hide(false);
  await ada.sees("Bert");
});

test("who is away stays so over a lost connection", async (t) => {
  const { server, ada, bert } = await twoCharacters(t);
  await pass(bert, MINUTE);
  await ada.sees("Bert away");
  await server.stop("SIGKILL");
  await Promise.all([ada.lost(), bert.lost()]);
  await server.start();
  await Promise.all([ada.connected(), bert.connected()]);
  // Until Ada has joined again, her page shows the old list.
  await ada.say("Back.");
  await ada.reads("Back.");
  await ada.seesNumber(2);
  await ada.sees("Bert away");
  assert.deepEqual(await ada.people(), ["Ada you", "Bert away"]);
});
