// Tests our client in Chromium inside the reactive state of a Vue application, with the real server.

import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { chromiumForFile } from "../../kit/chromium.js";
import { referenceAppForFile } from "../../kit/program.js";
import { limit } from "../../kit/wait.js";

const VUE = fileURLToPath(new URL("../../node_modules/vue/dist/vue.esm-browser.js", import.meta.url));

const server = await referenceAppForFile();
const browser = await chromiumForFile();

/** Runs in the page: mounts an application that uses the client only through proxies. */
async function mount({ over, uid }) {
  const [{ createApp, h, reactive, ref }, { LongPoll, Presence, Socket }] = await Promise.all([import("/vue.js"), import("/wingbeat.js")]);
  const socket = ref(new Socket("/socket", { transport: over === "long poll" ? LongPoll : WebSocket, params: { uid } }));
  const room = reactive({ channel: socket.value.channel(`presence:${uid}`, { user: "ann" }), joins: 0 });
  const presence = ref(new Presence(room.channel));
  const people = ref([]);
  presence.value.onSync(() => {
    people.value = presence.value.list((name, { metas }) => `${name} ${metas.at(-1).status}`);
  });
  socket.value.connect();
  room.channel.join().receive("ok", () => room.joins++);
  globalThis.app = { socket, room };
  const render = () => h("p", `joins: ${room.joins}, people: ${people.value}`);
  createApp({ render }).mount(document.body);
}

/** Runs in the page: sends a push, leaves and disconnects. Returns what remains. */
async function finish() {
  const { isProxy } = await import("/vue.js");
  const { socket, room } = globalThis.app;
  const other = socket.value.channel("room:vue");
  await other.join().answer();
  const echo = await other.push("echo", room.channel.params).answer();
  await room.channel.leave().answer();
  const topics = socket.value.channels.map(({ topic }) => topic);
  await new Promise((resolve) => socket.value.disconnect(resolve));
  return { areProxies: [socket.value, room.channel].every(isProxy), echo, topics, state: socket.value.connectionState() };
}

for (const over of ["WebSocket", "long poll"]) {
  test(`a Vue application joins, sees who is there, reconnects and leaves over ${over}`, limit, async (t) => {
    const page = await browser.newPage();
    t.after(() => page.close());
    const faults = [];
    page.on("pageerror", (error) => faults.push(String(error)));
    await page.route("**/vue.js", (route) => route.fulfill({ path: VUE, contentType: "text/javascript" }));
    await page.goto(`http://${server.address}/health`);
    const shows = (text) => page.getByText(text, { exact: true }).waitFor();
    const uid = `vue-${over.replace(" ", "-")}`;

    await page.evaluate(mount, { over, uid });
    await shows("joins: 1, people: ann online");
    await page.evaluate(() => void globalThis.app.room.channel.push("status", { status: "away" }));
    await shows("joins: 1, people: ann away");
    await fetch(`http://${server.address}/admin/disconnect?id=user_socket:${uid}`, { method: "POST" });
    await shows("joins: 2, people: ann online");
    assert.deepEqual(await page.evaluate(finish), { areProxies: true, echo: { user: "ann" }, topics: ["room:vue"], state: "closed" });
    assert.deepEqual(faults, []);
  });
}
