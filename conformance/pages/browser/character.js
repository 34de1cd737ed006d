// A user of the chat for tests: a page of Chromium with its own session and its own clock, and methods for what a
// person does. It finds fields and buttons by role and label, as a screen reader does, so tests also fail if a label is
// missing.

import { fileURLToPath } from "node:url";
import axe from "axe-core";

import { limit } from "../../kit/wait.js";

const SCREENSHOTS = fileURLToPath(new URL("screenshots", import.meta.url));
export const WIDE = { width: 1280, height: 800 };
export const NARROW = { width: 360, height: 740 };

/**
 * Returns what a page gets as `/wingbeat.js`: the served client, with timeouts that a busy machine cannot exceed.
 * Otherwise a slow reply would fail a push, and a slow handshake would move the page to long poll, which does not work
 * while the clock is stopped. Timeouts that the page sets itself stay.
 * @param {boolean} fallsBack whether the page keeps its time limit for the fallback to long poll
 */
const patientClient = (fallsBack) => `
  import * as served from "/wingbeat.js?served";
  export * from "/wingbeat.js?served";
  export class Socket extends served.Socket {
    constructor(url, options) {
      const ms = ${limit.timeout};
      super(url, { timeout: ms, connectTimeoutMs: ms, heartbeatTimeoutMs: ms, longpollerTimeout: ms, ...options });
      if (!${fallsBack}) this.longPollFallbackMs &&= ms;
    }
  }`;

/**
 * Returns the faults that axe finds in the current state of the page.
 * @param {Character} character
 */
export async function violations({ page }) {
  await page.evaluate(axe.source);
  return page.evaluate(async () => {
    const { violations } = await /** @type {any} */ (window).axe.run(document, { resultTypes: ["violations"] });
    const where = (/** @type {any[]} */ nodes) => nodes.map(({ html }) => html);
    return violations.map((/** @type {any} */ { id, nodes }) => [id, ...where(nodes)]);
  });
}

export class Character {
  /**
   * Opens the chat in a new session.
   * @param {import("playwright-core").Browser} browser
   * @param {string} url
   * @param {import("playwright-core").BrowserContextOptions & { fallsBack?: boolean }} [options] see `patientClient`
   */
  static async arrive(browser, url, { fallsBack = false, ...options } = {}) {
    const context = await browser.newContext({ viewport: WIDE, ...options });
    const client = { contentType: "text/javascript", body: patientClient(fallsBack) };
    await context.route("**/wingbeat.js", (route) => route.fulfill(client));
    // The clock runs normally until a test moves it.
    await context.clock.install();
    const character = new Character(await context.newPage());
    await character.page.goto(url);
    return character;
  }

  /**
   * Opens another tab for the same character. Like a duplicated tab, it has a copy of the tab's storage.
   * @param {string} [url] another address of the server, such as that of a proxy
   */
  async another(url = new URL(this.page.url()).origin) {
    const stored = await this.page.evaluate(() => Object.entries(sessionStorage));
    const tab = new Character(await this.page.context().newPage());
    await tab.page.goto(`${url}/page/wing.svg`);
    await tab.store(stored);
    await tab.page.goto(url);
    await tab.connected();
    await tab.joined();
    return tab;
  }

  /** Writes keys and values to the tab's storage. @param {[string, string][]} entries */
  store(entries) {
    return this.page.evaluate((entries) => {
      for (const [key, value] of entries) sessionStorage.setItem(key, value);
    }, entries);
  }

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

  get name() {
    return this.page.getByLabel("Name", { exact: true });
  }

  get message() {
    return this.page.getByRole("textbox", { name: "Message", exact: true });
  }

  get log() {
    return this.page.getByRole("log", { name: "Messages" });
  }

  /** The list of the shown topic's unsent messages. */
  get unsent() {
    return this.page.getByRole("list", { name: "Unsent" });
  }

  token() {
    return this.page.evaluate(() => sessionStorage.getItem("wingbeat.token"));
  }

  /** Logs out, and waits for the login form. */
  async logOut() {
    await this.page.getByRole("button", { name: "Log out" }).click();
    await this.name.waitFor();
  }

