// Runs the first example of the README: its server, its Python backend, its commands, and its page in a real browser.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { test } from "node:test";

import { launchChromium } from "../../kit/chromium.js";
import { holdPort } from "../../kit/port.js";
import { variable } from "../../kit/program.js";
import { eventually, limit } from "../../kit/wait.js";
import { makeClone, Reader } from "./reader.js";

process.env.PATH = [dirname(variable("WINGBEAT_BINARY")), process.env.PATH].join(delimiter);

/** Serves a page with this module on an origin of its own. @param {import("node:test").TestContext} t @param {string} code */
async function servePage(t, code) {
  const port = await holdPort();
  const server = createServer((_request, response) => {
    response.setHeader("Content-Type", "text/html").end(`<script type="module">${code}</script>`);
  });
  t.after(() => server.close());
  await new Promise((resolve) => server.listen(port, "127.0.0.1", () => resolve(undefined)));
  return `http://127.0.0.1:${port}`;
}

test("the README's page receives the last 20 notifications and then live ones", limit, async (t) => {
  const temporary = mkdtempSync(join(tmpdir(), "wingbeat-readme-"));
  t.after(() => rmSync(temporary, { recursive: true }));
  const port = await holdPort();
  const reader = new Reader(t, makeClone(temporary), "../../README.md", { 4000: port });
  /** @param {string} language */
  const example = (language) => reader.unused.find(({ info }) => info === language)?.code ?? assert.fail(`no ${language}`);

  await reader.run("python3 -m venv ../.venv\n../.venv/bin/pip install ./python");

  // The first line installs the binary. Each command runs in a new shell, so the secrets go through a file.
  const [, secrets, serve = "", ...sendAndJoin] = reader.take("wingbeat serve").split("\n");
  await reader.run(`${secrets}\nexport -p | grep ' WINGBEAT_' > .env`);
  await reader.start(`source .env\n${serve.replace(/&.*/, `--listen 127.0.0.1:${port}`)}`).untilListening();

  /** Runs the backend for these orders, and returns the token. @param {string[]} orders */
  function notify(...orders) {
    const code = orders.map((order) => example("python").replace(/\b12\b/, order));
    writeFileSync(join(reader.folder, "notify.py"), `${code.join("")}print(token)`);
    return reader.start("source .env\n../.venv/bin/python notify.py").untilPrints(/^ey.+/);
  }
  const token = await notify("10");

  const browser = await launchChromium();
  t.after(() => browser.close());
  const page = await browser.newPage();
  /** @type {string[]} */
  const lines = [];
  page.on("console", (message) => lines.push(message.text()));
  await page.goto(await servePage(t, `const token = "${token}";\n${example("js")}`));
  await eventually("the page has the missed notification", () => lines.length >= 1);

  await notify("11");
  const terminal = reader.start(`source .env\nexec </dev/null\n${sendAndJoin.join("\n")}`);
  await terminal.untilPrints(/^shipped .*12/);
  await eventually("the page has the live notifications", () => lines.length >= 3);
  assert.deepEqual(lines, ["Order 10 has shipped", "Order 11 has shipped", "Order 12 has shipped"]);

  const orders = Array.from({ length: 25 }, (_, index) => `${100 + index}`);
  await notify(...orders);
  await eventually("the page has all notifications", () => lines.length >= 3 + orders.length);
  lines.length = 0;
  await page.reload();
  await eventually("the page has the last notification", () => lines.includes("Order 124 has shipped"));
  assert.deepEqual(lines, orders.slice(-20).map((order) => `Order ${order} has shipped`));
});
