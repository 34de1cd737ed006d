// Bob and then Cleo use one browser, whose service worker answers every GET from its cache if it can.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, request as forward } from "node:http";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, serve, sign } from "../../server/standalone/server.js";

/** It awaits `put`, which rejects a response with `Vary: *`. It stores an event stream when that has ended. */
const WORKER = `
skipWaiting();
addEventListener("activate", (event) => event.waitUntil(clients.claim()));
addEventListener("fetch", (event) => {
  if (event.request.method === "GET") event.respondWith(answer(event.request));
});
async function answer(request) {
  const cache = await caches.open("all");
  const kept = await cache.match(request);
  if (kept) return kept;
  const response = await fetch(request);
  const stored = cache.put(request, response.clone());
  if (!request.url.includes("/sse")) await stored;
  return response;
}`;

const FILES = {
  "/": ["text/html", "<!doctype html>"],
  "/worker.js": ["text/javascript", WORKER],
  "/phoenix.js": ["text/javascript", readFileSync(new URL("../../node_modules/phoenix/priv/static/phoenix.mjs", import.meta.url))],
};

const browser = await chromiumForFile();

/** Serves the page, and forwards all else. A cookie becomes a token, as in a gateway, so the page cannot see it. */
async function startSite(t) {
  const server = await serve(t, "--allow inbox:{sub} --allow news");
  const site = createServer((request, response) => {
    const [type, body] = FILES[request.url] ?? [];
    if (type) return response.setHeader("Content-Type", type).end(body);
    const token = request.headers.cookie?.replace("token=", "");
    const headers = { ...request.headers, ...(token && { "x-phoenix-authtoken": token }) };
    const upstream = forward(server.url + request.url, { method: request.method, headers }, (answer) => {
      answer.pipe(response.writeHead(answer.statusCode, answer.headers));
    });
    request.pipe(upstream.on("error", () => response.destroy()));
  });
  await once(site.listen(0, "127.0.0.1"), "listening");
  t.after(() => site.close().closeAllConnections());

  const page = await browser.newPage();
  await page.goto(`http://127.0.0.1:${site.address().port}/`);
  await page.evaluate(() => navigator.serviceWorker.register("/worker.js").then(() => {}));
  await page.waitForFunction(() => navigator.serviceWorker.controller);
  return { server, page };
}

/** Loads the page again for `user`. Returns the option with the token, unless a cookie has it. */
async function logIn(page, user, carrier) {
  const token = sign({ sub: user });
  if (carrier === "cookie") await page.context().addCookies([{ name: "token", value: token, url: page.url() }]);
  await page.reload();
  return { authToken: { authToken: token }, params: { params: { token } }, cookie: {} }[carrier];
}

/** Runs in the page. Joins the user's inbox by long poll. `seen` gets the topic of each message with this event. */
async function poll({ client, options, user, awaited }) {
  const { Socket, LongPoll } = await import(client);
  globalThis.seen = [];
  const socket = new Socket("/socket", { transport: LongPoll, ...options });
  socket.onMessage(({ topic, event }) => event === awaited && seen.push(topic));
  socket.connect();
  socket.channel(`inbox:${user}`).join();
}

// All polls of npm `phoenix` look alike, so this worker answers them with the first one, which has the reply to the join.
for (const [client, carrier, awaited = "note"] of [
  ["/wingbeat.js", "authToken"],
  ["/wingbeat.js", "params"],
  ["/wingbeat.js", "cookie"],
  ["/phoenix.js", "authToken", "phx_reply"],
]) {
  test(`the next user gets a long poll of their own, with ${client} and the token in ${carrier}`, limit, async (t) => {
    const { server, page } = await startSite(t);
    for (const user of ["bob", "cleo"]) {
      await page.evaluate(poll, { client, user, awaited, options: await logIn(page, user, carrier) });
      const seen = await eventually(`${user} gets a ${awaited}`, async () => {
        for (const name of ["bob", "cleo"]) await api(server, "broadcast", { topic: `inbox:${name}`, event: "note", payload: {} });
        return page.evaluate(() => seen.length && [...new Set(seen)]);
      });
      assert.deepEqual(seen, [`inbox:${user}`]);
    }
  });
}

/** Runs in the page. Follows the news with `follow`, or with `fetch` and a header. `text` gets all that arrives. */
async function stream(token) {
  globalThis.text = "";
  if (!token) {
    const { follow } = await import("/wingbeat.js");
    return void follow("/socket/sse?topic=news", () => null, (event) => (text += JSON.stringify(event)));
  }
  const response = await fetch("/socket/sse?topic=news", { headers: { Authorization: `Bearer ${token}` } });
  const write = (chunk) => {
    text += chunk;
  };
  response.body.pipeThrough(new TextDecoderStream()).pipeTo(new WritableStream({ write }));
}

/** Runs in the page. */
async function hasCachedStream() {
  const requests = await (await caches.open("all")).keys();
  return requests.some(({ url }) => url.includes("/sse"));
}

for (const carrier of ["authToken", "cookie"]) {
  test(`the next user gets an event stream of their own, with the token in ${carrier}`, limit, async (t) => {
    const { server, page } = await startSite(t);
    for (const user of ["bob", "cleo"]) {
      await page.evaluate(stream, (await logIn(page, user, carrier)).authToken);
      const text = await eventually(`${user} gets a note`, async () => {
        await api(server, "broadcast", { topic: "news", event: "note", payload: { to: user } });
        return page.evaluate(() => text.includes("note") && text);
      });
      assert.deepEqual([...new Set(text.match(/bob|cleo/g))], [user]);
      await api(server, "revoke", { id: user });
      await eventually("the worker has stored the stream", () => page.evaluate(hasCachedStream));
    }
  });
}
