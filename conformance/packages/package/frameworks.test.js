// Runs the manual's inbox with React and Vue: in Chromium, served by Vite, with the installed
// package and the standalone server. Also with their renderers for servers, which Next.js and Nuxt use.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFile, rm, symlink, writeFile } from "node:fs/promises";
import { createServer as createHttpServer } from "node:http";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { createServer } from "vite";

import { chromiumForFile } from "../../kit/chromium.js";
import { api, now, serve, sign } from "../../server/standalone/server.js";
import { installFolder } from "./application.js";

const beside = (path) => fileURLToPath(new URL(path, import.meta.url));
const guide = await readFile(beside("../../../docs/guide/browser-client.md"), "utf8");
const reactGuide = await readFile(beside("../../../docs/guide/react.md"), "utf8");

/** The application around the guide's code. `show.React(user)` and `show.Vue(user)` render the page of a user, or of `null`. */
const APP = `
import { createElement, StrictMode } from "react";
import { createRoot } from "react-dom/client";
import { h, render } from "vue";
import { Socket } from "wingbeat";
import { usePresence } from "wingbeat/react";
import { Inbox } from "./Inbox.jsx";
import { Live } from "./Live.jsx";
import * as vue from "./vue.js";

const sockets = [];
const { connect } = Socket.prototype;
Socket.prototype.connect = function () {
  if (!sockets.includes(this)) sockets.push(this);
  connect.call(this);
};

const VueInbox = {
  props: ["userId"],
  setup({ userId }) {
    const { notes, online } = vue.useInbox(userId);
    return () => [h("p", "Online: " + online.value.join(", ")), h("ul", notes.value.map(({ text }) => h("li", text)))];
  },
};
const Online = () => createElement("p", null, "Online: " + usePresence("team:1").users.map(({ metas }) => metas[0].name).join(", "));
const Page = ({ userId }) => createElement(Live, { userId }, createElement(Online), userId && createElement(Inbox, { userId }));
const root = createRoot(document.querySelector("#react"));
const renderStrictly = (component, props) => root.render(createElement(StrictMode, null, createElement(component, props)));
const show = {
  React: (user) => renderStrictly(Page, { userId: user?.id }),
  Vue: (user) => render(user && h(VueInbox, { userId: user.id, key: user.id }), document.querySelector("#vue")),
};
globalThis.app = { sockets, show };
`;

/** Renders the guide's inboxes as a server does. */
const RENDERER = `
import { createElement } from "react";
import * as reactServer from "react-dom/server";
import { createSSRApp } from "vue";
import * as vueServer from "vue/server-renderer";
import { Inbox } from "./Inbox.jsx";
import { Live } from "./Live.jsx";
import * as vue from "./vue.js";

function setup() {
  const { notes } = vue.useInbox("ann");
  return () => notes.value.length + " notes";
}
export const pages = [
  reactServer.renderToString(createElement(Live, { userId: "ann" }, createElement(Inbox, { userId: "ann" }))),
  await vueServer.renderToString(createSSRApp({ setup })),
];
`;

/** Answers `/token` with the guide's claims, for the user whom the cookie names, or with 401. */
function answerWithToken(request, response) {
  if (!request.headers.cookie) {
    response.writeHead(401).end();
    return;
  }
  const sub = request.headers.cookie.replace("user=", "");
  const claims = JSON.parse(/^```json\n(.*?)^```/ms.exec(guide)[1]);
  const token = sign({ ...claims, sub, iat: now(), exp: now() + 600, info: { name: sub } });
  response.end(JSON.stringify({ token, id: sub }));
}

const browser = await chromiumForFile();
const backend = createHttpServer(answerWithToken);
let home;
let server;
let vite;

before(async () => {
  const flags = /^wingbeat serve (.*)$/m.exec(guide)[1].replaceAll("'", "");
  [home, server] = await Promise.all([installFolder(), serve(undefined, flags)]);
  await once(backend.listen(0, "127.0.0.1"), "listening");
  const addresses = { 4000: server.address, 8000: `127.0.0.1:${backend.address().port}` };
  for (const [, name, code] of (guide + reactGuide).matchAll(/^```jsx? (\S+)\n(.*?)^```/gms)) {
    await writeFile(join(home, name), code.replaceAll(/127\.0\.0\.1:(\d+)/g, (_, port) => addresses[port]));
  }
  await writeFile(join(home, "app.js"), APP);
  await writeFile(join(home, "renderer.js"), RENDERER);
  await writeFile(join(home, "index.html"), '<div id="react"></div><div id="vue"></div><script type="module" src="/app.js"></script>');
  for (const name of ["react", "react-dom", "vue"]) {
    await symlink(beside(`../../node_modules/${name}`), join(home, "node_modules", name));
  }
  // Vite would reload the page if it found the runtime of JSX only while it serves the page.
  const optimizeDeps = { include: ["react/jsx-dev-runtime"] };
  vite = await createServer({ root: home, logLevel: "error", optimizeDeps, server: { host: "127.0.0.1", port: 0 } });
  await vite.listen();
});

