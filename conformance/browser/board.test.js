// Tests the example `board`: its page, and two nodes that share a SQLite file while each of them is replaced.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { fileURLToPath } from "node:url";

import { Broker, brokersFor } from "../kit/brokers.js";
import { chromiumForFile } from "../kit/chromium.js";
import { FaultyProxy } from "../kit/proxy.js";
import { checkField, checkUserText } from "../kit/text.js";
import { Character, NARROW, violations } from "./character.js";
import { checkBrokerUrls, Server } from "./server.js";

const BOARD = process.env.BOARD_EXAMPLE ?? fileURLToPath(new URL("../../target/debug/examples/board", import.meta.url));

const browser = await chromiumForFile();
const folder = mkdtempSync(join(tmpdir(), "wingbeat-board-"));
after(() => rmSync(folder, { recursive: true }));

let files = 0;
const newFile = () => join(folder, `${files++}.sqlite`);

/** Returns the cards that SQLite has. Node.js 20 cannot read the file itself. @param {string} file */
function stored(file) {
  const read = "import sqlite3, sys; print(*sqlite3.connect(sys.argv[1]).execute(sys.argv[2]).fetchone())";
  return JSON.parse(execFileSync("python3", ["-c", read, file, "SELECT cards FROM boards"], { encoding: "utf8" }));
}

/**
 * Adds a card through the HTTP route, and returns the response.
 * @param {Server} server
 * @param {string} id
 * @param {{ text?: string, colour?: string, at?: number[] }} card
 */
function post(server, id, { text = id, colour = "yellow", at = [0, 0] }) {
  const headers = { "content-type": "application/json" };
  return fetch(`${server.url}/cards/${id}`, { method: "POST", headers, body: JSON.stringify({ text, colour, at }) });
}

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
const card = ({ page }, text) => page.getByRole("article", { name: text, exact: true });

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

/** Waits until the room has confirmed all edits of this page. @param {Character} person */
async function confirmed(person) {
  await person.connected();
  await person.page.locator("#cards[aria-busy=false]").waitFor({ state: "attached" });
}

/** Returns the cards as the page has drawn them. @param {Character} person */
function shown({ page }) {
  return page.getByRole("article").evaluateAll((cards) => {
    const origin = document.querySelector("#board")?.getBoundingClientRect() ?? new DOMRect();
    const entries = cards.map((card) => {
      const { x, y } = card.getBoundingClientRect();
      const [text, { id, colour }] = [card.querySelector("textarea")?.value, card.dataset];
      return [id, { text, colour, at: [x - origin.x, y - origin.y] }];
    });
    return Object.fromEntries(entries);
  });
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
    assert.deepEqual([board.ada.at, board.bert.at], [[20 + adas, 20], [20 + berts, 200]]);
    assert.equal(Object.keys(board).filter((id) => id.startsWith("before-")).length, 2);
    assert.deepEqual(await shown(bert), board);
    assert.deepEqual(await Promise.all([first.stop("SIGTERM"), second.stop("SIGTERM")]), [0, 0]);
    assert.deepEqual(stored(file), board);
    assert.deepEqual([...ada.faults, ...bert.faults], []);
  });
}

test("each scheme of a broker is accepted, and another is refused with examples", (t) => checkBrokerUrls(t, [BOARD, newFile()]));

test("on a silent network, a page marks its unconfirmed edits, asks before it is left, and sends them later", async (t) => {
  const server = await Server.start(t, [BOARD, newFile()]);
  for (const id of ["edited", "deleted", "untouched"]) await post(server, id, {});
  const relay = await FaultyProxy.start(server.url, t);
  const ada = await arrive({ url: `http://${relay.address}` }, "Ada", { viewport: NARROW });
  const { page } = ada;
  const warning = page.getByText("Some changes are not confirmed yet.");
  await confirmed(ada);

  relay.silence();
  // A deleted card cannot be marked, so the warning must come without one.
  await card(ada, "deleted").getByRole("button", { name: "Delete" }).click();
  await warning.waitFor();
  assert.equal(await page.getByRole("status").textContent(), "Waiting");
  await card(ada, "edited").getByRole("textbox").fill("offline");
  await card(ada, "offline").getByText("Not confirmed").waitFor();
  assert.equal(await card(ada, "untouched").getByText("Not confirmed").isVisible(), false);
  await ada.screenshot("board-unconfirmed-narrow");
  assert.deepEqual(await violations(ada), []);
  const [question] = await Promise.all([page.waitForEvent("dialog"), page.close({ runBeforeUnload: true })]);
  assert.equal(question.type(), "beforeunload");
  await question.dismiss();

  relay.restore();
  await confirmed(ada);
  assert.equal(await page.getByText(/not confirmed/i).filter({ visible: true }).count(), 0);
  page.on("dialog", (dialog) => {
    ada.faults.push("the page has asked, although all edits are confirmed");
    dialog.accept();
  });
  await page.reload();
  await ada.connected();
  assert.deepEqual(Object.values(await shown(ada)).map(({ text }) => text), ["offline", "untouched"]);
  assert.deepEqual(ada.faults, []);
});

