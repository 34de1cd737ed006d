// Runs the first two examples of docs/guide/browser-client.md in Chromium, with the server flags that the page specifies.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { eventually, limit } from "../../kit/wait.js";
import { serve } from "../../server/standalone/server.js";
import { block, GUIDE } from "./recipes.js";
import { startSite } from "./site.js";

const guide = readFileSync(join(GUIDE, "browser-client.md"), "utf8");
const FLAGS = /started with\s+`(--allow [^`]+)`/.exec(guide)[1].replaceAll("'", "");
const FIRST = block("browser-client.md", 'push("typing"');
const WITH_REPLY = block("browser-client.md", "catch ({ status, response })");

const browser = await chromiumForFile();

/** Starts a server, and a site whose page runs both examples. The page logs "done" when it has the reply. */
async function start(t, flags) {
  const server = await serve(t, flags);
  const page = `<script type="module">
    const fetchToken = async () => (await (await fetch("/token")).json()).token;
    const show = (text) => console.log(text);
    ${FIRST.replace('"wingbeat"', '"/live/wingbeat.js"').replace("127.0.0.1:4000", server.address)}
    ${WITH_REPLY}
    console.log("done");
  </script>`;
  return startSite(t, server.address, { "/": page });
}

/** Opens the page as this user, and waits for its first log line. Returns the page's log, which keeps growing. */
async function visit(site, user) {
  const context = await browser.newContext();
  await context.addCookies([{ name: "user", value: user, url: site.url }]);
  const page = await context.newPage();
  const lines = [];
  page.on("console", (message) => message.type() === "log" && lines.push(message.text()));
  page.on("pageerror", (error) => lines.push(String(error)));
  await page.goto(site.url);
  await eventually(`the page of ${user} logs something`, () => lines.length > 0);
  return lines;
}

test("the first example's push reaches the other members, and the second gets its reply", limit, async (t) => {
  const site = await start(t, FLAGS);
  const ann = await visit(site, "ann");
  assert.deepEqual(ann, ["done"]);

  const bob = await visit(site, "bob");
  assert.deepEqual(bob, ["done"]);
  await eventually("Ann gets both pushes", () => ann.length >= 3);
  assert.deepEqual(ann, ["done", "bob typing", "bob say"]);
});

test("the second example shows why a push was rejected", limit, async (t) => {
  const site = await start(t, "--allow chat:*");
  const [reason] = await visit(site, "ann");
  assert.equal(reason, "missing the permission send in chat:1");
});
