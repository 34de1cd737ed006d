// Runs the page and the React hook of docs/guide/send-queue.md in Chromium.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { build } from "vite";

import { SendQueue } from "../../../js/wingbeat.js";
import { chromiumForFile } from "../../kit/chromium.js";
import { eventually, limit } from "../../kit/wait.js";
import { block, createApplication, GUIDE } from "./recipes.js";

const PAGE = /^```html\n(.*?)^```/ms.exec(readFileSync(join(GUIDE, "send-queue.md"), "utf8"))[1];
const REACT_MAIN = `
import { StrictMode } from "react";
import { createRoot } from "react-dom/client";
import { Socket } from "wingbeat";
import { SocketProvider } from "wingbeat/react";
import { Wave } from "./Wave.jsx";
const root = createRoot(document.querySelector("main"));
globalThis.show = (user) => root.render(
  <StrictMode><SocketProvider user={user} createSocket={() => new Socket("/socket")}><p>{user}</p><Wave /></SocketProvider></StrictMode>,
);
`;

const browser = await chromiumForFile();

/**
 * Opens a page whose server is the test. The server confirms joins, and collects each `say` in `said`.
 * @param {string} html
 * @param {{ hasClient?: boolean }} [options]
 */
async function open(html, { hasClient = true } = {}) {
  const page = await browser.newPage();
  const said = [];
  await page.route("**/*", (route) => {
    const { pathname } = new URL(route.request().url());
    if (pathname === "/") return route.fulfill({ contentType: "text/html; charset=utf-8", body: html });
    if (!hasClient || !pathname.startsWith("/wingbeat")) return route.abort();
    return route.fulfill({ path: join(GUIDE, "../../js", pathname) });
  });
  await page.routeWebSocket(/\/socket\/websocket/, (socket) => {
    socket.onMessage((frame) => {
      const [joinRef, ref, topic, event, payload] = JSON.parse(frame);
      const reply = (status, response = {}) => socket.send(JSON.stringify([joinRef, ref, topic, "phx_reply", { status, response }]));
      const broadcast = () => socket.send(JSON.stringify([null, null, topic, "said", { ...payload, from: "ann" }]));
      if (event === "say") said.push({ payload, reply, broadcast, socket });
      else reply("ok");
    });
  });
  await page.goto("http://127.0.0.1/");
  return { page, said, attempt: (index) => eventually(`attempt ${index + 1} arrives`, () => said[index]) };
}

const shows = (page, list, expected) =>
  eventually(`${list} shows ${expected}`, async () => {
    assert.deepEqual(await page.locator(`${list} li`).allTextContents(), expected);
    return true;
  });

test("the page retries in order, shows each message once, and keeps a rejected one", limit, async () => {
  const { page, said, attempt } = await open(PAGE);
  for (const text of ["one", "two"]) {
    await page.getByLabel("Message").fill(text);
    await page.getByRole("button").dblclick();
  }
  await shows(page, "#unsent", ["one (Sending…)", "two (Sending…)"]);
  await (await attempt(0)).socket.close();

  const retry = await attempt(1);
  assert.deepEqual(retry.payload, said[0].payload);
  retry.broadcast();
  retry.broadcast();
  (await attempt(2)).reply("error", { reason: "too long" });
  await shows(page, "#unsent", ["two (Not sent: too long)"]);
  await shows(page, "#messages", ["ann: one"]);
});

test("without its script, the page says so and keeps the text", limit, async () => {
  const { page } = await open(PAGE, { hasClient: false });
  await page.getByRole("alert").waitFor();
  await page.getByLabel("Message").fill("one");
  await page.getByRole("button").click();
  assert.equal(await page.getByLabel("Message").inputValue(), "one");
});

test("over HTTP, each attempt names its user, so that the backend can reject another user's cookie", limit, async () => {
  const users = [];
  const fetch = async (_url, { headers }) => new Response("", { status: users.push(headers["X-User"]) === 1 ? 503 : 401 });
  const create = new Function("SendQueue", "fetch", "userId", "onChange", `${block("send-queue.md", "X-User")} return queue;`);
  const queue = create(SendQueue, fetch, "ann");
  queue.add({ text: "one" });
  await eventually("the message is rejected", () => queue.unsent[0].status === "rejected");
  assert.deepEqual(users, ["ann", "ann"]);
});

test("the hook works in StrictMode, and keeps each user's messages apart", limit, async (t) => {
  const home = await createApplication([["Wave.jsx", block("send-queue.md", "useSendQueue")], ["main.jsx", REACT_MAIN]]);
  t.after(() => rm(dirname(home), { recursive: true }));
  // Only the development build of React runs effects twice.
  const define = { "process.env.NODE_ENV": '"development"' };
  const options = { write: false, minify: false, rolldownOptions: { input: join(home, "main.jsx") } };
  const { output: [bundle] } = await build({ root: home, configFile: false, logLevel: "error", define, build: options });
  const { page, said, attempt } = await open("<main></main>");
  await page.addScriptTag({ type: "module", content: bundle.code });
  await page.waitForFunction("globalThis.show");

  const button = (user, count) => page.locator(`p:text-is("${user}") + button`).getByText(`(${count} unsent)`);
  await page.evaluate("show('ann')");
  await button("ann", 0).click();
  await attempt(0);
  await page.evaluate("show('bob')");
  await button("bob", 0).click();
  (await attempt(1)).reply("ok");
  await button("bob", 0).waitFor();
  await page.evaluate("show('ann')");
  await button("ann", 1).waitFor();
  (await attempt(2)).reply("ok");
  await button("ann", 0).waitFor();
  assert.equal(said.length, 3);
  assert.notEqual(said[1].payload.id, said[0].payload.id);
  assert.deepEqual(said[2].payload, said[0].payload);
});
