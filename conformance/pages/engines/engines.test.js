// Tests the browser client and our pages in Firefox and WebKitGTK. Unlike Chromium, both end a page's requests as soon
// as the user clicks a link, even if the page then stays.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Server } from "../browser/server.js";
import { variable } from "../../kit/program.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, serve, sign } from "../../server/standalone/server.js";
import { User } from "../../server/standalone/user.js";
import { Browser, ENGINES } from "./browser.js";
import { startSite } from "./site.js";

const note = (server, text) => api(server, "broadcast", { topic: "doc:1", event: "note", payload: { text } });

/** Starts a server behind a proxy, opens the site, and waits for its join. */
async function visit(t, browser, transport, { search = "", lifetimes = [] } = {}) {
  const server = await serve(t, "--allow doc:*=send --history doc:*");
  const link = await FaultyProxy.start(server.address, t);
  const site = await startSite(t, link.address, transport, lifetimes);
  await browser.open(`${site.url}/${search}`);
  await browser.shows("output", "joined");
  return { server, link, site };
}

/** Starts the chat behind a proxy, and logs in. */
async function enterChat(t, browser) {
  const server = await Server.start(t, [variable("WINGBEAT_BINARY"), "demo", "--inspect"]);
  const link = await FaultyProxy.start(server.url, t);
  await browser.open(link.reroute(server.url));
  await browser.type("#login-page:not([hidden]) #name", "Ada");
  await browser.click("#login button");
  await browser.shows("#people", "1 here");
  return { server, link };
}

async function chatAcrossCut(t, browser) {
  const say = async (text) => {
    await browser.type("#message", text);
    await browser.click("#composer button");
    await browser.shows("#logs", text);
  };
  const { link } = await enterChat(t, browser);
  await say("Good evening.");
  link.refuse();
  await browser.shows("#connection", "Reconnecting");
  link.restore();
  await browser.shows("#connection", "Connected");
  await say("Back again.");
}

async function inspectHeader(t, browser) {
  const { server } = await enterChat(t, browser);
  const [, token] = (await server.untilPrints(/inspecting at .*/)).split("#");
  await browser.open(`${server.url}/inspector?show=frames#${token}`);
  await browser.click("[data-kind=text]");
  await browser.shows(".upright", "FIN");
  const { tops, size } = await browser.run(() => {
    const name = document.querySelector(".upright");
    const tops = [0, 1, 2].map((at) => {
      const letter = new Range();
      letter.setStart(name.firstChild, at);
      letter.setEnd(name.firstChild, at + 1);
      return [...letter.getClientRects()].at(-1).top;
    });
    return { tops, size: Number.parseFloat(getComputedStyle(name).fontSize) };
  });
  assert.ok(tops[1] - tops[0] >= size && tops[2] - tops[1] >= size, `letters of ${size} px at ${tops}`);
}

async function outage(t, browser, transport) {
  const { server, link } = await visit(t, browser, transport, { search: "?follow" });
  await browser.shows("output", "stream new");
  link.refuse();
  await note(server, "missed");
  await browser.shows("output", "closed");
  await eventually("the stream is refused too", () => browser.run(() => window.streamErrors >= 2));
  link.restore();
  await note(server, "later");
  for (const reader of ["channel", "stream"]) {
    const shown = await browser.shows("output", `${reader} later`);
    assert.deepEqual(shown.match(new RegExp(`(?<=${reader} )(missed|later|gap)`, "g")), ["missed", "later"]);
  }
}

async function renew(t, browser, transport) {
  await visit(t, browser, transport, { lifetimes: [10] });
  assert.equal(await browser.shows("output", "renewed"), "joined;renewed;");
}

async function pushAndNavigate(t, browser, transport) {
  const { server, site } = await visit(t, browser, transport);
  const other = await User.connect(server, sign({ sub: "8" }));
  await other.join("doc:1");
  // Without `keepalive`, WebKit loses only some of the pushes.
  for (let count = 1; count <= 4; count++) {
    await browser.click("#next");
    await browser.shows("body", "The next page");
    await eventually(`push ${count} arrives`, () => other.all("doc:1", "client").length === count);
    await browser.open(site.url);
    await browser.shows("output", "joined");
  }
}

async function download(t, browser, transport) {
  const { server, site } = await visit(t, browser, transport, { search: "?follow" });
  await browser.shows("output", "stream new");
  // After a click of its own, WebDriver would wait for a new page.
  await browser.run(() => document.querySelector("#export").click());
  await eventually("the download begins", () => site.downloads);
  await note(server, "after");
  await browser.shows("output", "channel after");
  await browser.shows("output", "stream after");
}

async function spareHandshakes(t, browser) {
  const { link } = await visit(t, browser, "WebSocket");
  const isReadable = () => performance.getEntriesByType("resource").some((it) => it.initiatorType === "fetch" && it.name.endsWith(".js"));
  await eventually("a plain request has worked", () => browser.run(isReadable));
  link.refuse();
  // A handshake that fails reports the browser's event instead of an `Error`.
  await browser.shows("output", "skipped;closed;skipped;closed;");
  link.restore();
  await browser.shows("output", "skipped;closed;joined;");
}

for (const [name, engine] of Object.entries(ENGINES)) {
  test(name, async (t) => {
    const browser = await Browser.start(t, engine);
    t.diagnostic(`${name} ${browser.version}`);
    const check = (rule, scenario, transport) => t.test(rule, limit, (t) => scenario(t, browser, transport));
    await check("the chat works before and after a cut", chatAcrossCut);
    await check("the letters in the inspector's drawing of a header do not overlap", inspectHeader);
    if (name === "Firefox") await check("an outage costs only one handshake", spareHandshakes);
    for (const transport of ["WebSocket", "LongPoll"]) {
      await check(`${transport}: a page gets what it has missed during a cut`, outage, transport);
      await check(`${transport}: a token is renewed on the open connection`, renew, transport);
      await check(`${transport}: a push in the click on a link arrives`, pushAndNavigate, transport);
      await check(`${transport}: a channel and a stream go on after a click on a download`, download, transport);
    }
  });
}