  /** Opens another topic. @param {string} name */
  async join(name) {
    await this.page.getByLabel("Another topic").fill(name);
    await this.page.keyboard.press("Enter");
    await this.page.getByRole("heading", { name, exact: true }).waitFor();
  }

  /** Returns the names of the joined topics. */
  topics() {
    return this.page.locator("#topics .name").allTextContents();
  }

  /** Returns the texts of the shown topic's messages. */
  texts() {
    return this.log.locator(".said .text").allTextContents();
  }

  /** @param {string} name */
  async logIn(name) {
    await this.name.fill(name);
    await this.page.getByRole("button", { name: "Enter" }).click();
  }

  /** Logs in, and waits until the page is in its topic. @param {string} name */
  async enter(name) {
    await this.logIn(name);
    await this.connected();
    await this.joined();
  }

  /**
   * Waits until the page has joined its topic for the first time, which is later than its connection. Before that, it
   * sends nothing about typing, and nobody's arrival is news.
   */
  async joined() {
    await this.page.locator("#people > :not([hidden])").getByText(/^\d+ here$/).waitFor({ state: "attached" });
  }

  /** Stops the clock of the page, so that no timer fires before the test moves or resumes the clock. */
  async stopClock() {
    const { clock } = this.page.context();
    const now = await this.page.evaluate(() => Date.now());
    // `pauseAt` fails if its time has passed when it arrives. A fixed time does not pass.
    await clock.setFixedTime(now);
    await clock.pauseAt(now);
    await clock.setSystemTime(now);
  }

  /** Lets the clock of the page run again. */
  async resumeClock() {
    await this.page.context().clock.resume();
  }

  /** Waits until the page says that it is connected. */
  async connected() {
    await this.page.getByRole("status").getByText("Connected", { exact: true }).waitFor();
  }

  /** Waits until the page says that it is reconnecting. */
  async lost() {
    await this.page.getByRole("status").getByText("Reconnecting", { exact: true }).waitFor();
  }

  /** Waits until the page shows this number of people. @param {number} count */
  async seesNumber(count) {
    await this.page.getByRole("heading", { name: `${count} here`, exact: true }).waitFor();
  }

  /** Waits until the list of people has this line. @param {string} line name and state, of letters only */
  async sees(line) {
    const lines = this.page.getByRole("list", { name: "Who is here" }).getByRole("listitem");
    await lines.filter({ hasText: new RegExp(`^${line}$`) }).waitFor();
  }

  /** Returns the list of people. */
  async people() {
    return this.page.getByRole("list", { name: "Who is here" }).getByRole("listitem").allTextContents();
  }

  /** @param {string} message */
  async say(message) {
    await this.message.fill(message);
    await this.page.getByRole("button", { name: "Send" }).click();
  }

  /** Sends a message that the server rejects, because it loses its text on the way. @param {string} message */
  async sayRejected(message) {
    await this.page.evaluate((message) => {
      const { send } = WebSocket.prototype;
      WebSocket.prototype.send = function (data) {
        send.call(this, `${data}`.replace(message, ""));
      };
    }, message);
    await this.say(message);
    await this.unsent.getByRole("listitem").filter({ hasText: message }).getByText(/^Not sent/).waitFor();
  }

  /** Waits until the page shows the login because the session has ended without a logout. */
  async sessionEnded() {
    await this.page.getByRole("alert").getByText(/^Your session has ended\./).waitFor();
  }

  /** Waits until a message is shown. @param {string} message */
  async reads(message) {
    await this.log.getByText(message, { exact: true }).waitFor();
  }

  /** Returns all messages on the page, in order. */
  async lines() {
    return this.log.locator("li.said").evaluateAll((lines) =>
      lines.map((line) => ({
        who: line.querySelector(".who")?.textContent,
        when: line.querySelector("time")?.dateTime,
        text: line.querySelector(".text")?.textContent,
        mine: line.querySelector(".you") !== null,
      })),
    );
  }

  /** @param {string} name */
  async screenshot(name) {
    await this.page.screenshot({ path: `${SCREENSHOTS}/${name}.png` });
  }
}
