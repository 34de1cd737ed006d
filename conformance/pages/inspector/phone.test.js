// Tests the page on a phone, upright and on its side.

import assert from "node:assert/strict";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { RawClient } from "../../kit/raw.js";
import { App } from "./app.js";
import { NARROW, Onlooker } from "./onlooker.js";

const browser = await chromiumForFile();

const TOUCH = { hasTouch: true, isMobile: true };
const SIDEWAYS = { width: 720, height: 360 };

test("choosing_a_tab_closes_the_list_of_sockets", async () => {
  for (const viewport of [NARROW, SIDEWAYS]) {
    const { page } = await Onlooker.arrive(browser, "", { viewport, ...TOUCH });
    const menu = page.getByRole("button", { name: "Sockets", exact: true });
    // The first tab is already the chosen one.
    for (const name of ["Frames", "Topics", "Rates", "Faults"]) {
      await menu.tap();
      await page.locator("#side").waitFor();
      await page.getByRole("tab", { name }).tap();
      assert.equal(await page.locator("#side").isVisible(), false, name);
      await page.getByRole("tabpanel", { name }).tap({ trial: true });
    }
    await menu.tap();
    await page.keyboard.press("/");
    await page.locator("#filter:focus").waitFor();
  }
});

test("a_close_is_named_where_the_list_has_no_column_for_the_kind", async (t) => {
  const app = await App.start(t);
  const client = await RawClient.open(app.app, "/socket/websocket?vsn=2.0.0&user=carl");
  t.after(() => client.socket.destroy());
  client.frame(0x88, "");
  client.socket.resume();
  const onlooker = new Onlooker(await browser.newPage({ viewport: NARROW, ...TOUCH }));
  t.after(() => onlooker.page.close());
  await onlooker.open(app.inspector(app.app));
  await onlooker.lines("by the client").waitFor();
  await onlooker.screenshot("close-narrow");
  assert.match(await onlooker.lines("without a code").first().ariaSnapshot(), /close without a code/);
});

for (const [input, options] of Object.entries({ touch: TOUCH, mouse: {} })) {
  test(`a_low_window_shows_at_least_four_lines_with_${input}`, async () => {
    for (const search of ["", "?connection=1"]) {
      const { onlooker, page } = await Onlooker.arrive(browser, search, { viewport: SIDEWAYS, ...options });
      const line = page.locator("#lines .line").last();
      await line.waitFor();
      if (search) await page.getByRole("button", { name: "Send…" }).waitFor();
      await onlooker.screenshot(`sideways-${input}${search ? "-socket" : ""}`);
      const lines = await page.evaluate(() => {
        const height = (/** @type {string} */ selector) =>
          document.querySelector(selector)?.getBoundingClientRect().height ?? Number.NaN;
        return (height("#grid") - height("#headings")) / height("#lines .line");
      });
      assert.ok(lines >= 4, `${lines} lines`);
      assert.deepEqual(await onlooker.violations(), []);
      for (const viewport of [SIDEWAYS, { width: 932, height: 430 }, { width: 568, height: 320 }]) {
        await page.setViewportSize(viewport);
        const size = await page
          .locator("html")
          .evaluate((html) => ({ width: html.scrollWidth, height: html.scrollHeight }));
        assert.deepEqual(size, viewport, "the page itself does not scroll");
      }
      await onlooker.screenshot(`sideways-small-${input}${search ? "-socket" : ""}`);
    }
  });
}
