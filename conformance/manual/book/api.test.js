// Tests the API docs in the manual: a reader gets from the guide into those of each language.

import assert from "node:assert/strict";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { serveBook } from "./book.js";

const browser = await chromiumForFile();
const book = await serveBook();

/** Opens the guide's page about the API docs, and follows links by their text. All that the pages load must be there. */
async function follow(...links) {
  const page = await browser.newPage();
  const faults = [];
  page.on("pageerror", (error) => faults.push(`${page.url()}: ${error}`));
  page.on("request", (request) => request.url().startsWith(book) || faults.push(`asks for ${request.url()}`));
  page.on("response", (response) => response.ok() || faults.push(`misses ${response.url()}`));
  await page.goto(`${book}api-docs.html`);
  for (const name of links) {
    await page.getByRole("link", { name, exact: true }).first().click();
    await page.waitForLoadState();
  }
  assert.deepEqual(faults, []);
  return page;
}

test("a Rust path in the guide leads to its method", async () => {
  const page = await follow("SocketOptions::with_idle_timeout");
  await page.locator("section:target").getByText("with_idle_timeout").waitFor();
});

test("rustdoc lists and finds only the crates that are meant for users", async () => {
  const page = await follow("wingbeat");
  const crates = page.locator("ul.crate a:visible");
  await crates.getByText("wingbeat_rooms").waitFor();
  assert.doesNotMatch((await crates.allTextContents()).join(), /bench|my_app|engine/);

  await page.goto(`${page.url()}?search=Options`);
  const results = page.locator(".search-results a:visible");
  await results.first().waitFor();
  for (const address of await results.evaluateAll((links) => links.map(({ href }) => href))) {
    assert.ok((await fetch(address)).ok, address);
  }
});

test("a JavaScript module leads to the docs of a function, and on to its options", async () => {
  const page = await follow("wingbeat/react", "useTopic", "TopicOptions");
  await page.locator(".tsd-member:has(#onload) .tsd-comment").first().waitFor();
});

test("a Python module leads to the docs of its classes, even of one that it imports on first use", async () => {
  const page = await follow("wingbeat.client", "wingbeat", "class AsyncApi");
  await page.locator(":target [id='AsyncApi.broadcast'] .docstring").waitFor();
});

test("the old address of the API names leads to the API docs", async () => {
  const page = await browser.newPage();
  await page.goto(`${book}api.html`, { waitUntil: "commit" });
  await page.waitForURL(`${book}api-docs.html`);
});
