// Runs the Vue composable for a chat from docs/guide/browser-client.md, in jsdom and against the fake server.

import assert from "node:assert/strict";
import { rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { JSDOM } from "jsdom";

import { FakeServer } from "../../../js/testing.js";
import { Socket } from "../../../js/wingbeat.js";
import { eventually, limit } from "../../kit/wait.js";
import { createApplication, FILES } from "./recipes.js";

test("the chat loads after a failure, shows who is there, sends, and leaves with its component", limit, async (t) => {
  const home = await createApplication([["chat.js", FILES["chat.js"]]]);
  t.after(() => rm(dirname(home), { recursive: true }));
  const { window } = new JSDOM("", { url: "http://127.0.0.1/" });
  Object.assign(globalThis, { window, document: window.document });
  Object.defineProperty(globalThis, "sessionStorage", { value: window.sessionStorage });
  // Vue looks for the document when it's imported.
  const { h, render } = await import("vue");
  const { useChat } = await import(pathToFileURL(join(home, "chat.js")).href);

  const server = new FakeServer({ history: ["chat:*"] });
  const socket = new Socket("ws://fake/socket", server.socketOptions({ sub: "ann", info: { name: "Ann" } }));
  socket.connect();
  t.after(() => socket.disconnect());
  t.mock.method(console, "error", () => {});
  let loads = 0;
  t.mock.method(globalThis, "fetch", async (_url, { body }) => {
    if (!body) return ++loads === 1 ? new Response("", { status: 502 }) : Response.json([{ id: 1, text: "Hi" }]);
    server.broadcast("chat:1", "message", { id: 2, text: JSON.parse(body).text });
    return Response.json({});
  });

  let chat;
  function setup() {
    // biome-ignore lint/correctness/useHookAtTopLevel: this is a composable of Vue, and no hook of React
    chat = useChat(socket, "ann", 1);
    return () => `${chat.online.value}: ${chat.messages.value.map(({ text }) => text)} (${chat.unsent.value.length})`;
  }
  const shows = (text) => eventually(`the page shows ${text}`, () => document.body.textContent === text);
  render(h({ setup }), document.body);
  await shows("Ann: Hi (0)");
  chat.say("Hello");
  assert.equal(chat.unsent.value.length, 1);
  await shows("Ann: Hi,Hello (0)");
  render(null, document.body);
  await eventually("the page leaves", () => server.topics.length === 0);
});
