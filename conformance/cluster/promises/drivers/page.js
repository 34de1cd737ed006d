// Runs a JavaScript client in a page of Chromium, with the browser's own WebSockets and requests.

import { readFile } from "node:fs/promises";

import { launchChromium } from "../../../kit/chromium.js";
import { keepPlace } from "../../../kit/clients.js";

/** @typedef {import("./script.js").Command} Command */

/** @type {Promise<import("playwright-core").BrowserContext> | undefined} all pages share one browser */
let context;

export const closeBrowser = async () => (await context)?.browser()?.close();

/** @param {string} code */
export const moduleOf = (code) => `data:text/javascript,${encodeURIComponent(code)}`;

/** @param {string} path */
export const moduleFrom = async (path) => moduleOf(await readFile(new URL(path, import.meta.url), "utf8"));

/** Opens a page whose origin is this node. @param {string} address */
export async function newPage(address) {
  context ??= launchChromium().then((browser) => browser.newContext());
  const page = await (await context).newPage();
  await page.goto(`http://${address}/health`);
  return page;
}

/** @param {string} [npmPackage] by default, the page loads our client from the node */
export function inPage(npmPackage) {
  return async (/** @type {import("./script.js").Options} */ { report, ...options }) => {
    const page = await newPage(options.address);
    await page.exposeFunction("report", report);
    const modules = [
      await moduleFrom("./script.js"),
      npmPackage ? await moduleFrom(`../../../node_modules/${npmPackage}/priv/static/phoenix.mjs`) : "/wingbeat.js",
      moduleOf(npmPackage ? `export ${keepPlace}` : ""),
    ];
    const driver = await page.evaluateHandle(
      async ({ modules, options }) => {
        const [{ drive }, library, { keepPlace }] = await Promise.all(modules.map((url) => import(url)));
        return drive({ library, WebSocket, keepPlace }, { ...options, report: Reflect.get(window, "report") });
      },
      { modules, options },
    );

    /** @type {Command[]} */
    const commands = [];
    let flushed = Promise.resolve();
    const flush = () => driver.evaluate((driver, commands) => commands.forEach(driver.run), commands.splice(0));
    return {
      /** The page gets the commands in order, and those of one burst together. @param {Command} command */
      run(command) {
        if (commands.push(command) === 1) flushed = flushed.then(flush);
      },
      stop: () => flushed.then(() => page.close()),
    };
  };
}
