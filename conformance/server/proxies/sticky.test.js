// Tests long polling from a page of another origin, behind haproxy with a sticky cookie.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, serve, sign } from "../standalone/server.js";
import { startStickyHaproxy } from "./programs.js";

const browser = await chromiumForFile();

/** Opens a page that joins a topic through a balancer with three nodes. `flagsFor` gets the origin of the page. */
async function open(t, flagsFor, options) {
  const site = createServer((_, response) => response.setHeader("content-type", "text/html").end("<!doctype html>"));
  await once(site.listen(0, "127.0.0.1"), "listening");
  t.after(() => site.close().closeAllConnections());
  const origin = `http://127.0.0.1:${site.address().port}`;
  const nodes = await Promise.all([1, 2, 3].map(() => serve(t, `--allow inbox:{sub} ${flagsFor(origin)}`)));
  const balancer = await startStickyHaproxy(t, nodes.map(({ address }) => address));
  const page = await browser.newPage();
  const warnings = [];
  page.on("console", (message) => message.text().startsWith("wingbeat:") && warnings.push(message.text()));
  await page.goto(origin);
  const connect = async ([url, options]) => {
    const { Socket, LongPoll } = await import(`${url}/wingbeat.js`);
    const seen = { joins: 0, notes: 0, closes: 0 };
    globalThis.seen = seen;
    const socket = new Socket(`${url}/socket`, { transport: LongPoll, reconnectAfterMs: () => 20, ...options });
    socket.onClose(() => seen.closes++);
    socket.connect();
    const inbox = socket.channel("inbox:7");
    inbox.on("note", () => seen.notes++);
    inbox.join().receive("ok", () => seen.joins++).receive("timeout", () => {});
  };
  await page.evaluate(connect, [`http://${balancer}`, { authToken: sign({ sub: "7" }), ...options }]);
  const until = (name, count) => eventually(`${count} ${name}`, async () => (await page.evaluate("seen"))[name] >= count);
  return { nodes, page, warnings, until };
}

const listing = (origin) => `--origin ${origin}`;

test("with withCredentials, a page keeps its session", limit, async (t) => {
  const { nodes, page, warnings, until } = await open(t, listing, { withCredentials: true });
  await until("joins", 1);
  for (let count = 1; count <= 10; count++) {
    // The nodes have no broker, so only that of the session delivers the note.
    for (const node of nodes) await api(node, "broadcast", { topic: "inbox:7", event: "note", payload: {} });
    await until("notes", count);
  }
  assert.deepEqual(await page.evaluate("seen"), { joins: 1, notes: 10, closes: 0 });
  assert.deepEqual(warnings, []);
});

test("without it, the page warns once that the balancer is not sticky", limit, async (t) => {
  const { warnings, until } = await open(t, listing, {});
  await eventually("the page warns", () => warnings.length > 0);
  await until("closes", 20);
  assert.equal(warnings.length, 1);
  assert.match(warnings[0], /probably not sticky/);
});

test("a server that lists no origin allows no credentials, and its log says so", limit, async (t) => {
  const { nodes, page, until } = await open(t, () => "", { withCredentials: true });
  await until("closes", 3);
  assert.equal((await page.evaluate("seen")).joins, 0);
  await eventually("a node warns", () => nodes.some(({ output }) => /withCredentials: list its origin/.test(output)));
});
