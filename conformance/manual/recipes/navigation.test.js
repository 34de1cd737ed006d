// A site with real page loads, whose pages call `follow` as sse.md shows. Chromium keeps former pages in its
// back/forward cache, and has six connections to a host over HTTP/1.1.

import assert from "node:assert/strict";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { pathOf } from "../../kit/installed.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, serve } from "../../server/standalone/server.js";
import { block } from "./recipes.js";
import { startSite } from "./site.js";

// The headless shell has no back/forward cache.
const browser = await chromiumForFile({
  executablePath: pathOf("chromium"),
  ignoreDefaultArgs: ["--disable-back-forward-cache"],
});

/** The page logs its path with each message, and with each return from the cache. */
const PAGE = `<script type="module">
  const show = ({ state, text }) => (state ?? text) && console.log(location.pathname, state ?? text);
  addEventListener("pageshow", ({ persisted }) => persisted && show({ text: "restored" }));
  ${block("sse.md", "follow(").replace('"/wingbeat.js"', '"/live/wingbeat.js"').replace('"/socket/', '"/live/socket/')}
</script>`;

test("only the present page has a stream, and a page that returns gets what it has missed", limit, async (t) => {
  const server = await serve(t, "--allow orders:{sub} --history orders:*");
  const paths = Array.from({ length: 8 }, (_, index) => `/${index + 1}`);
  const site = await startSite(t, server.address, Object.fromEntries(paths.map((path) => [path, PAGE])));
  const page = await browser.newPage();
  await page.context().addCookies([{ name: "user", value: "7", url: site.url }]);
  const lines = [];
  // Playwright loses track of a page that returns from the cache, but the browser's own protocol does not.
  const session = await page.context().newCDPSession(page);
  session.on("Runtime.consoleAPICalled", ({ args }) => lines.push(args.map(({ value }) => value).join(" ")));
  await session.send("Runtime.enable");
  const run = (expression) => session.send("Runtime.evaluate", { expression, userGesture: true });
  const logs = (line) => eventually(`the page logs "${line}"`, () => lines.includes(line));
  const say = (text) => api(server, "broadcast", { topic: "orders:7", event: "said", payload: { text } });

  for (const path of paths) {
    await run(`location.assign("${site.url}${path}")`);
    await logs(`${path} new`);
  }
  await eventually("the former pages have closed their streams", () => site.openStreams === 1);
  await say("missed");
  await logs("/8 missed");

  await run("history.back()");
  await logs("/7 missed");
  await say("live");
  await logs("/7 live");
  const expected = ["/7 restored", "/7 recovered", "/7 missed", "/7 live"];
  assert.deepEqual(lines.slice(lines.indexOf(expected[0])), expected);
  assert.equal(site.tokenRequests, paths.length);
});
