// Launches Chromium. The variable CHROMIUM names another browser, such as the headless shell.

import { after, afterEach } from "node:test";
import { chromium } from "playwright-core";

import { PATIENCE } from "./wait.js";

/** With these options, Chromium connects only to the servers of the tests. */
const ARGS = [
  "--no-sandbox",
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
];

/**
 * Launches a browser, which the caller closes. In its pages, Playwright waits as long as the kit does.
 * @param {import("playwright-core").LaunchOptions} [options] `args` are added to those of the kit
 */
export async function launchChromium({ args = [], ...options } = {}) {
  const executablePath = process.env.CHROMIUM ?? "/usr/bin/chromium";
  const browser = await chromium.launch({ executablePath, args: [...ARGS, ...args], timeout: 3 * PATIENCE, ...options });
  // `newPage` calls `newContext`, too.
  const newContext = browser.newContext.bind(browser);
  browser.newContext = async (settings) => {
    const context = await newContext(settings);
    context.setDefaultTimeout(PATIENCE);
    return context;
  };
  return browser;
}

/**
 * Launches a browser for all tests of a file, and closes all pages after each test. Otherwise they would keep trying to
 * reach the server of that test.
 * @param {import("playwright-core").LaunchOptions} [options]
 */
export async function chromiumForFile(options) {
  const browser = await launchChromium(options);
  afterEach(() => Promise.all(browser.contexts().map((context) => context.close())));
  after(() => browser.close());
  return browser;
}
