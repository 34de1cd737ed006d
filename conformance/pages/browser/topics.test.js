// Tests the topics of the chat: their drafts and messages across a reload, long lists, kicks, and API broadcasts.

import assert from "node:assert/strict";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { Program } from "../../kit/program.js";
import { eventually } from "../../kit/wait.js";
import { Character, NARROW, violations, WIDE } from "./character.js";
import { CHAT, Server } from "./server.js";

const KEY = "abcdefghijklmnopqrstuvwx";
const browser = await chromiumForFile();

/**
 * Starts the chat with its HTTP API, and logs Ada in.
 * @param {import("node:test").TestContext} t
 * @param {{width: number, height: number}} [viewport]
 */
async function start(t, viewport = WIDE) {
  const { url } = await Program.start([CHAT], { t, env: { PORT: "0", WINGBEAT_API_KEY: KEY }, isQuiet: true });
  const post = async (/** @type {string} */ path, /** @type {object} */ body) => {
    const headers = { authorization: `Bearer ${KEY}`, "content-type": "application/json" };
    const response = await fetch(url + path, { method: "POST", headers, body: JSON.stringify(body) });
    assert.equal(response.status, 200);
    return response.json();
  };
  const broadcast = (/** @type {object} */ payload, event = "broadcast") => post("/api/broadcast", { topic: "chat:global", event, payload });
  const ada = await Character.arrive(browser, url, { viewport });
  await ada.enter("Ada");
  return { url, ada, post, broadcast };
}

/** A message as the history of the last release has it, without an ID. @param {number} index */
const numbered = (index) => ({ message: `line ${index}`, from: { id: 7, name: "Bert" }, at: Date.now() });

test("a reload keeps the topics, each with its own draft", async (t) => {
  const { ada } = await start(t);
  await ada.message.fill("For everybody");
  await ada.join("left");
  await ada.join("हिन्दी");
  await ada.page.getByRole("button", { name: "Leave left" }).click();
  assert.equal(await ada.message.inputValue(), "");
  await ada.say("नमस्ते");
  await ada.reads("नमस्ते");
  await ada.message.fill("Two\nlines");
  await ada.page.reload();
  await ada.reads("नमस्ते");
  assert.deepEqual(await ada.topics(), ["global", "हिन्दी"]);
  assert.equal(await ada.message.inputValue(), "Two\nlines");
  await ada.page.getByRole("button", { name: "global", exact: true }).click();
  assert.equal(await ada.message.inputValue(), "For everybody");
  assert.deepEqual(ada.faults, []);
});

test("a reload shows all messages that the server keeps, and says if there were more", async (t) => {
  const { ada, broadcast } = await start(t);
  const notice = ada.log.getByText("Only the last 500 messages are kept.");
  let sent = 0;
  for (const total of [151, 510]) {
    while (sent < total) await broadcast(numbered(sent++));
    await ada.page.reload();
    await ada.reads(`line ${total - 1}`);
    assert.deepEqual(await ada.texts(), Array.from({ length: total }, (_, index) => `line ${index}`).slice(-500));
    assert.equal(await notice.isVisible(), total > 500);
  }
});

test("opening a topic with 500 messages lays the page out once per frame, and shows the last message", async (t) => {
  const { url, broadcast } = await start(t);
  for (let index = 0; index < 500; index++) await broadcast(numbered(index));
  // This page has the browser's own animation frames.
  const bert = new Character(await browser.newPage());
  await bert.page.goto(`${url}/#room=attic`);
  await bert.enter("Bert");
  const devtools = await bert.page.context().newCDPSession(bert.page);
  await devtools.send("Performance.enable");
  const frames = await bert.page.evaluate(async () => {
    location.hash = "room=global";
    let frames = 0;
    for (; document.querySelectorAll(".said").length < 500; frames++) await new Promise(requestAnimationFrame);
    return frames;
  });
  const { metrics } = await devtools.send("Performance.getMetrics");
  const layouts = Number(metrics.find(({ name }) => name === "LayoutCount")?.value);
  assert.ok(layouts > 0 && layouts <= 2 * frames + 20, `${layouts} layouts in ${frames} frames`);
  await eventually("the list is at its end", () => bert.log.evaluate((log) => log.scrollHeight - log.scrollTop - log.clientHeight < 2));
});

test("on a phone, choosing the shown topic closes the list of topics", async (t) => {
  const { ada } = await start(t, NARROW);
  const menu = ada.page.getByRole("button", { name: /^Topics/ });
  await menu.click();
  await ada.page.getByRole("button", { name: "global", exact: true }).click();
  assert.equal(await menu.getAttribute("aria-expanded"), "false");
  await menu.click();
  await ada.join("global");
  assert.equal(await menu.getAttribute("aria-expanded"), "false");
  await ada.page.keyboard.type("In reach");
  assert.equal(await ada.message.inputValue(), "In reach");
});

