// Tests the chat in Chromium: messages, topics, limits, logins with valid and forged tokens, and long polling where
// WebSockets are blocked. If the server stops and starts again, the pages reconnect by themselves.

import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { Character } from "./character.js";
import { Server } from "./server.js";

const browser = await chromiumForFile();

/** @param {import("node:test").TestContext} t */
async function twoCharacters(t) {
  const server = await Server.start(t);
  const ada = await Character.arrive(browser, server.url);
  const bert = await Character.arrive(browser, server.url);
  await ada.enter("Ada");
  await bert.enter("Bert");
  return { server, ada, bert };
}

/**
 * Sends a message and waits until all pages show it.
 * @param {Character} speaker
 * @param {string} message
 * @param {Character[]} readers
 */
async function saidToAll(speaker, message, ...readers) {
  await speaker.say(message);
  await Promise.all([speaker, ...readers].map((reader) => reader.reads(message)));
}

test("two characters in global read what both say, in order", async (t) => {
  const { ada, bert } = await twoCharacters(t);
  const began = Date.now();
  await saidToAll(ada, "Good evening.", bert);
  await saidToAll(bert, "Is it?", ada);
  // Both send at the same time. The messages of one person must stay in order. The order between the two is not
  // defined.
  const many = (/** @type {string} */ who) => Array.from({ length: 10 }, (_, at) => `${who} ${at}`);
  const talk = async (/** @type {Character} */ speaker, /** @type {string} */ who) => {
    for (const message of many(who)) await speaker.say(message);
  };
  await Promise.all([talk(ada, "one"), talk(bert, "two")]);
  for (const reader of [ada, bert]) {
    await reader.reads("one 9");
    await reader.reads("two 9");
    const lines = await reader.lines();
    assert.deepEqual(lines.slice(0, 2).map(({ who, text }) => [who, text]),
      [["Ada", "Good evening."], ["Bert", "Is it?"]]);
    const said = (/** @type {string} */ who) =>
      lines.slice(2).filter((line) => line.who === who).map(({ text }) => text);
    assert.deepEqual(said("Ada"), many("one"));
    assert.deepEqual(said("Bert"), many("two"));
  }
  const lines = await ada.lines();
  for (const { who, mine } of lines) assert.equal(mine, who === "Ada", "own words are marked, and no others");
  for (const { when } of lines) {
    const at = Date.parse(when ?? "");
    assert.ok(began <= at && at <= Date.now(), `${when}`);
  }
  assert.deepEqual([...ada.faults, ...bert.faults], []);
});

test("messages are text, whatever is in them", async (t) => {
  const { ada, bert } = await twoCharacters(t);
  for (const message of ["<img src=x onerror=alert(1)>", "<b>bold</b> &amp; \"so\"", "žluťoučký 🦋 שלום"]) {
    await saidToAll(ada, message, bert);
  }
  assert.equal(await bert.log.locator("img, b").count(), 0);
  assert.deepEqual(bert.faults, []);
});

test("topics are apart, and tell of what one has not read", async (t) => {
  const { ada, bert } = await twoCharacters(t);
  for (const character of [ada, bert]) {
    await character.page.getByLabel("Another topic").fill("Kitchen Table");
    await character.page.getByRole("button", { name: "Join", exact: true }).click();
    await character.page.getByRole("heading", { name: "kitchen-table" }).waitFor();
  }
  await saidToAll(ada, "Soup is ready.", bert);
  await bert.page.getByRole("button", { name: "global", exact: true }).click();
  assert.deepEqual(await bert.lines(), []);
  await ada.say("And bread.");
  await bert.page.getByRole("button", { name: "kitchen-table 1 unread" }).click();
  await bert.reads("And bread.");
  await bert.page.getByRole("button", { name: "Leave kitchen-table" }).click();
  await bert.page.getByRole("heading", { name: "global" }).waitFor();
  await ada.page.getByRole("button", { name: "global", exact: true }).click();
  await saidToAll(ada, "Anybody here?", bert);
});

test("a topic that cannot be is refused in words", async (t) => {
  const { ada } = await twoCharacters(t);
  await ada.page.getByLabel("Another topic").fill("no/such|topic");
  await ada.page.getByRole("button", { name: "Join", exact: true }).click();
  await ada.page.getByRole("alert").getByText(/cannot enter no\/such\|topic/).waitFor();
  await ada.page.getByRole("heading", { name: "global" }).waitFor();
});

