// Tests the pages of the manual: they fit a phone, axe finds no fault, and old addresses lead on.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";

import { NARROW, violations, WIDE } from "../../pages/browser/character.js";
import { chromiumForFile } from "../../kit/chromium.js";
import { FOLDER, serveBook } from "./book.js";

const browser = await chromiumForFile();
const book = await serveBook();

const files = readdirSync(FOLDER).filter((name) => name.endsWith(".html"));
const isPage = (name) => readFileSync(`${FOLDER}/${name}`, "utf8").includes("<article>");

test("on a phone, no page and no table scrolls sideways, and no page fails or asks another host", async () => {
  const page = await browser.newPage({ viewport: NARROW });
  const faults = [];
  page.on("pageerror", (error) => faults.push(`${page.url()}: ${error}`));
  await page.route((url) => !url.href.startsWith(book), (route) => {
    faults.push(`${page.url()} asks for ${route.request().url()}`);
    return route.abort();
  });
  for (const name of files.filter(isPage)) {
    await page.goto(book + name);
    const tooWide = await page.locator("html, .table-wrapper").evaluateAll((boxes) =>
      boxes.filter((box) => box.scrollWidth > box.clientWidth).map((box) => box.textContent.slice(0, 60)),
    );
    faults.push(...tooWide.map((text) => `${name} is too wide: ${text}`));
  }
  assert.deepEqual(faults, []);
});

test("a stacked table stays a table, and gets its columns back on a wide page", async () => {
  const page = await browser.newPage({ viewport: NARROW });
  await page.goto(`${book}limits.html`);
  const table = page.locator(".stacked").first();
  assert.match(await table.ariaSnapshot(), /^- table.*- columnheader.*- row.*- cell/s);
  await page.setViewportSize(WIDE);
  await table.waitFor({ state: "detached" });
});

for (const [colorScheme, viewport] of [["light", WIDE], ["dark", NARROW]]) {
  test(`axe finds no fault: ${colorScheme}, ${viewport.width} pixels`, async () => {
    const page = await browser.newPage({ colorScheme, viewport });
    for (const name of ["coming-from-phoenix.html", "sse.html", "index.html"]) {
      await page.goto(book + name);
      assert.deepEqual(await violations({ page }), [], name);
    }
    await page.getByRole("searchbox").fill("with_history");
    await page.locator(".results a").first().focus();
    assert.deepEqual(await violations({ page }), [], "search results");
  });
}

test("on a phone, a button opens the contents, with the sections of this page", async () => {
  const page = await browser.newPage({ viewport: NARROW });
  await page.goto(`${book}limits.html`);
  await page.getByRole("button", { name: "Contents" }).click();
  const contents = page.getByRole("navigation", { name: "Contents" });
  await contents.locator("[aria-current] + .sections a").last().click();
  await contents.waitFor({ state: "hidden" });
  await page.locator("h2:target").waitFor();
});

test("an old address leads to its target in book.toml, and keeps its own anchor", async () => {
  const page = await browser.newPage();
  const settings = readFileSync(new URL("../../../docs/book.toml", import.meta.url), "utf8");
  const [, name, target, anchor] = settings.match(/^"\/(.*)" = "(.*)(#.*)"$/m);
  for (const [old, expected] of [["", anchor], ["#own", "#own"]]) {
    await page.goto(book + name + old, { waitUntil: "commit" });
    await page.waitForURL(book + target + expected);
  }
});
