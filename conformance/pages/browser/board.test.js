// Tests the example `board`: its page, and two nodes that share a SQLite file while each of them is replaced.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, rmSync } from "node:fs";
import { test } from "node:test";

import { Broker, brokersFor } from "../../kit/brokers.js";
import { chromiumForFile } from "../../kit/chromium.js";
import { checkField, checkUserText } from "../../kit/text.js";
import { add, card, confirmed, post, shown } from "./board.js";
import { Character, NARROW, violations } from "./character.js";
import { BOARD, newFile, sql } from "./examples.js";
import { checkBrokerUrls, Server } from "./server.js";

const browser = await chromiumForFile();

/**
 * @param {{ url: string }} server
 * @param {string} name
 * @param {import("playwright-core").BrowserContextOptions} [options]
 */
async function arrive(server, name, options) {
  const person = await Character.arrive(browser, server.url, { reducedMotion: "reduce", ...options });
  await person.connected();
  await person.page.getByLabel("Your name").fill(name);
  await person.page.keyboard.press("Enter");
  return person;
}

/** @param {Character} person @param {string} text */
const handle = (person, text) => card(person, text).getByRole("button", { name: "Move" });

/** Drags a card by this many pixels. @param {Character} person @param {string} text @param {[number, number]} by */
async function drag(person, text, [right, down]) {
  const { x, y } = (await handle(person, text).boundingBox()) ?? assert.fail(`${text} is not visible`);
  const { mouse } = person.page;
  await mouse.move(x + 20, y + 16);
  await mouse.down();
  await mouse.move(x + 20 + right, y + 16 + down, { steps: 3 });
  await mouse.up();
}

for (const { name, skip } of brokersFor(["postgres"], ["nats", "redis", "postgres"])) {
  test(`two pages move cards while their nodes are replaced, and end alike: ${name}`, { skip }, async (t) => {
    const [file, broker] = [newFile(), await Broker.start(t, /** @type {"nats" | "redis" | "postgres"} */ (name))];
    const first = await Server.start(t, [BOARD, file, broker.url]);
    const second = await Server.start(t, [BOARD, file, broker.url]);
    // The first node loads the room, so the first replacement is that of its owner.
    assert.equal((await post(first, "ada", { at: [20, 20] })).status, 204);
    assert.equal((await post(second, "bert", { at: [20, 200] })).status, 204);
    assert.equal((await post(second, "both", { at: [500, 420] })).status, 204);
    const [ada, bert] = [await arrive(first, "Ada"), await arrive(second, "Bert")];

    let isReplacing = true;
    /**
     * Drags the shared card, and moves the person's own by one pixel, until both nodes are new. Returns how often.
     * @param {Character} person @param {string} own @param {number} way
     */
    const keepMoving = async (person, own, way) => {
      let moves = 0;
      for (; isReplacing; moves += 1) {
        await drag(person, "both", [way, 0]);
        await drag(person, own, [1, 0]);
      }
      return moves;
    };
    const replace = async () => {
      for (const [node, person] of /** @type {const} */ ([[first, ada], [second, bert]])) {
        // No page sends this card again, so it must come from the store.
        assert.equal((await post(node, `before-${new URL(node.url).port}`, { at: [900, 200] })).status, 204);
        assert.equal(await node.stop("SIGTERM"), 0);
        await person.lost();
        await node.start();
        await Promise.all([ada.connected(), bert.connected()]);
      }
    };
    const [adas, berts] = await Promise.all([
      keepMoving(ada, "ada", 3),
      keepMoving(bert, "bert", -3),
      replace().finally(() => {
        isReplacing = false;
      }),
    ]);
    assert.ok(adas > 1 && berts > 1, `only ${adas} and ${berts} moves`);

    // Broadcasts have one order, so a page that shows this card has all earlier edits.
    await Promise.all([confirmed(ada), confirmed(bert)]);
    assert.equal((await post(first, "last", { at: [900, 20] })).status, 204);
    await Promise.all([card(ada, "last").waitFor(), card(bert, "last").waitFor()]);
    const board = await shown(ada);
    assert.deepEqual([board.ada?.at, board.bert?.at], [[20 + adas, 20], [20 + berts, 200]]);
    assert.equal(Object.keys(board).filter((id) => id.startsWith("before-")).length, 2);
    assert.deepEqual(await shown(bert), board);
    assert.deepEqual(await Promise.all([first.stop("SIGTERM"), second.stop("SIGTERM")]), [0, 0]);
    assert.deepEqual(JSON.parse(sql(file, "SELECT cards FROM boards")), board);
    assert.deepEqual([...ada.faults, ...bert.faults], []);
  });
}