test("a forged token is refused, and the page says so", async (t) => {
  const { ada } = await twoCharacters(t);
  const token = await ada.page.evaluate(() => sessionStorage.getItem("wingbeat.token"));
  await ada.store([["wingbeat.token", `${token?.slice(0, -4)}AAAA`]]);
  await ada.page.reload();
  await ada.sessionEnded();
  assert.equal(await ada.message.isVisible(), false);
  assert.equal(await ada.token(), null);
  await ada.enter("Mallory");
});

test("the server itself refuses a forged token, and a guest only a topic", async (t) => {
  const { server, ada } = await twoCharacters(t);
  const token = await ada.page.evaluate(() => sessionStorage.getItem("wingbeat.token"));
  /** @param {string | null} token */
  const knock = (token) =>
    ada.page.evaluate(async (token) => {
      const { Socket } = await import(String(new URL("/wingbeat.js", location.href)));
      const socket = new Socket("/socket", { params: { token }, reconnectAfterMs: () => 60_000 });
      const opened = await new Promise((resolve) => {
        socket.onOpen(() => resolve(true));
        socket.onError(() => resolve(false));
        socket.connect();
      });
      if (!opened) return "refused";
      const answer = await socket.channel("chat:global").join().answer().catch((/** @type {any} */ error) => error);
      socket.disconnect();
      return answer.response?.reason ?? "joined";
    }, token);
  assert.equal(await knock(token), "joined");
  assert.equal(await knock(null), "character required");
  for (const forged of [`${token?.slice(0, -4)}AAAA`, token?.slice(0, 20) ?? "", "", "x.y.z"]) {
    assert.equal(await knock(forged), "refused", forged);
  }
  const answer = await fetch(`${server.url}/socket/websocket?vsn=2.0.0&token=forged`);
  assert.equal(answer.status, 403);
});

test("a page that is loaded again comes back by the token it has kept", async (t) => {
  const { ada, bert } = await twoCharacters(t);
  await ada.page.goto(`${ada.page.url().split("#")[0]}#room=attic`);
  await ada.page.reload();
  await ada.connected();
  await ada.page.getByRole("heading", { name: "attic" }).waitFor();
  await ada.page.getByText("You are Ada", { exact: true }).waitFor();
  await bert.page.evaluate(() => (location.hash = "room=attic"));
  await bert.page.getByRole("heading", { name: "attic" }).waitFor();
  await saidToAll(ada, "Up here.", bert);
  assert.deepEqual((await ada.lines()).map(({ who, mine }) => [who, mine]), [["Ada", true]]);
});

for (const hindrance of ["cut", "hang", "mute"]) {
  test(`who stands behind a wall where WebSockets ${hindrance} chats by long poll`, async (t) => {
    const server = await Server.start(t);
    const blocker = (await FaultyProxy.start(server.url, t)).blockWebSockets(hindrance);
    const ada = await Character.arrive(browser, `http://${blocker.address}`, { fallsBack: true });
    const bert = await Character.arrive(browser, server.url);
    // The time for the WebSocket must not pass before its request has reached the proxy.
    await ada.stopClock();
    await ada.logIn("Ada");
    while (blocker.upgrades === 0) await once(blocker, "up");
    await ada.resumeClock();
    await ada.connected();
    await ada.joined();
    await bert.enter("Bert");
    await saidToAll(ada, "Can you hear me?", bert);
    await saidToAll(bert, "Loud and clear.", ada);
    assert.equal(blocker.upgrades, 1);
    // After a reload, the page uses long poll from the start.
    await ada.page.reload();
    await saidToAll(ada, "I am back.", bert);
    assert.equal(blocker.upgrades, 1);
    assert.deepEqual([...ada.faults, ...bert.faults], []);
  });
}

test("what is said while the server is away is sent when it is back", async (t) => {
  const { server, ada, bert } = await twoCharacters(t);
  // For Ada's page, the server is away for one second, however long its start takes.
  await ada.stopClock();
  await server.stop("SIGKILL");
  await Promise.all([ada.lost(), bert.lost()]);
  await ada.say("Can you hear me?");
  await ada.page.context().clock.runFor(1000);
  await ada.page.getByText("will be sent when the connection is back").waitFor();
  await server.start();
  await ada.resumeClock();
  // Bert may reconnect only after Ada's message was sent, so only her page is sure to show it.
  await ada.reads("Can you hear me?");
  await ada.page.getByText("will be sent when the connection is back").waitFor({ state: "detached" });
});

