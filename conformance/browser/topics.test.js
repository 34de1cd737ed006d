// Tests the topics of the chat: their drafts and messages across a reload, long lists, kicks, and API broadcasts.

import assert from "node:assert/strict";
import { test } from "node:test";

import { chromiumForFile } from "../kit/chromium.js";
import { Program } from "../kit/program.js";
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

test("a login from the address survives a reload", async (t) => {
  const { url, ada } = await start(t);
  const other = await Character.arrive(browser, `${url}/#token=${await ada.token()}`);
  await other.connected();
  await other.page.reload();
  await other.page.getByText("You are Ada", { exact: true }).waitFor();
});

for (const hasReloaded of [false, true]) {
  test(`unsent messages and drafts outlast their token, ${hasReloaded ? "with" : "without"} a reload`, async (t) => {
    const server = await Server.start(t);
    const ada = await Character.arrive(browser, server.url);
    await ada.enter("Ada");
    await server.stop("SIGKILL");
    await ada.lost();
    for (const text of ["one", "two"]) await ada.say(text);
    await ada.message.fill("three");
    await ada.join("attic");
    if (hasReloaded) await ada.page.goto("about:blank");
    await server.start("another secret, with which no token was ever signed");
    if (hasReloaded) await ada.page.goto(server.url).then(() => ada.enter("Ada"));
    await ada.page.getByRole("button", { name: "global", exact: true }).click();
    await ada.reads("two");
    assert.deepEqual(await ada.texts(), ["one", "two"]);
    assert.equal(await ada.message.inputValue(), "three");
  });
}

for (const [size, viewport] of Object.entries({ wide: WIDE, narrow: NARROW })) {
  test(`a long run of one user's messages scrolls only the list, and a rejected one keeps its text: ${size}`, async (t) => {
    const { ada, broadcast } = await start(t, viewport);
    for (let index = 0; index < 60; index++) await broadcast(numbered(index));
    await ada.reads("line 59");
    assert.equal(await ada.page.evaluate(() => document.documentElement.scrollHeight), viewport.height);

    for (const text of ["Soup\u200b?", "Tea\u200b?", "Bread?"]) await ada.say(text);
    await ada.reads("Bread?");
    await ada.page.reload();
    await ada.reads("Bread?");
    assert.equal(await ada.unsent.getByText("Not sent: the message contains invisible characters.").count(), 2);
    await ada.message.fill("A draft");
    await ada.screenshot(`rejected-${size}`);
    assert.deepEqual(await violations(ada), []);
    await ada.unsent.getByRole("button", { name: "Discard" }).last().dblclick();
    await ada.unsent.getByRole("button", { name: "Edit" }).click();
    assert.equal(await ada.message.inputValue(), "A draft\nSoup\u200b?");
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