test("each scheme of a broker is accepted, and another is refused with examples", (t) => checkBrokerUrls(t, [BOARD, newFile()]));

test("--help prints the usage, and creates no database", () => {
  const cwd = newFile();
  mkdirSync(cwd);
  for (const option of ["--help", "-h"]) assert.match(execFileSync(BOARD, [option], { cwd, encoding: "utf8" }), /^Usage: board/);
  assert.deepEqual(readdirSync(cwd), []);
});

test("a phone shows every card without scrolling sideways, adds cards at free places, and can arrange them", async (t) => {
  const server = await Server.start(t, [BOARD, newFile()]);
  await post(server, "far", { at: [2100, 1400] });
  const ada = await arrive(server, "Ada", { viewport: NARROW, isMobile: true, hasTouch: true });
  const bert = await arrive(server, "Bert");
  for (let count = 0; count < 6; count += 1) await add(ada, `Card ${count}`);
  await Promise.all([confirmed(ada), card(bert, "Card 5").waitFor()]);
  await ada.screenshot("board-phone");
  for (const { at } of Object.values(await shown(ada))) assert.equal(at[0], 12);
  assert.equal(await ada.page.locator("main").evaluate((main) => main.scrollWidth), NARROW.width);
  const places = Object.values(await shown(bert)).map(({ at }) => at);
  for (const [x, y] of places) {
    assert.equal(places.filter((other) => Math.abs(other[0] - x) < 224 && Math.abs(other[1] - y) < 168).length, 1);
  }

  await ada.page.getByLabel("Arrange the cards").tap();
  await handle(ada, "Card 0").scrollIntoViewIfNeeded();
  await drag(ada, "Card 0", [30, 10]);
  await ada.screenshot("board-phone-arranged");
  await confirmed(ada);
  await post(server, "last", {});
  await Promise.all([card(ada, "last").waitFor(), card(bert, "last").waitFor()]);
  assert.deepEqual(await shown(ada), await shown(bert));
  assert.deepEqual(Object.values(await shown(bert)).find(({ text }) => text === "Card 0")?.at, [66, 46]);
});

test("cards and names have their own direction, and stay in their place", async (t) => {
  const server = await Server.start(t, [BOARD, newFile()]);
  await post(server, "card", {});
  const [ada, bert] = [await arrive(server, "Ada"), await arrive(server, "Bert")];
  await checkField(ada.page.getByLabel("Text"));
  await checkField(bert.page.getByLabel("Your name"));
  await bert.page.mouse.move(400, 300);
  const rename = async (/** @type {string} */ name) => {
    await bert.page.getByLabel("Your name").fill(name);
    await bert.page.keyboard.press("Enter");
  };
  // While Ada's clock stands, her page hides no cursor, so it changes only when a new name arrives.
  await ada.stopClock();
  await checkUserText(ada.page, rename);
});

