// A user of the inspector for tests: a page of Chromium, and methods for what a person does. `arrive` opens the page
// with a simulated server, `open` with a real one.

import { fileURLToPath } from "node:url";
import axe from "axe-core";

import { ORIGIN, SimulatedServer } from "./scripted.js";

const SCREENSHOTS = fileURLToPath(new URL("screenshots", import.meta.url));
export const WIDE = { width: 1440, height: 900 };
export const NARROW = { width: 360, height: 740 };

export class Onlooker {
  /** @type {string[]} errors of the page, and violations of its security policy */
  faults = [];

  /** @param {import("playwright-core").Page} page */
  constructor(page) {
    this.page = page;
    page.on("pageerror", (error) => this.faults.push(String(error)));
    page.on("console", (message) => {
      if (/Content Security Policy|Trusted/.test(message.text())) this.faults.push(message.text());
    });
  }

  /**
   * Opens the page, with a scripted server.
   * @param {import("playwright-core").Browser} browser
   * @param {string} [search] the query of the page's address
   * @param {import("playwright-core").BrowserContextOptions} [options]
   */
  static async arrive(browser, search = "", options = {}) {
    const context = await browser.newContext({ viewport: WIDE, ...options });
    const onlooker = new Onlooker(await context.newPage());
    const server = new SimulatedServer();
    await server.serve(onlooker.page);
    await onlooker.open(`${ORIGIN}/inspector${search}`);
    return { onlooker, server, page: onlooker.page };
  }

  /** @param {string} url */
  async open(url) {
    await this.page.goto(url);
    await this.page.getByRole("status").getByText("Connected", { exact: true }).waitFor();
  }

  get grid() {
    return this.page.getByRole("grid", { name: "Frames" });
  }

  get filter() {
    return this.page.getByRole("combobox", { name: "Filter" });
  }

  /** Returns the lines with this text. @param {string | RegExp} text */
  lines(text) {
    return this.grid.getByRole("row").filter({ hasText: text });
  }

  /** Waits until the page shows this count of lines. @param {string} words the text below the list */
  async counts(words) {
    await this.page.locator("#count").getByText(words).waitFor();
  }

  /** Returns the faults that axe finds in the current state of the page. */
  async violations() {
    await this.page.evaluate(axe.source);
    return this.page.evaluate(async () => {
      const { violations } = await /** @type {any} */ (window).axe.run(document, { resultTypes: ["violations"] });
      const where = (/** @type {any[]} */ nodes) =>
        nodes.map(({ html, failureSummary }) => `${html} ${failureSummary}`);
      return violations.map((/** @type {any} */ { id, nodes }) => [id, ...where(nodes)]);
    });
  }

  /** Returns the name of the element that has the focus. */
  async focused() {
    return this.page.evaluate(() => {
      const at = document.activeElement;
      const text = at?.matches("button") ? at.textContent?.trim() : at?.id;
      return at?.getAttribute("aria-label") ?? text ?? "";
    });
  }

  /** Waits until the element that matches `selector` has the focus. @param {string} selector */
  async focuses(selector) {
    await this.page.locator(`${selector}:focus`).waitFor();
  }

  /** @param {string} name */
  async screenshot(name) {
    await this.page.screenshot({ path: `${SCREENSHOTS}/${name}.png` });
  }
}