after(async () => {
  await Promise.all([vite?.close(), server?.stop()]);
  backend.close().closeAllConnections();
  await rm(dirname(home), { recursive: true });
});

/** Opens the application. `faults` collects its exceptions, and the warnings of the client. */
async function openPage({ blocksWebSockets = false } = {}) {
  const page = await (await browser.newContext()).newPage();
  const faults = [];
  page.on("pageerror", (error) => faults.push(String(error)));
  page.on("console", (message) => message.text().startsWith("wingbeat:") && faults.push(message.text()));
  if (blocksWebSockets) await page.routeWebSocket(/\/live\//, (connection) => connection.close({ code: 1011 }));
  await page.goto(vite.resolvedUrls.local[0]);
  await page.waitForFunction(() => globalThis.app);
  return { page, faults };
}

const setSession = (page, id) => page.context().addCookies([{ name: "user", value: id, url: page.url() }]);
const notify = (id, text) => api(server, "broadcast", { topic: `inbox:${id}`, event: "notification", payload: { text } });

/** Runs in the page: whether the page shows these notes and no others. */
const showsNotes = (texts) => `${Array.from(document.querySelectorAll("li"), (item) => item.textContent)}` === `${texts}`;

/** Runs in the page: whether this many sockets are connecting or connected. */
const hasSockets = (count) => app.sockets.filter((socket) => socket.connectionState() !== "closed").length === count;

for (const [framework, transport] of [["React", "WebSocket"], ["React", "LongPoll"], ["Vue", "WebSocket"]]) {
  test(`the guide's inbox for ${framework} has missed messages and presence, and follows the login, over ${transport}`, async () => {
    const [ann, bob] = ["ann", "bob"].map((name) => `${name}-${framework}-${transport}`);
    const { page, faults } = await openPage({ blocksWebSockets: transport === "LongPoll" });
    const show = (user) => page.evaluate(([framework, user]) => app.show[framework](user), [framework, user]);
    const logIn = async (id) => {
      await setSession(page, id);
      await show({ id });
      await page.getByText(new RegExp(`Online: .*${id}`)).waitFor();
      await page.waitForFunction(hasSockets, 1);
    };

    await notify(ann, "early");
    await logIn(ann);
    await notify(ann, "live");
    await page.waitForFunction(showsNotes, ["early", "live"]);
    assert.equal(await page.evaluate(() => app.sockets.length), 1);
    assert.equal(await page.evaluate(() => app.sockets.at(-1).conn instanceof WebSocket), transport === "WebSocket");

    await page.evaluate(() => new Promise((resolve) => app.sockets.at(-1).disconnect(resolve)));
    await notify(ann, "missed");
    await page.evaluate(() => app.sockets.at(-1).connect());
    await page.waitForFunction(showsNotes, ["early", "live", "missed"]);

    await logIn(bob);
    await page.waitForFunction(showsNotes, []);
    await notify(ann, "private");
    await notify(bob, "welcome");
    await page.waitForFunction(showsNotes, ["welcome"]);

    await show(null);
    await page.waitForFunction(hasSockets, 0);
    await logIn(ann);
    await page.waitForFunction(showsNotes, ["early", "live", "missed", "private"]);
    assert.deepEqual(faults, []);
  });
}

test("the guide's inbox goes to the login page when the session has ended", async () => {
  const { page } = await openPage();
  await setSession(page, "dora");
  await page.evaluate(() => app.show.React({ id: "dora" }));
  await page.getByText(/Online: .*dora/).waitFor();
  await page.context().clearCookies();
  await api(server, "revoke", { id: "dora" });
  await page.waitForURL("**/login");
});

test("the guide's code does not connect while a server renders the page", async (t) => {
  const { Socket } = await vite.ssrLoadModule("/vendor/wingbeat/wingbeat.js");
  const connect = t.mock.method(Socket.prototype, "connect");
  const { pages } = await vite.ssrLoadModule("/renderer.js");
  assert.deepEqual(pages, ["<ul></ul>", "0 notes"]);
  assert.equal(connect.mock.callCount(), 0);
});

test("a page of another origin imports the client from the server", async () => {
  const page = await (await browser.newContext()).newPage();
  await page.goto(vite.resolvedUrls.local[0]);
  assert.equal(await page.evaluate(async (url) => typeof (await import(url)).Socket, `http://${server.address}/wingbeat.js`), "function");
});
