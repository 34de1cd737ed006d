// Tests that the example `board` loses and hides nobody's text when users collide, or when the network or server fails.

import assert from "node:assert/strict";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { eventually } from "../../kit/wait.js";
import { add, card, confirmed, field, post, shown, texts } from "./board.js";
import { Character, NARROW, violations } from "./character.js";
import { BOARD, breakWrites, newFile, sql } from "./examples.js";
import { Server } from "./server.js";

const browser = await chromiumForFile();

/**
 * Starts a board with these cards, and two users. Ada's traffic goes through `relay`.
 * @param {import("node:test").TestContext} t
 * @param {string[]} cards
 * @param {import("playwright-core").BrowserContextOptions} [options] for Ada
 */
async function start(t, cards, options) {
  const file = newFile();
  const server = await Server.start(t, [BOARD, file]);
  for (const id of cards) await post(server, id, {});
  const relay = await FaultyProxy.start(server.url, t);
  const ada = await Character.arrive(browser, `http://${relay.address}`, { reducedMotion: "reduce", ...options });
  const bert = await Character.arrive(browser, server.url, { reducedMotion: "reduce" });
  await Promise.all([ada.connected(), bert.connected()]);
  return { file, server, relay, ada, bert };
}

/** @param {Character} person @param {string} old @param {string} text */
async function write(person, old, text) {
  await field(person, old).fill(text);
  await person.page.keyboard.press("Enter");
}

/** @param {Character} person @param {string} text */
const remove = (person, text) => card(person, text).getByRole("button", { name: "Delete" }).click();

/** Returns the text and the state of each item in the list of unsent changes. @param {Character} person */
const unsent = ({ page }) => page.locator("#unsent p").allTextContents();

const CHANGED = "Not sent: someone else has changed the card.";
const DELETED = "Not sent: someone else has deleted the card.";

test("of two users who type on one card, one wins, and the other keeps every letter, even after a reload", async (t) => {
  const { relay, ada, bert } = await start(t, ["x"], { viewport: NARROW });
  relay.delay(80);
  const drafts = /** @type {const} */ ([[ada, "a".repeat(20)], [bert, "b".repeat(20)]]);
  for (const [person] of drafts) await field(person, "x").press("End");
  await Promise.all(drafts.map(([person, text]) => person.page.keyboard.type(text, { delay: 10 })));
  await bert.page.keyboard.press("Enter");
  await card(ada, `x${"b".repeat(20)}`).waitFor();
  await ada.page.keyboard.type("!\n");
  await confirmed(ada);
  assert.deepEqual(await unsent(ada), [`x${"a".repeat(20)}!`, CHANGED]);
  assert.deepEqual(await texts(ada), [`x${"b".repeat(20)}`]);
  assert.deepEqual(await violations(ada), []);

  ada.page.on("dialog", (dialog) => dialog.accept());
  await ada.page.reload();
  await ada.connected();
  assert.deepEqual(await unsent(ada), [`x${"a".repeat(20)}!`, CHANGED]);
  await ada.page.getByRole("button", { name: "Discard" }).click();
  assert.deepEqual(await unsent(ada), []);
});

test("offline edits overwrite and delete no text that their user hasn't seen", async (t) => {
  const { relay, ada, bert } = await start(t, ["gone", "kept", "own", "shared"], { viewport: NARROW });
  relay.refuse();
  await ada.lost();
  await remove(ada, "kept");
  await write(ada, "gone", "Ada's first");
  await write(ada, "shared", "Ada's second");
  await write(ada, "own", "one");
  await write(ada, "one", "two");
  await remove(bert, "gone");
  await write(bert, "shared", "Bert's first");
  await write(bert, "kept", "Bert's second");
  await confirmed(bert);
  relay.restore();
  await confirmed(ada);
  assert.deepEqual(await unsent(ada), ["Delete “kept”", CHANGED, "Ada's first", DELETED, "Ada's second", CHANGED]);
  assert.deepEqual(await texts(ada), ["Bert's second", "two", "Bert's first"]);
  await ada.screenshot("board-rejected-narrow");
  await ada.page.getByRole("button", { name: "Discard" }).first().dblclick();
  assert.equal((await unsent(ada)).length, 4);
});

test("cards that two users add during a cut don't cover each other", async (t) => {
  const { relay, ada, bert } = await start(t, []);
  relay.refuse();
  await ada.lost();
  for (const text of ["one", "two", "three"]) await Promise.all([add(ada, `Ada ${text}`), add(bert, `Bert ${text}`)]);
  await confirmed(bert);
  relay.restore();
  await confirmed(ada);
  const places = Object.values(await shown(ada)).map(({ at }) => at);
  assert.equal(places.length, 6);
  for (const [x, y] of places) {
    assert.equal(places.filter((other) => Math.abs(other[0] - x) < 224 && Math.abs(other[1] - y) < 168).length, 1);
  }
});