test("while saves fail, all pages warn and ask before they are left, also one that joins later", async (t) => {
  const file = newFile();
  const run = "import sqlite3, sys; sqlite3.connect(sys.argv[1], 30).executescript(sys.argv[2])";
  const FAIL_SAVES = "CREATE TRIGGER fail BEFORE UPDATE OF cards ON boards BEGIN SELECT raise(ABORT, 'disk full'); END";
  const execute = (/** @type {string} */ sql) => execFileSync("python3", ["-c", run, file, sql]);
  const warning = (/** @type {Character} */ { page }) => page.getByText("The server cannot save the board.");
  const server = await Server.start(t, [BOARD, file]);
  const ada = await arrive(server, "Ada");
  execute(FAIL_SAVES);
  assert.equal(await (await post(server, "new", {})).text(), "not saved");
  await warning(ada).waitFor();
  const late = await Character.arrive(browser, server.url);
  await warning(late).waitFor();
  assert.equal(await ada.page.getByRole("status").textContent(), "Not saved");
  assert.equal(await late.page.getByRole("status").textContent(), "Reconnecting");
  const [question] = await Promise.all([ada.page.waitForEvent("dialog"), ada.page.close({ runBeforeUnload: true })]);
  await question.dismiss();

  execute("DROP TRIGGER fail");
  await Promise.all([ada.connected(), late.connected()]);
  assert.equal(await warning(ada).count(), 0);
  assert.deepEqual(Object.keys(stored(file)), ["new"]);

  execute(FAIL_SAVES);
  await post(server, "doomed", {});
  await warning(ada).waitFor();
  await server.stop("SIGKILL");
  await server.start();
  await ada.page.getByRole("alert").getByText("Check your recent changes.").waitFor();
});

test("a page shows what was written offline on cards that somebody else has deleted", async (t) => {
  const server = await Server.start(t, [BOARD, newFile()]);
  const ids = ["one", "two", "own"];
  for (const id of ids) await post(server, id, {});
  const relay = await FaultyProxy.start(server.url, t);
  const ada = await arrive({ url: `http://${relay.address}` }, "Ada", { viewport: NARROW });
  const bert = await arrive(server, "Bert", { viewport: NARROW });
  relay.refuse();
  await ada.lost();
  for (const id of ids) {
    await card(ada, id).getByRole("textbox").fill(`offline ${id}`);
    await card(bert, id).getByRole("button", { name: "Delete" }).click();
  }
  await card(ada, "offline own").getByRole("button", { name: "Delete" }).click();
  await confirmed(bert);
  relay.restore();
  await confirmed(ada);
  await ada.page.getByRole("alert").getByText("no longer on the board").waitFor();
  const lost = ada.page.getByLabel("What you wrote");
  assert.equal(await lost.inputValue(), "offline one\n\noffline two");
  await ada.screenshot("board-lost-text");
  assert.deepEqual(await violations(ada), []);
  await ada.page.getByRole("button", { name: "Discard" }).click();
  await lost.waitFor({ state: "hidden" });
});

test("a phone shows every card without scrolling sideways, adds cards at free places, and can arrange them", async (t) => {
  const server = await Server.start(t, [BOARD, newFile()]);
  await post(server, "far", { at: [2100, 1400] });
  const ada = await arrive(server, "Ada", { viewport: NARROW, isMobile: true, hasTouch: true });
  const bert = await arrive(server, "Bert");
  for (let count = 0; count < 6; count += 1) {
    await ada.page.getByRole("button", { name: "Add card" }).tap();
    await ada.page.keyboard.type(`Card ${count}`);
  }
  await card(bert, "Card 5").waitFor();
  await ada.screenshot("board-phone");
  for (const { at } of Object.values(await shown(ada))) assert.equal(at[0], 12);
  assert.equal(await ada.page.locator("main").evaluate((main) => main.scrollWidth), NARROW.width);
  const places = Object.values(await shown(bert)).map(({ at }) => at);
  for (const [x, y] of places) {
    assert.equal(places.filter((other) => Math.abs(other[0] - x) < 208 && Math.abs(other[1] - y) < 152).length, 1);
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
  await press("Tab", "Enter");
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
  assert.equal(await ada.page.evaluate(() => document.activeElement?.id), "add");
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

test("a full board and a bad card are refused with a reason", async (t) => {
  const server = await Server.start(t, [BOARD, newFile()]);
  assert.match(await (await post(server, "far", { at: [9999, 0] })).text(), /expected a point up to/);
  for (let id = 0; id < 200; id += 1) await post(server, `${id}`, {});
  const refused = await post(server, "more", {});
  assert.deepEqual([refused.status, await refused.text()], [409, "the board is full"]);
  const ada = await arrive(server, "Ada");
  await ada.page.getByRole("button", { name: "Add card" }).click();
  await ada.page.getByRole("alert").getByText("The board is full. Delete a card first.").waitFor();
  assert.equal(await ada.page.getByRole("article").count(), 200);
});

const CARDS = [
  { text: "Plan the launch: who writes the post?", colour: "yellow", at: [40, 36] },
  { text: "Fix the login on phones", colour: "pink", at: [290, 70] },
  { text: "Ask three customers what they miss", colour: "blue", at: [610, 40] },
  { text: "Deploy on Friday, with the board open", colour: "green", at: [90, 240] },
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
      for (const [name, x, y] of /** @type {const} */ ([["Bert", 430, 240], ["Grace", 640, 420]])) {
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