for (const [how, signal] of /** @type {[string, NodeJS.Signals][]} */ ([
  ["a server that is killed and comes back", "SIGKILL"],
  ["a server that is stopped and comes back", "SIGTERM"],
])) {
  test(`${how} brings both back by themselves`, async (t) => {
    const { server, ada, bert } = await twoCharacters(t);
    await saidToAll(ada, "Before.", bert);
    const status = await server.stop(signal);
    assert.equal(status, signal === "SIGKILL" ? null : 0);
    await Promise.all([ada.lost(), bert.lost()]);
    await ada.screenshot(`lost-wide-${signal}`);
    await server.start();
    await Promise.all([ada.connected(), bert.connected()]);
    await saidToAll(ada, "After.", bert);
    await saidToAll(bert, "Indeed.", ada);
    for (const reader of [ada, bert]) {
      assert.deepEqual((await reader.lines()).map(({ who, text }) => [who, text]),
        [["Ada", "Before."], ["Ada", "After."], ["Bert", "Indeed."]]);
    }
    assert.deepEqual((await ada.lines()).map(({ mine }) => mine), [true, true, false]);
  });
}

test("a server told to stop closes with 1012 and ends", async (t) => {
  const { server, ada } = await twoCharacters(t);
  await ada.page.evaluate(async () => {
    const { Socket } = await import(String(new URL("/wingbeat.js", location.href)));
    const socket = new Socket("/socket", { reconnectAfterMs: () => 60_000 });
    const closed = new Promise((resolve) => socket.onClose((/** @type {any} */ { code }) => resolve(code)));
    await new Promise((resolve) => {
      socket.onOpen(resolve);
      socket.connect();
    });
    Object.assign(window, { socketClosed: closed });
  });
  assert.equal(await server.stop("SIGINT"), 0);
  assert.equal(await ada.page.evaluate(() => /** @type {any} */ (window).socketClosed), 1012);
});

test("who floods a topic is refused, and the topic is not", async (t) => {
  const { ada, bert } = await twoCharacters(t);
  const token = await ada.page.evaluate(() => sessionStorage.getItem("wingbeat.token"));
  const began = performance.now();
  const refused = await ada.page.evaluate(async (token) => {
    const { Socket } = await import(String(new URL("/wingbeat.js", location.href)));
    const socket = new Socket("/socket", { params: { token } });
    socket.connect();
    const channel = socket.channel("chat:global");
    await channel.join().answer();
    const said = Array.from({ length: 60 }, async (_, n) => {
      const answer = await channel.push("broadcast", { message: `flood ${n}` }).answer().catch((/** @type {any} */ error) => error);
      return answer.response?.reason === "rate_limited";
    });
    const answers = await Promise.all(said);
    socket.disconnect();
    return answers.filter(Boolean).length;
  }, token);
  // The limit is a burst of 30 messages, and 3 more each second.
  const more = Math.floor((3 * (performance.now() - began)) / 1000);
  assert.ok(refused >= 30 - more && refused <= 30, `${refused} of 60, in the time for ${more} more than the burst`);
  await saidToAll(bert, "What was that?", ada);
});

test("names and messages have limits, and say so", async (t) => {
  const { ada } = await twoCharacters(t);
  const long = "x".repeat(1001);
  for (const [length, hint] of [[998, "2 characters left"], [999, "1 character left"], [1001, "1 character too many"]]) {
    await ada.message.fill("x".repeat(Number(length)));
    await ada.page.getByText(`${hint}`, { exact: true }).waitFor();
  }
  await ada.say(long);
  await ada.page.getByRole("alert").getByText(/Not sent: .*1000/).waitFor();
  assert.equal(await ada.message.inputValue(), long, "what was typed is not lost");
  await ada.logOut();
  // Remove the limit of the input field, to test the limit of the server.
  await ada.name.evaluate((field) => field.removeAttribute("maxlength"));
  await ada.name.fill("n".repeat(25));
  await ada.page.getByRole("button", { name: "Enter" }).click();
  await ada.page.getByRole("alert").getByText(/24/).waitFor();
  await ada.logIn("\u200d");
  await ada.page.getByRole("alert").getByText(/enter your name/).waitFor();
  await ada.enter("Ada again");
  await ada.say("Short.");
  await ada.reads("Short.");
});
