// `cachedToken` with the standalone server, as `inbox.js` of browser-client.md uses it.

import assert from "node:assert/strict";
import { test } from "node:test";
import { WebSocket } from "ws";

import * as client from "../../../js/wingbeat.js";
import { answered, socketMaker } from "../../kit/channel.js";
import { chromiumForFile } from "../../kit/chromium.js";
import { holdAddress } from "../../kit/port.js";
import { eventually, limit } from "../../kit/wait.js";
import { api, serve } from "../../server/standalone/server.js";
import { FILES } from "./recipes.js";
import { startSite, tokenOf } from "./site.js";

const FLAGS = "--allow inbox:{sub} --history inbox:*";
const browser = await chromiumForFile();
const makeSocket = socketMaker(client.Socket, WebSocket);

/** The manual's `openInbox` for Node.js, with a `fetch` that stands for the page's backend. */
function openInboxWith(server, fetch) {
  const code = FILES["inbox.js"].replace(/^import .*/, "").replace("export function", "return function");
  const Socket = new Proxy(client.Socket, {
    construct: (_, [, { authToken }]) => makeSocket(`ws://${server.address}/socket`, { authToken }),
  });
  const scope = { ...client, Socket, fetch };
  return new Function(...Object.keys(scope), code)(...Object.values(scope));
}

test("a deploy costs the backend no request, but a revocation makes each page ask", limit, async (t) => {
  const flags = `${FLAGS} --listen ${await holdAddress()} --state off`;
  const old = await serve(t, flags, { PORT: undefined });
  const ids = Array.from({ length: 50 }, (_, index) => `${index}`);
  const requests = [];
  let joins = 0;
  for (const id of ids) {
    const openInbox = openInboxWith(old, async () => {
      requests.push(id);
      return Response.json({ id, token: tokenOf(id) });
    });
    const socket = openInbox(id, () => {}, () => {});
    socket.onMessage(({ event, payload }) => event === "phx_history" && payload.state && joins++);
  }
  await eventually("all pages join", () => joins === ids.length);

  await old.stop("SIGTERM");
  const next = await serve(t, flags, { PORT: undefined });
  await eventually("all pages return", () => joins === 2 * ids.length);
  assert.deepEqual(requests, ids);

  await api(next, "disconnect", { id: "0" });
  await eventually("the disconnected page returns", () => joins === 2 * ids.length + 1);
  assert.deepEqual(requests, ids);

  await api(next, "revoke", { ids });
  await eventually("all pages return with new tokens", () => joins === 3 * ids.length + 1);
  assert.deepEqual(new Set(requests.slice(ids.length)), new Set(ids));
});

for (const [name, transport] of Object.entries({ WebSocket, LongPoll: client.LongPoll })) {
  test(`a token that has expired during a sleep is replaced, over ${name}`, limit, async (t) => {
    const server = await serve(t, FLAGS);
    const lifetimes = [-600, 600];
    const request = async () => Response.json({ id: "7", token: tokenOf("7", lifetimes.shift()) });
    const authToken = client.cachedToken(request, { user: "7", onLogout: assert.fail });
    await authToken();
    const socket = makeSocket(`ws://${server.address}/socket`, { transport, authToken });
    const reasons = [];
    socket.onError(({ reason }) => reasons.push(reason));
    socket.connect();
    await answered(socket.channel("inbox:7").join());
    assert.deepEqual(lifetimes, []);
    assert.ok(!reasons.includes("token_refused"));
  });
}

test("a connection keeps its cached token until the last 20 s, and then is renewed", limit, async (t) => {
  const server = await serve(t, FLAGS);
  const lifetimes = [30, 600];
  const request = async () => Response.json({ id: "7", token: tokenOf("7", lifetimes.shift()) });
  const authToken = client.cachedToken(request, { user: "7", onLogout: assert.fail });
  const socket = makeSocket(`ws://${server.address}/socket`, { authToken });
  let leftMs;
  socket.connect();
  await new Promise((resolve, reject) => {
    socket.onClose(reject);
    socket.onMessage(({ event, payload }) => {
      if (event === "phx_expiring") leftMs = payload.expires_in_ms;
      if (payload.response?.expires_in_ms > 30_000) resolve();
    });
  });
  assert.ok(leftMs < 20_000, `${leftMs} ms were left`);
});

const PAGE = `<script type="module">
  import { openInbox } from "/inbox.js";
  globalThis.socket = openInbox("bob", (notes) => (globalThis.notes = notes), (names) => (globalThis.online = names));
</script>`;

/** Playwright shows all its pages, so this gives a page another state. */
function setVisibility(state) {
  Object.defineProperty(document, "visibilityState", { value: state, configurable: true });
  document.dispatchEvent(new Event("visibilitychange"));
}

for (const successor of ["cleo", undefined]) {
  test(`Bob's hidden tab goes to the login after his logout, if ${successor ?? "nobody"} has logged in`, limit, async (t) => {
    const server = await serve(t, FLAGS);
    const inbox = FILES["inbox.js"].replace('"wingbeat"', '"/live/wingbeat.js"');
    const site = await startSite(t, server.address, { "/": PAGE, "/inbox.js": inbox });
    const context = await browser.newContext();
    const logIn = (value) => context.addCookies([{ name: "user", value, url: site.url }]);
    await logIn("bob");
    await api(server, "broadcast", { topic: "inbox:bob", event: "notification", payload: { text: "for Bob" } });
    const page = await context.newPage();
    await page.goto(site.url);
    await page.waitForFunction(() => globalThis.notes?.length === 1 && `${globalThis.online}` === "bob");

    await page.evaluate(setVisibility, "hidden");
    await context.clearCookies();
    if (successor) await logIn(successor);
    await api(server, "revoke", { id: "bob" });
    await page.waitForURL("**/login");
    const { presences } = await api(server, "presence?topic=team:1");
    assert.equal(presences.cleo, undefined);
  });
}