test("a confirmed card survives kill -9", async (t) => {
  const { server, ada } = await start(t, []);
  await add(ada, "tea");
  await confirmed(ada);
  await server.stop("SIGKILL");
  await server.start();
  const later = await Character.arrive(browser, server.url);
  await later.connected();
  assert.deepEqual(await texts(later), ["tea"]);
});

test("while saves fail, an edit stays pending, so a crash doesn't lose it", async (t) => {
  const { file, server, ada, bert } = await start(t, []);
  const repair = breakWrites(file, "UPDATE OF cards ON boards");
  await add(ada, "tea");
  await card(bert, "tea").waitFor();
  assert.equal(await (await post(server, "script", {})).text(), "not saved");
  await card(ada, "tea").getByText("Sending…").waitFor();
  await server.stop("SIGKILL");
  repair();
  await server.start();
  await confirmed(ada);
  assert.deepEqual(await texts(ada), ["tea"]);
});

test("a card that is deleted under the user's cursor keeps the focus and the text", async (t) => {
  const { ada, bert } = await start(t, ["idle", "tea"]);
  // The deletion comes after the first keystroke, or before it.
  for (const [id, before] of /** @type {const} */ ([["tea", " and"], ["idle", ""]])) {
    await field(ada, id).press("End");
    await ada.page.keyboard.type(before);
    await remove(bert, id);
    await card(ada, id).getByText("Card deleted").waitFor();
    await ada.page.keyboard.type(" some cake");
    await ada.page.getByLabel("Your name").focus();
    await confirmed(ada);
  }
  assert.deepEqual(await unsent(ada), ["tea and some cake", DELETED, "idle some cake", DELETED]);
  assert.deepEqual(await texts(ada), []);
  assert.deepEqual(ada.faults, []);
});

for (const isKilled of [false, true]) {
  test(`an add whose reply was lost doesn't bring back a deleted card${isKilled ? ", even after kill -9" : ""}`, async (t) => {
    const { server, relay, ada, bert } = await start(t, []);
    relay.silence("down");
    await add(ada, "tea");
    await remove(bert, "tea");
    await confirmed(bert);
    assert.deepEqual(await unsent(ada), ["tea", "Sending…"]);
    if (isKilled) await server.stop("SIGKILL").then(() => server.start());
    relay.restore();
    await confirmed(ada);
    assert.deepEqual(await texts(ada), []);
    assert.deepEqual(await unsent(ada), []);
  });
}

/** @type {Record<string, (setting: Awaited<ReturnType<typeof start>>) => unknown>} how each outage begins */
const OUTAGES = {
  "a silent cut": ({ relay }) => relay.silence(),
  "a cut that the page has noticed": ({ relay, ada }) => Promise.all([relay.refuse(), ada.lost()]),
  "a loss of replies": ({ relay }) => relay.silence("down"),
  "a restart": ({ server, ada }) => Promise.all([server.stop("SIGKILL"), ada.lost()]),
};

for (const [outage, begin] of Object.entries(OUTAGES)) {
  test(`a new name loses no edit, and labels the user's only cursor, after ${outage}`, async (t) => {
    const setting = await start(t, ["old"]);
    const { server, relay, ada, bert } = setting;
    await begin(setting);
    await add(ada, "before");
    await ada.page.getByLabel("Your name").fill("Ada");
    await write(ada, "old", "between");
    await ada.page.getByLabel("Your name").fill("Countess");
    await add(ada, "after");
    if (outage === "a restart") await server.start();
    relay.restore();
    await confirmed(ada);
    assert.deepEqual(await unsent(ada), []);
    await card(bert, "after").waitFor();
    for (const person of [ada, bert]) assert.deepEqual(await texts(person), ["before", "after", "between"]);
    await ada.page.mouse.move(700, 500);
    await eventually("Bert sees the name", async () => `${await bert.page.locator(".cursor span").allTextContents()}` === "Countess");
    assert.deepEqual([...ada.faults, ...bert.faults], []);
  });
}

const DRAFTS = { "an overlong draft": "a".repeat(201), "a draft": "tea and cake", "an undone draft": "tea" };

for (const [kind, draft] of Object.entries(DRAFTS)) {
  test(`Delete removes no text that ${kind} has hidden, but removes it once the user has seen it`, async (t) => {
    const { ada, bert } = await start(t, ["own", "tea"]);
    await field(ada, "own").fill(draft);
    await remove(ada, "own");
    await card(bert, "own").waitFor({ state: "detached" });

    await field(ada, "tea").fill(draft);
    await write(bert, "tea", "Bert's text");
    // A slow click: whatever the press has sent is answered before the release.
    await card(ada, "Bert's text").getByRole("button", { name: "Delete" }).hover();
    await ada.page.mouse.down();
    await confirmed(ada);
    await ada.page.mouse.up();
    await confirmed(ada);
    assert.deepEqual(await unsent(ada), ["Delete “tea”", CHANGED]);
    for (const person of [ada, bert]) assert.deepEqual(await texts(person), ["Bert's text"]);
    await ada.screenshot("board-delete-rejected-wide");

    await remove(ada, "Bert's text");
    await card(bert, "Bert's text").getByText("Card deleted").waitFor();
    assert.deepEqual(await texts(ada), []);
  });
}

