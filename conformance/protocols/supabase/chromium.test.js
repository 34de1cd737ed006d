// Tests @supabase/realtime-js in pages of Chromium from another origin, with the browser's own WebSocket and requests.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { after, describe, test } from "node:test";
import { fileURLToPath } from "node:url";

import { chromiumForFile } from "../../kit/chromium.js";
import { limit } from "../../kit/wait.js";
import { anon, start, user } from "./server.js";

const CLIENTS = [
  { name: "realtime-js of today", module: "@supabase/realtime-js", readsBytes: true },
  { name: "realtime-js of two years ago", module: "realtime-js-2.11" },
];

/**
 * Serves pages from another port, so that all their requests to our server are cross-origin. The pages import the
 * clients from the folders of npm. Their modules omit file extensions, because they expect a bundler.
 */
function servePages() {
  const pages = createServer(async ({ url }, response) => {
    const { pathname } = new URL(url, "http://elsewhere");
    const client = CLIENTS.find(({ module }) => pathname === `/${module}/`);
    if (client) {
      const imports = { client: `/${client.module}/dist/module/index.js`, "@supabase/phoenix": "/@supabase/phoenix/priv/static/phoenix.mjs" };
      response.setHeader("content-type", "text/html");
      return response.end(`<!doctype html><link rel="icon" href="data:,"><script type="importmap">${JSON.stringify({ imports })}</script>`);
    }
    const name = /\.m?js$/.test(pathname) ? pathname : `${pathname}.js`;
    response.setHeader("content-type", "text/javascript");
    response.end(await readFile(fileURLToPath(new URL(`../../node_modules${name}`, import.meta.url))));
  });
  return new Promise((resolve) => pages.listen(0, "127.0.0.1", () => resolve(pages)));
}

const [server, elsewhere, browser] = await Promise.all([start(), servePages(), chromiumForFile()]);

after(async () => {
  elsewhere.close();
  await server.stop();
});

/** Opens a page that can import the client. It closes when the test ends. */
async function pageOf({ module }) {
  const context = await browser.newContext();
  const page = await context.newPage();
  page.faults = [];
  page.on("pageerror", (error) => page.faults.push(String(error)));
  await page.goto(`http://127.0.0.1:${elsewhere.address().port}/${module}/`);
  return page;
}

/** Runs in the page: two clients use all features. Returns what they received. */
async function stay({ address, keys, readsBytes }) {
  const { RealtimeClient } = await import("client");
  const client = (key) => new RealtimeClient(`ws://${address}/realtime/v1`, { params: { apikey: key } });
  const subscribe = (channel) => new Promise((resolve) => channel.subscribe((status, error) => resolve(error?.message ?? status)));
  const next = (channel, type, filter, wanted = () => true) =>
    new Promise((resolve) => channel.on(type, filter, (payload) => wanted(payload) && resolve(payload)));
  const [ada, bob] = [client(keys.anon), client(keys.anon)];
  const heard = {};
  const config = (key) => ({ config: { broadcast: { self: true, ack: true }, presence: { key } } });
  const [one, other] = [ada.channel("page", config("ada")), bob.channel("page", config("bob"))];
  const early = next(other, "broadcast", { event: "early" });
  const came = next(other, "presence", { event: "join" }, ({ key }) => key === "ada");
  const left = next(other, "presence", { event: "leave" }, ({ key }) => key === "ada");
  heard.other = await subscribe(other);
  heard.sentEarly = await one.send({ type: "broadcast", event: "early", payload: { "ż": "🐦" } });
  heard.early = (await early).payload;
  heard.one = await subscribe(one);
  const [toOther, toSelf] = [other, one].map((channel) => next(channel, "broadcast", { event: "said" }));
  heard.said = await one.send({ type: "broadcast", event: "said", payload: { n: 1 } });
  heard.payloads = [(await toOther).payload, (await toSelf).payload];
  if (readsBytes) {
    const bytes = next(other, "broadcast", { event: "bytes" });
    await one.send({ type: "broadcast", event: "bytes", payload: Uint8Array.from([0, 127, 255]).buffer });
    heard.bytes = [...new Uint8Array((await bytes).payload)];
    heard.byHttp = await one.httpSend("by http", { n: 2 });
  }
  heard.tracked = await one.track({ mood: "calm" });
  heard.came = (await came).newPresences.map(({ mood }) => mood);
  await one.unsubscribe();
  heard.left = (await left).key;
  const changes = bob.channel("changes");
  const told = next(changes, "system", {});
  changes.on("postgres_changes", { event: "*", schema: "public" }, () => {});
  heard.changes = await subscribe(changes);
  heard.told = (await told).message;
  const hidden = { config: { private: true } };
  heard.denied = await subscribe(client(keys.user8).channel("of:7", hidden));
  const seven = client(keys.anon);
  await seven.setAuth(keys.user7);
  const own = seven.channel("of:7", hidden);
  heard.let = await subscribe(own);
  const ended = next(own, "system", {});
  await seven.setAuth(keys.user8);
  heard.ended = (await ended).message;
  for (const each of [ada, bob, seven]) each.disconnect();
  return heard;
}

for (const client of CLIENTS) {
  describe(`${client.name} in Chromium`, () => {
    test("a day in a page from elsewhere", limit, async (t) => {
      const page = await pageOf(client);
      const keys = { anon: anon(), user7: user("7"), user8: user("8") };
      const heard = await page.evaluate(stay, { address: server.address, keys, readsBytes: client.readsBytes });
      const { denied, told, ...rest } = heard;
      assert.match(denied, /Unauthorized: You do not have permissions/);
      assert.match(told, /postgres_changes is not supported/);
      assert.deepEqual(rest, {
        other: "SUBSCRIBED",
        sentEarly: "ok",
        early: { "ż": "🐦" },
        one: "SUBSCRIBED",
        said: "ok",
        payloads: [{ n: 1 }, { n: 1 }],
        ...(client.readsBytes && { bytes: [0, 127, 255], byHttp: { success: true } }),
        tracked: "ok",
        came: ["calm"],
        left: "ada",
        changes: "SUBSCRIBED",
        let: "SUBSCRIBED",
        ended: "You no longer have permission to read from this Channel topic: of:7",
      });
      assert.deepEqual(page.faults, []);
    });

    test("comes back when the server does, in a page", limit, async (t) => {
      let own = await start();
      t.after(() => own.stop());
      const page = await pageOf(client);
      await page.evaluate(
        async ({ address, key }) => {
          const { RealtimeClient } = await import("client");
          const client = new RealtimeClient(`ws://${address}/realtime/v1`, { params: { apikey: key }, reconnectAfterMs: () => 50 });
          globalThis.channel = client.channel("again", { config: { broadcast: { self: true } } });
          globalThis.heard = new Promise((resolve) => channel.on("broadcast", { event: "*" }, resolve));
          globalThis.statuses = [];
          return new Promise((resolve) =>
            channel.subscribe((status) => {
              statuses.push(status);
              if (status === "SUBSCRIBED") resolve();
            }),
          );
        },
        { address: own.address, key: anon() },
      );
      await own.stop();
      await page.waitForFunction(() => globalThis.statuses.includes("CHANNEL_ERROR"));
      own = await start(own.address);
      await page.waitForFunction(() => globalThis.statuses.at(-1) === "SUBSCRIBED");
      const event = await page.evaluate(async () => {
        channel.send({ type: "broadcast", event: "after", payload: {} });
        return (await heard).event;
      });
      assert.equal(event, "after");
    });
  });
}
