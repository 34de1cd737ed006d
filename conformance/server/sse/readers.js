// Three clients that follow a stream, each as its users would: `follow` in Chromium, curl, and a Python library.

import { once } from "node:events";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

import { launchChromium } from "../../kit/chromium.js";
import { pathOf } from "../../kit/installed.js";
import { Program } from "../../kit/program.js";

/** @typedef {import("node:test").TestContext} TestContext */
/** @typedef {{ topic: string, event: string, payload: any }} Envelope */

/**
 * @typedef {object} Options
 * @property {string} url the stream, without a token
 * @property {() => string} token only a page can take a promise
 * @property {(envelope: Envelope) => void} onEvent
 */

/** How long the loop around curl waits before the next request, in milliseconds. */
const CURL_DELAY = 200;

/** Runs `follow` in a page. @param {TestContext} t @param {Options} options */
export async function inChromium(t, { url, token, onEvent }) {
  const browser = await launchChromium();
  t.after(() => browser.close());
  const page = await browser.newPage();
  await page.goto(new URL("/ready", url).href);
  await page.exposeFunction("token", token);
  await page.exposeFunction("report", (/** @type {Envelope[]} */ envelopes) => envelopes.forEach(onEvent));
  await page.evaluate(
    async ({ module, url }) => {
      const { follow } = await import(module);
      /** @type {Envelope[]} one call for each event would keep the test busier than the servers */
      const unreported = [];
      const flush = () => Reflect.get(window, "report")(unreported.splice(0));
      follow(url, Reflect.get(window, "token"), (/** @type {Envelope} */ envelope) => {
        if (unreported.push(envelope) === 1) setTimeout(flush, 20);
      });
    },
    { module: "/wingbeat.js", url },
  );
}

/** Runs curl again and again, each time with the last id. @param {TestContext} t @param {Options} options */
export function withCurl(t, { url, token, onEvent }) {
  let lastId = "";
  async function request() {
    const headers = ["-H", `Authorization: Bearer ${token()}`, "-H", `Last-Event-ID: ${lastId}`];
    const curl = new Program([pathOf("curl"), "--silent", "--fail", "--no-buffer", ...headers, url]);
    /** @type {Record<string, string>} */
    let fields = {};
    curl.on("stdout", (/** @type {string} */ line) => {
      const [, name = "", value = ""] = /^(\w+): ?(.*)$/s.exec(line) ?? [];
      fields[name] = value;
      // Only the empty line completes an event. The id of an event that was cut off must not count.
      if (line !== "") return;
      lastId = fields.id ?? lastId;
      if (fields.data && !fields.event) onEvent(JSON.parse(fields.data));
      fields = {};
    });
    await once(curl.child, "close");
  }
  (async () => {
    // At the end of the test, the proxy closes the last request.
    while (!t.signal.aborted) await request().then(() => pause(CURL_DELAY));
  })();
}

/** Runs `reader.py`. @param {TestContext} t @param {Options} options */
export function inPython(t, { url, token, onEvent }) {
  const [python, script] = [join(import.meta.dirname, ".venv/bin/python"), join(import.meta.dirname, "reader.py")];
  new Program([python, script, `${url}&token=${token()}`], { t }).on("stdout", (line) => onEvent(JSON.parse(line)));
}