test("the page rejects the name of a topic that can never work, even without a connection", async (t) => {
  const server = await Server.start(t);
  const ada = await Character.arrive(browser, `${server.url}/#room=a/b`);
  const rejects = (/** @type {string} */ name) => ada.page.getByRole("alert").getByText(`You cannot enter ${name}: `).waitFor();
  await ada.enter("Ada");
  await rejects("a/b");
  await server.stop("SIGKILL");
  await ada.lost();
  for (const name of ["c++", "a_b", "\u3164", "é".repeat(33)]) {
    await ada.page.evaluate((room) => (location.hash = `${new URLSearchParams({ room })}`), name);
    await rejects(name);
  }
  await ada.page.getByLabel("Another topic").fill("c++");
  await ada.page.keyboard.press("Enter");
  await rejects("c++");
  const valid = ["küche-2", "می\u200cروم", "🦋".repeat(16)];
  for (const name of valid) {
    await ada.join(name);
    await ada.say("Hello");
  }
  assert.deepEqual(await ada.topics(), ["global", ...valid]);
  await server.start();
  await eventually("the server accepts each name", async () => (await ada.page.locator(".said").count()) === valid.length);
});

for (const [size, viewport] of Object.entries({ wide: WIDE, narrow: NARROW })) {
  test(`a long run of one user's messages scrolls only the list, and a rejected one keeps its text: ${size}`, async (t) => {
    const { ada, broadcast } = await start(t, viewport);
    for (let index = 0; index < 60; index++) await broadcast(numbered(index));
    await ada.reads("line 59");
    assert.equal(await ada.page.evaluate(() => document.documentElement.scrollHeight), viewport.height);

    for (const text of ["Soup?", "Tea?"]) await ada.sayRejected(text);
    await ada.say("Bread?");
    await ada.reads("Bread?");
    await ada.page.reload();
    await ada.reads("Bread?");
    assert.equal(await ada.unsent.getByText("Not sent: the message is empty.").count(), 2);
    await ada.message.fill("A draft");
    await ada.screenshot(`rejected-${size}`);
    assert.deepEqual(await violations(ada), []);
    await ada.unsent.getByRole("button", { name: "Discard" }).last().dblclick();
    await ada.unsent.getByRole("button", { name: "Edit" }).click();
    assert.equal(await ada.message.inputValue(), "A draft\nSoup?");
    assert.equal(await ada.unsent.isVisible(), false);
  });
}

test("a kicked user is told so, keeps the draft, and can join again", async (t) => {
  const { ada, post } = await start(t);
  await ada.say("Before.");
  await ada.reads("Before.");
  await ada.message.fill("After.");
  const { character } = await post("/session", { token: await ada.token() });
  await post("/api/kick", { id: `users:${character.id}`, topic: "chat:global" });
  await ada.page.getByRole("status").getByText("Removed").waitFor();
  await ada.page.getByText("You were removed from this topic.").waitFor();
  assert.deepEqual(await ada.people(), []);
  await ada.message.press("Enter");
  await ada.screenshot("kicked-wide");
  await ada.page.getByRole("button", { name: "Join again" }).click();
  await ada.connected();
  await ada.message.press("Enter");
  await ada.reads("After.");
  assert.deepEqual(await ada.texts(), ["Before.", "After."]);
  assert.deepEqual(await ada.topics(), ["global"]);
});

test("the page shows an API broadcast, whichever fields it has", async (t) => {
  const { ada, broadcast } = await start(t);
  await broadcast({}, "typing");
  const payloads = [{ message: "Twice" }, { message: "Twice" }, { message: "Named", from: "Cron", at: 1e300 }, { from: null }];
  for (const payload of payloads) await broadcast(payload);
  await ada.reads('{"from":null}');
  const expected = [["Server", "Twice"], ["Server", "Twice"], ["Cron", "Named"], ["Server", '{"from":null}']];
  assert.deepEqual((await ada.lines()).map(({ who, text }) => [who, text]), expected);
  assert.deepEqual(ada.faults, []);
});

test("the server ignores an ID that it has accepted from that user, and accepts messages without one", async (t) => {
  const { url, ada, post } = await start(t);
  const tokens = [await ada.token(), (await post("/login", { name: "Bert" })).token];
  const pushes = [{ id: "1", message: " " }, { id: "1", message: "a" }, { id: "1", message: "a" }, { id: "x".repeat(65), message: "b" }];
  const outcome = await ada.page.evaluate(async ({ url, tokens, pushes }) => {
    const { Socket } = await import(`${url}/wingbeat.js`);
    const statuses = [];
    /** @type {string[]} */
    const heard = [];
    let last = Promise.resolve();
    for (const token of tokens) {
      const socket = new Socket("/socket", { params: { token } });
      const channel = socket.channel("chat:ids");
      socket.connect();
      channel.join();
      if (token === tokens[0]) {
        last = new Promise((resolve) => {
          channel.on("broadcast", (/** @type {any} */ { from, message }) => {
            heard.push(`${from.name} ${message}`);
            if (from.name === "Bert" && message === "c") resolve();
          });
        });
      }
      for (const push of [...pushes, { message: "c" }]) {
        statuses.push(await channel.push("broadcast", push).answer().then(() => "ok", () => "error"));
      }
    }
    await last;
    return { statuses: statuses.join(" "), heard };
  }, { url, tokens, pushes });
  assert.deepEqual(outcome, { statuses: "error ok ok error ok error ok ok error ok", heard: ["Ada a", "Ada c", "Bert a", "Bert c"] });
});
