// Drives Firefox or WebKitGTK through WebDriver. Playwright cannot, because it needs its own builds of them.

import { existsSync, readdirSync, realpathSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { pathOf } from "../../kit/installed.js";
import { holdPort } from "../../kit/port.js";
import { Program } from "../../kit/program.js";
import { eventually, PATIENCE } from "../../kit/wait.js";

/** The features of Firefox that call other hosts, or that would do so past its proxy. */
const SWITCHED_OFF = [
  "app.normandy.enabled",
  "app.shield.optoutstudies.enabled",
  "app.update.auto",
  "browser.newtabpage.enabled",
  "browser.region.update.enabled",
  "browser.safebrowsing.blockedURIs.enabled",
  "browser.safebrowsing.downloads.enabled",
  "browser.safebrowsing.malware.enabled",
  "browser.safebrowsing.phishing.enabled",
  "browser.search.update",
  "browser.topsites.contile.enabled",
  "datareporting.healthreport.uploadEnabled",
  "datareporting.policy.dataSubmissionEnabled",
  "datareporting.usage.uploadEnabled",
  "dom.push.connection.enabled",
  "extensions.blocklist.enabled",
  "extensions.getAddons.cache.enabled",
  "extensions.systemAddon.update.enabled",
  "extensions.update.enabled",
  "media.gmp-manager.updateEnabled",
  "network.captive-portal-service.enabled",
  "network.connectivity-service.enabled",
  "network.prefetch-next",
  "network.proxy.allow_bypass",
  "network.proxy.failover_direct",
  "toolkit.telemetry.enabled",
  "toolkit.telemetry.unified",
];

/** @typedef {{ command: string[], capabilities: object, env?: Record<string, string>, screen?: Program }} Driver */

/** @returns {Promise<Driver>} */
async function firefox() {
  // Nothing listens at this proxy, so Firefox reaches only this machine, for which it uses no proxy.
  const proxyPort = await holdPort();
  const prefs = {
    ...Object.fromEntries(SWITCHED_OFF.map((name) => [name, false])),
    "browser.download.alwaysOpenPanel": false,
    "network.dns.disablePrefetch": true,
    "network.trr.mode": 5,
    "network.proxy.type": 1,
    "network.proxy.http": "127.0.0.1",
    "network.proxy.http_port": proxyPort,
    "network.proxy.ssl": "127.0.0.1",
    "network.proxy.ssl_port": proxyPort,
  };
  return {
    command: [process.env.GECKODRIVER ?? pathOf("geckodriver"), "--websocket-port=0"],
    capabilities: { "moz:firefoxOptions": { binary: realpathSync(pathOf("firefox-esr")), args: ["-headless"], prefs } },
  };
}

/** @returns {Promise<Driver>} */
async function webKit() {
  const command = [pathOf("WebKitWebDriver")];
  const places = readdirSync("/usr/lib").flatMap((system) => ["4.1", "4.0"].map((api) => `/usr/lib/${system}/webkit2gtk-${api}/MiniBrowser`));
  // WebKitGTK has no headless mode.
  const xvfb = [pathOf("Xvfb"), "-displayfd", "1", "-nolisten", "tcp", "-screen", "0", "1440x900x24"];
  const screen = new Program(xvfb, { isQuiet: true, stopSignal: "SIGTERM" });
  return {
    command,
    capabilities: { "webkitgtk:browserOptions": { binary: places.find(existsSync), args: ["--automation"] } },
    env: { DISPLAY: `:${await screen.untilPrints(/^\d+$/)}`, NO_AT_BRIDGE: "1", WEBKIT_DISABLE_COMPOSITING_MODE: "1" },
    screen,
  };
}

export const ENGINES = { Firefox: firefox, WebKitGTK: webKit };

// A driver has its own process group, so it does not get the signals of the terminal. An exit stops it.
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => process.exit(1));

/** A browser with one tab. */
export class Browser {
  version = "";
  #url = "";

  /**
   * Starts a browser, which runs until the test ends.
   * @param {import("node:test").TestContext} t
   * @param {() => Promise<Driver>} engine one of `ENGINES`
   */
  static async start(t, engine) {
    const { command, capabilities, env, screen } = await engine();
    const home = await mkdtemp(join(tmpdir(), "wingbeat-browser-"));
    const port = await holdPort();
    const options = { env: { PATH: process.env.PATH, HOME: home, TMPDIR: home, ...env }, isQuiet: true, detached: true };
    const driver = new Program([...command, `--port=${port}`], options);
    // The processes of the browser are in the driver's group.
    const stop = () => driver.hasEnded || process.kill(-Number(driver.child.pid), "SIGKILL");
    process.prependOnceListener("exit", stop);
    t.after(async () => {
      stop();
      await Promise.all([driver.exited, screen?.stop()]);
      await rm(home, { recursive: true, force: true, maxRetries: 5 });
    });
    await driver.untilAccepts(port);
    const browser = new Browser();
    browser.#url = `http://127.0.0.1:${port}/session`;
    const timeouts = { implicit: PATIENCE, script: PATIENCE, pageLoad: PATIENCE };
    const session = await browser.#call("", { capabilities: { alwaysMatch: { ...capabilities, timeouts } } });
    browser.#url += `/${session.sessionId}`;
    browser.version = session.capabilities.browserVersion;
    return browser;
  }

  /** @param {string} url */
  open(url) {
    return this.#call("/url", { url });
  }

  /**
   * Runs a function in the page, and returns its result.
   * @param {(...args: any[]) => unknown} script
   * @param {...unknown} args
   */
  run(script, ...args) {
    return this.#call("/execute/sync", { script: `return (${script})(...arguments)`, args });
  }

  /** Waits until an element has this text. @param {string} selector @param {string} text */
  shows(selector, text) {
    const read = () => this.run((selector) => document.querySelector(selector)?.textContent, selector);
    return eventually(`${selector} shows "${text}"`, async () => {
      const shown = await read();
      if (!shown?.includes(text)) throw new Error(`it shows "${shown}"`);
      return shown;
    });
  }

  /** @param {string} selector */
  async click(selector) {
    await this.#call(`/element/${await this.#find(selector)}/click`, {});
  }

  /** @param {string} selector @param {string} text */
  async type(selector, text) {
    await this.#call(`/element/${await this.#find(selector)}/value`, { text });
  }

  /** Waits for an element, and returns its id. @param {string} selector */
  async #find(selector) {
    return Object.values(await this.#call("/element", { using: "css selector", value: selector }))[0];
  }

  /** @param {string} path @param {object} body @returns {Promise<any>} */
  async #call(path, body) {
    const headers = { "content-type": "application/json" };
    const response = await fetch(this.#url + path, { method: "POST", headers, body: JSON.stringify(body) });
    const { value } = await response.json();
    if (!response.ok) throw new Error(`expected that the browser carries out ${path}, but got ${value.error}: ${value.message}`);
    return value;
  }
}
