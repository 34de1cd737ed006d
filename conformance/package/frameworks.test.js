// Runs the code for React and Vue in docs/guide/browser-client.md: in Chromium, served by Vite, with the installed
// package and the real server. Also with their renderers for servers, which Next.js and Nuxt use.

import assert from "node:assert/strict";
import { readFile, rm, symlink, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { fileURLToPath, pathToFileURL } from "node:url";
import { createServer } from "vite";

import { chromiumForFile } from "../kit/chromium.js";
import { startReferenceApp } from "../kit/program.js";
import { installFolder } from "./application.js";

const beside = (path) => fileURLToPath(new URL(path, import.meta.url));

/** The components around the guide's `useChat`. `show(topic)` renders one, and `show(null)` removes it. */
const APP = `
import { createElement, StrictMode, useEffect } from "react";
import { createRoot } from "react-dom/client";
import { h, render } from "vue";
import * as react from "./react.js";
import { socket } from "./socket.js";
import * as vue from "./vue.js";

function ReactChat({ topic }) {
  const { lines, shout } = react.useChat(topic);
  useEffect(() => void app.effects++, []);
  return createElement("button", { onClick: () => shout("Hello") }, topic + " " + lines);
}
const VueChat = {
  props: ["topic"],
  setup({ topic }) {
    const { lines, shout } = vue.useChat(topic);
    return () => h("button", { onClick: () => shout("Hello") }, topic + " " + lines.value);
  },
};
const root = createRoot(document.querySelector("#react"));
const show = {
  React: (topic) => root.render(createElement(StrictMode, null, topic && createElement(ReactChat, { topic }))),
  Vue: (topic) => render(topic && h(VueChat, { topic, key: topic }), document.querySelector("#vue")),
};
globalThis.app = { socket, show, effects: 0 };
`;

/** Renders the guide's `useChat` as a server does. */
const RENDERER = `
import { createElement } from "react";
import * as reactServer from "react-dom/server";
import { createSSRApp } from "vue";
import * as vueServer from "vue/server-renderer";
import * as react from "./react.js";
import * as vue from "./vue.js";

export { socket } from "./socket.js";
function setup() {
  const { lines } = vue.useChat("room:1");
  return () => lines.value.length + " lines";
}
export const pages = [
  reactServer.renderToString(createElement(() => react.useChat("room:1").lines.length + " lines")),
  await vueServer.renderToString(createSSRApp({ setup })),
];
`;

const browser = await chromiumForFile();
let home;
let server;
let vite;

before(async () => {
  [home, server] = await Promise.all([installFolder(), startReferenceApp()]);
  const guide = await readFile(beside("../../docs/guide/browser-client.md"), "utf8");
  for (const [, name, code] of guide.matchAll(/^```js (\S+)\n(.*?)^```/gms)) await writeFile(join(home, name), code);
  await writeFile(join(home, "app.js"), APP);
  await writeFile(join(home, "renderer.js"), RENDERER);
  await writeFile(join(home, "index.html"), '<div id="react"></div><div id="vue"></div><script type="module" src="/app.js"></script>');
  for (const name of ["react", "react-dom", "vue"]) {
    await symlink(beside(`../node_modules/${name}`), join(home, "node_modules", name));
  }
  const proxy = { "/socket/": { target: `http://${server.address}`, ws: true } };
  vite = await createServer({ root: home, logLevel: "error", server: { host: "127.0.0.1", port: 0, proxy } });
  await vite.listen();
});

after(async () => {
  await Promise.all([vite?.close(), server?.stop()]);
  await rm(dirname(home), { recursive: true });
});

/** Runs in the page: waits until the socket has these channels and no others, and all have joined. */
const hasJoined = (topics) => `${app.socket.channels.map(({ topic, state }) => `${topic} ${state}`)}` === `${topics.map((topic) => `${topic} joined`)}`;

/** Runs in the page: waits for replies of the server, which come after all that it has sent before. */
async function roundTrip() {
  const probe = app.socket.channel("room:probe");
  await probe.join().answer();
  await probe.leave().answer();
}

for (const framework of ["React", "Vue"]) {
  for (const isConnected of [true, false]) {
    test(`the guide's code for ${framework} keeps one channel, if it mounts ${isConnected ? "after" : "before"} the socket opens`, async () => {
      const page = await (await browser.newContext()).newPage();
      const faults = [];
      const shouts = [];
      page.on("pageerror", (error) => faults.push(String(error)));
      page.on("websocket", (connection) => {
        connection.on("framereceived", ({ payload }) => payload.includes('"shout"') && shouts.push(JSON.parse(payload)[2]));
      });
      await page.goto(vite.resolvedUrls.local[0]);
      await page.waitForFunction(() => globalThis.app?.socket.isConnected());
      const show = (topic) => page.evaluate(([framework, topic]) => app.show[framework](topic), [framework, topic]);
      if (!isConnected) await page.evaluate(() => new Promise((resolve) => app.socket.disconnect(resolve)));

      for (const topic of ["room:1", "room:2"]) {
        await show(topic);
        await page.getByRole("button", { name: topic }).waitFor();
        await page.evaluate(() => app.socket.connect());
        await page.waitForFunction(hasJoined, [topic]);
        await page.getByRole("button").click();
        await page.getByRole("button", { name: "Hello" }).waitFor();
        await page.evaluate(roundTrip);
        assert.equal(await page.getByRole("button").textContent(), `${topic} Hello`);
      }
      if (framework === "React") assert.equal(await page.evaluate(() => app.effects), 2, "StrictMode runs effects twice");

      await show(null);
      await page.waitForFunction(hasJoined, []);
      // The server must not have kept a channel either.
      for (const topic of ["room:1", "room:2"]) {
        const response = await fetch(`http://${server.address}/admin/broadcast?topic=${topic}&event=shout`, { method: "POST" });
        assert.ok(response.ok);
      }
      await page.evaluate(roundTrip);
      assert.deepEqual(shouts, ["room:1", "room:2"]);
      assert.deepEqual(faults, []);
    });
  }
}

test("the guide's code neither connects nor joins while a server renders the page", async (t) => {
  const { Socket } = await import(pathToFileURL(join(home, "node_modules/wingbeat/wingbeat.js")));
  const connect = t.mock.method(Socket.prototype, "connect");
  const { socket, pages } = await import(pathToFileURL(join(home, "renderer.js")));
  assert.deepEqual(pages, ["0 lines", "0 lines"]);
  assert.ok(socket instanceof Socket);
  assert.deepEqual([connect.mock.callCount(), socket.channels], [0, []]);
});

test("a page of another origin imports the client from the server", async () => {
  const page = await (await browser.newContext()).newPage();
  await page.goto(vite.resolvedUrls.local[0]);
  assert.equal(await page.evaluate(async (url) => typeof (await import(url)).Socket, `http://${server.address}/wingbeat.js`), "function");
});
