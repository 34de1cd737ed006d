// Tests the search of the manual: what it finds, and how a reader uses it.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { pathToFileURL } from "node:url";

import { chromiumForFile } from "../../kit/chromium.js";
import { FOLDER, serveBook } from "./book.js";

const browser = await chromiumForFile();
const book = await serveBook();

async function open(address) {
  const page = await browser.newPage();
  await page.goto(address);
  return page;
}

/** Enters a query, and returns the results. */
async function search(page, query) {
  await page.getByRole("searchbox").fill(query);
  await page.locator("[role=status]").getByText(`for “${query}”`).waitFor();
  return page.locator(".results a").evaluateAll((links) => links.map(({ pathname, text }) => ({ pathname, text })));
}

/** The names of the public setters, except those of the internal crates. */
function setters() {
  const listing = readFileSync(new URL("../../../docs/internals/public-api.txt", import.meta.url), "utf8");
  const found = listing.matchAll(/^(?!wingbeat_(?:base|engine|tls):).*::(with_\w+) fn$/gm);
  return [...new Set(Array.from(found, ([, name]) => name))];
}

test("a question finds its page among the first three results", async () => {
  const page = await open(`${book}index.html`);
  const lines = readFileSync(new URL("questions.txt", import.meta.url), "utf8").split("\n");
  const misses = [];
  for (const [question, expected] of lines.filter((line) => /^[^#]/.test(line)).map((line) => line.split(" = "))) {
    const found = (await search(page, question)).slice(0, 3).map(({ pathname }) => pathname.match(/([^/]*)\.html/)[1]);
    if (!expected.split(", ").some((name) => found.includes(name))) misses.push({ question, expected, found });
  }
  assert.deepEqual(misses, []);
});

test("each public setter is among the first three results, and the manual has the target of each synonym", async () => {
  const names = setters();
  assert.ok(names.length > 200, `found only ${names.length} setters`);
  const page = await open(`${book}index.html`);
  await search(page, "anything");
  const faults = await page.evaluate((names) => {
    const ranking = new Ranking(searchText);
    const sections = [...searchText.pages.flat(), ...searchText.items];
    const words = (address) => sections.find((section) => section[0] === address).join().split(/\W/);
    const isFound = (name) => ranking.search(name).slice(0, 3).some(({ address }) => words(address).includes(name));
    return {
      missed: names.filter((name) => !isFound(name)),
      withoutTarget: [...ranking.synonyms.values()].flat().filter((term) => !ranking.pages.fields.text.has(term)),
      malformed: [...ranking.synonyms.keys()].filter((term) => !/^\S+( \S+)?$/.test(term)),
    };
  }, names);
  assert.deepEqual(faults, { missed: [], withoutTarget: [], malformed: [] });
});

test("the keyboard is enough, and the way back leads to the results", async () => {
  const page = await open(`${book}index.html`);
  await page.keyboard.press("/");
  await page.keyboard.type("presence");
  await page.getByText("for “presence”").waitFor();
  const second = await page.locator(".results a").nth(1).getAttribute("href");
  for (const key of ["ArrowDown", "ArrowDown", "ArrowDown", "ArrowUp", "Enter"]) await page.keyboard.press(key);
  await page.waitForURL(second);
  assert.ok(await page.evaluate(() => CSS.highlights.get("found").size > 0), "the page marks the word");

  await page.goBack();
  await page.getByText("for “presence”").waitFor();
  await page.keyboard.press("Escape");
  await page.locator(".results a").first().waitFor({ state: "detached" });
  const next = await page.locator("[rel=next]").getAttribute("href");
  await page.keyboard.press("ArrowRight");
  await page.waitForURL(book + next);
});

test("a query stays text", async () => {
  const query = '"><img src=x id=injected> (__proto__ [constructor \\';
  const page = await open(`${book}index.html?${new URLSearchParams({ search: query, highlight: query })}`);
  await page.getByText(`for “${query}”`).waitFor();
  assert.equal(await page.locator("#injected").count(), 0);
});

test("the search says that it could not be loaded, and tries again", async () => {
  const page = await open(`${book}index.html`);
  await page.route("**/search-text.js", (route) => route.abort());
  await page.getByRole("searchbox").fill("room");
  await page.getByText("could not be loaded").waitFor();
  await page.unrouteAll();
  assert.notDeepEqual(await search(page, "rooms"), []);
});

test("Enter opens the first result, also in a book on the disk", async () => {
  const page = await open(pathToFileURL(`${FOLDER}/index.html`).href);
  await page.getByRole("searchbox").fill("Drain::with_batches");
  await page.keyboard.press("Enter");
  await page.locator("section:target").getByText("with_batches").waitFor();
});