test("a tap on Delete removes no text that a draft has hidden, even after a lost reply and a restart", async (t) => {
  const { server, relay, ada, bert } = await start(t, ["tea"], { viewport: NARROW, isMobile: true, hasTouch: true });
  await field(ada, "tea").fill("a".repeat(201));
  await write(bert, "tea", "Bert's text");
  await Promise.all([confirmed(bert), card(ada, "Bert's text").waitFor()]);
  relay.silence("down");
  await card(ada, "Bert's text").getByRole("button", { name: "Delete" }).tap();
  assert.deepEqual(await unsent(ada), ["Delete “tea”", "Sending…"]);
  await server.stop("SIGKILL");
  await server.start();
  relay.restore();
  await confirmed(ada);
  assert.deepEqual(await unsent(ada), ["Delete “tea”", CHANGED]);
  assert.deepEqual(await texts(ada), ["Bert's text"]);
  await ada.screenshot("board-delete-rejected-narrow");
});

test("a page marks its pending edits, and asks before it is closed with one or with a draft", async (t) => {
  const { relay, ada } = await start(t, ["edited", "untouched"]);
  const asks = async () => {
    const [question] = await Promise.all([ada.page.waitForEvent("dialog"), ada.page.close({ runBeforeUnload: true })]);
    assert.equal(question.type(), "beforeunload");
    await question.dismiss();
  };
  await field(ada, "edited").click();
  relay.silence();
  await field(ada, "edited").fill("offline");
  await asks();
  await ada.page.getByLabel("Your name").focus();
  await card(ada, "offline").getByText("Sending…").waitFor();
  assert.equal(await card(ada, "untouched").getByText("Sending…").count(), 0);
  await asks();

  relay.restore();
  await confirmed(ada);
  ada.page.on("dialog", (dialog) => {
    ada.faults.push("the page has asked, although all edits are confirmed");
    dialog.accept();
  });
  await ada.page.reload();
  await ada.connected();
  assert.deepEqual(await texts(ada), ["offline", "untouched"]);
  assert.deepEqual(ada.faults, []);
});

test("a card shows all of its 200 characters, and a longer text is neither cut nor sent", async (t) => {
  const { server, ada, bert } = await start(t, ["tea"], { viewport: NARROW });
  const long = ["Ask three customers what they miss. ".repeat(6).slice(0, 200), "W".repeat(200), "語".repeat(200)];
  for (const [id, text] of long.entries()) await post(server, `${id}`, { text });
  /** @param {Character} person */
  const showsAll = ({ page }) =>
    eventually("no card hides text", () =>
      page.getByLabel("Text").evaluateAll((all) => all.length === 4 && all.every((one) => one.scrollHeight <= one.clientHeight)),
    );
  await Promise.all([showsAll(ada), showsAll(bert)]);
  await ada.page.getByLabel("Arrange the cards").click();
  await showsAll(ada);

  const tooLong = "a".repeat(201);
  await write(bert, "tea", tooLong);
  await add(bert, tooLong);
  await card(bert, "tea").getByText("Too long to save").waitFor();
  assert.equal(await field(bert, "tea").inputValue(), tooLong);
  assert.equal(await bert.page.getByLabel("New card").inputValue(), tooLong);
  assert.deepEqual(await unsent(bert), []);
});

test("a double click on Delete in a phone's list deletes one card", async (t) => {
  const { ada } = await start(t, ["one", "two"], { viewport: NARROW });
  await card(ada, "one").getByRole("button", { name: "Delete" }).dblclick();
  await confirmed(ada);
  assert.deepEqual(await texts(ada), ["two"]);
});

test("a database without the table of recent edits opens with all its cards, and takes edits", async (t) => {
  const file = newFile();
  const cards = {
    "1799165840000-k3j2h1g0": { text: "", colour: "yellow", at: [36, 36] },
    lunch: { text: "Lunch is\nhere", colour: "green", at: [36, 36] },
  };
  sql(file, "CREATE TABLE boards (topic TEXT PRIMARY KEY, generation INTEGER NOT NULL, cards TEXT NOT NULL) STRICT");
  sql(file, `INSERT INTO boards VALUES ('board:team', 1700000000000000, '${JSON.stringify(cards)}')`);
  const server = await Server.start(t, [BOARD, file]);
  const ada = await Character.arrive(browser, server.url, { reducedMotion: "reduce" });
  await ada.connected();
  assert.deepEqual(await shown(ada), cards);
  assert.equal((await post(server, "new", { at: [600, 36] })).status, 204);
  const added = { text: "new", colour: "yellow", at: [600, 36] };
  assert.deepEqual(JSON.parse(sql(file, "SELECT cards FROM boards")), { ...cards, new: added });
});