test("a card is added, written, painted, moved and deleted by keyboard alone; texts stay text", async (t) => {
  const server = await Server.start(t, [BOARD, newFile()]);
  const [bert, ada] = [await arrive(server, "<i>Bert</i>"), await arrive(server, "Ada")];
  const press = async (/** @type {string[]} */ ...keys) => {
    for (const key of keys) await ada.page.keyboard.press(key);
  };
  const text = "<img src=x onerror=alert(1)>";
  await press("Tab");
  await ada.page.keyboard.type("tea\n");
  await confirmed(ada);
  await press("Tab", "Tab", "Tab", "Tab", "Tab", "Tab", "ControlOrMeta+a");
  await ada.page.keyboard.type(text);
  await press("Shift+Tab", "Shift+Tab", "Enter", "Shift+Tab", "ArrowRight", "ArrowDown", "ArrowDown");
  await confirmed(ada);
  await post(server, "last", { at: [600, 20] });
  await card(bert, "last").waitFor();
  assert.deepEqual(Object.values(await shown(bert))[0], { text, colour: "pink", at: [60, 84] });

  await bert.page.mouse.move(400, 400);
  await ada.page.getByText("<i>Bert</i>").waitFor();
  await press("Tab", "Tab", "Enter");
  await card(bert, text).waitFor({ state: "detached" });
  assert.equal(await ada.page.evaluate(() => document.activeElement?.localName), "main");
  assert.deepEqual([...ada.faults, ...bert.faults], []);
});

test("a page that joins again drops the cards that the snapshot lacks", async (t) => {
  const file = newFile();
  const server = await Server.start(t, [BOARD, file]);
  await post(server, "old", {});
  const ada = await arrive(server, "Ada");
  await card(ada, "old").waitFor();
  await server.stop("SIGKILL");
  await ada.lost();
  rmSync(file);
  await server.start();
  await ada.connected();
  assert.deepEqual(await shown(ada), {});
});

test("a full board and a bad card are rejected with a reason", async (t) => {
  const server = await Server.start(t, [BOARD, newFile()]);
  assert.match(await (await post(server, "far", { at: [9999, 0] })).text(), /expected a point up to/);
  let count = 0;
  while ((await post(server, `${count}`, { at: [36, 36] })).ok) count += 1;
  assert.ok(count >= 50, `only ${count} cards fit`);
  const rejected = await post(server, "more", { at: [36, 36] });
  assert.deepEqual([rejected.status, await rejected.text()], [409, "the board is full"]);
  const ada = await arrive(server, "Ada");
  await add(ada, "One more");
  await ada.page.getByRole("listitem").filter({ hasText: "One more" }).getByText("Not sent: the board is full.").waitFor();
  assert.equal(await ada.page.getByRole("article").count(), count);
  await ada.screenshot("board-full");
});

const CARDS = [
  { text: "Plan the launch: who writes the post?", colour: "yellow", at: [40, 36] },
  { text: "Fix the login on phones", colour: "pink", at: [290, 70] },
  { text: "Ask three customers what they miss", colour: "blue", at: [610, 40] },
  { text: "Deploy on Friday, with the board open", colour: "green", at: [90, 252] },
  { text: "Cake at four", colour: "violet", at: [480, 262] },
];

for (const [size, viewport] of Object.entries({ wide: { width: 880, height: 560 }, narrow: NARROW })) {
  for (const colorScheme of /** @type {const} */ (["light", "dark"])) {
    test(`axe finds no fault, and only the board scrolls sideways: ${size}, ${colorScheme}`, async (t) => {
      const server = await Server.start(t, [BOARD, newFile()]);
      const ada = await arrive(server, "Ada", { viewport, colorScheme });
      const check = async (/** @type {string} */ state) => {
        await ada.screenshot(`board-${state}-${size}-${colorScheme}`);
        assert.deepEqual(await violations(ada), [], state);
        assert.equal(await ada.page.evaluate(() => document.documentElement.scrollWidth), viewport.width, state);
      };
      await ada.page.getByText("No cards yet").waitFor();
      await ada.page.getByLabel("Your name").blur();
      await check("empty");

      for (const [id, card] of CARDS.entries()) await post(server, `${id}`, card);
      for (const [name, x, y] of /** @type {const} */ ([["Bert", 400, 330], ["Grace", 740, 400]])) {
        await (await arrive(server, name)).page.mouse.move(x, y);
        await ada.page.getByText(name).waitFor({ state: "attached" });
      }
      await check("cards");

      await server.stop("SIGKILL");
      await ada.lost();
      await check("lost");
    });
  }
}
