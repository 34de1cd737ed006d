// Tests the page of a project that `wingbeat new` has created. `cargo xtask test projects` creates the project, and
// names its folder in NEW_PROJECT.

import assert from "node:assert/strict";
import { basename } from "node:path";
import { test } from "node:test";
import axe from "axe-core";

import { NARROW, WIDE } from "../../pages/browser/character.js";
import { chromiumForFile } from "../../kit/chromium.js";
import { variable } from "../../kit/program.js";
import { checkField, checkUserText } from "../../kit/text.js";
import { Project } from "./program.js";
import { enter, outlastLogin, reads, say, shows } from "./user.js";

const FOLDER = variable("NEW_PROJECT");
const browser = await chromiumForFile();

/**
 * Opens the page in a new session.
 * @param {Project} program
 * @param {import("playwright-core").BrowserContextOptions} [options]
 */
async function open(program, options) {
  const page = await (await browser.newContext({ viewport: WIDE, ...options })).newPage();
  await page.goto(program.url);
  return page;
}

test("ch_x7_a_new_project runs: two people talk, and a restart of the server keeps them logged in", async (t) => {
  const program = await Project.start(t, FOLDER);
  const ada = await open(program);
  const bob = await open(program);
  await enter(ada, " ");
  await ada.getByRole("alert").getByText("Please enter a name of 1 to 24 characters.", { exact: true }).waitFor();
  await enter(ada, "Ada");
  await enter(bob, "Bob");
  await Promise.all([shows(ada, "Connected"), shows(bob, "Connected")]);
  await say(ada, "Is <b>anybody</b> here?");
  await reads(bob, "Is <b>anybody</b> here?");

  await program.stop();
  await Promise.all([shows(ada, "Reconnecting"), shows(bob, "Reconnecting")]);
  await program.start();
  await Promise.all([shows(ada, "Connected"), shows(bob, "Connected")]);
  await say(bob, "Here I am.");
  await reads(ada, "Here I am.");
  await ada.reload();
  await reads(ada, "Here I am.");

  // With another secret the tokens are invalid. The page says so, and users can enter again.
  await program.stop();
  await program.start({ WINGBEAT_SECRET: "another secret of at least twenty bytes" });
  await ada.getByRole("alert").getByText("Your login has expired. Please enter your name again.").waitFor();
  await enter(ada, "Ada");
  await shows(ada, "Connected");
  await ada.getByRole("button", { name: "Log out" }).click();
  await ada.getByRole("button", { name: "Enter" }).waitFor();
  assert.equal(await ada.getByRole("status").textContent(), "");
});

// The source of Wingbeat does not change how the page looks or logs in, so these run for one project only.
if (process.env.ONLY !== "talk") {
  test("the page shows the login when the token of its connection expires", async (t) => {
    const program = await Project.start(t, FOLDER);
    const ada = await open(program);
    await program.shortenLogin(ada);
    await outlastLogin(ada);
  });

  test("the page shows a sentence if a proxy answers the login in place of the server", async (t) => {
    const ada = await open(await Project.start(t, FOLDER));
    for (const status of [502, 200]) {
      await ada.route("**/login", (route) => route.fulfill({ status, contentType: "text/html", body: "<h1>nginx</h1>" }), { times: 1 });
      await enter(ada, "Ada");
      const sentence = `The server is not available (status ${status}). Please try again.`;
      await ada.getByRole("alert").getByText(sentence, { exact: true }).waitFor();
    }
    await enter(ada, "Ada");
    await shows(ada, "Connected");
  });

  for (const [outcome, finish] of /** @type {[string, (route: import("playwright-core").Route) => Promise<void>][]} */ ([
    ["succeeds", (route) => route.continue()],
    ["fails", (route) => route.fulfill({ status: 502, body: "<h1>Bad Gateway</h1>" })],
  ])) {
    test(`a login that is sent twice opens one socket, if the slower request ${outcome}`, async (t) => {
      const ada = await open(await Project.start(t, FOLDER));
      let sockets = 0;
      ada.on("websocket", () => sockets++);
      /** @type {import("playwright-core").Route[]} */
      const held = [];
      await ada.route("**/login", (route) => (held.push(route) === 1 ? undefined : route.continue()));
      await enter(ada, "Ada");
      await enter(ada, "Ada");
      await shows(ada, "Connected");
      await Promise.all([ada.waitForEvent("requestfinished", (request) => request.url().endsWith("/login")), ...held.slice(0, 1).map(finish)]);
      await say(ada, "Once");
      await reads(ada, "Once");
      assert.equal(sockets, 1);
    });
  }

  test("a rejected message keeps its text until the user sends it again or discards it", async (t) => {
    const ada = await open(await Project.start(t, FOLDER));
    let rejections = 2;
    await ada.routeWebSocket(/\/socket\//, (route) => {
      const server = route.connectToServer();
      // The server rejects an empty ID.
      const spoil = (/** @type {string} */ frame) => frame.replace(/"id":"\w+"/, (id) => (rejections-- > 0 ? '"id":""' : id));
      route.onMessage((frame) => server.send(spoil(String(frame))));
    });
    await ada.reload();
    await enter(ada, "Ada");
    for (const text of ["Kept", "Dropped", "Accepted"]) await say(ada, text);
    await reads(ada, "Accepted");
    const rejected = ada.locator("#unsent p", { hasText: "Not sent" });
    await checkLook(ada, "rejected");
    await rejected.filter({ hasText: "Dropped" }).getByRole("button", { name: "Discard" }).click();
    await rejected.getByRole("button", { name: "Send again" }).click();
    await reads(ada, "Kept");
    assert.deepEqual(await ada.locator("#messages span, #unsent span").allTextContents(), ["Accepted", "Kept"]);
  });

  test("a logout ends its session in every tab, and no other session", async (t) => {
    const program = await Project.start(t, FOLDER);
    const [ada, phone] = [await open(program), await open(program)];
    /** @type {string[]} */
    const urls = [];
    ada.on("websocket", (socket) => urls.push(socket.url()));
    for (const page of [ada, phone]) {
      await enter(page, "Ada");
      await shows(page, "Connected");
    }
    const stored = await ada.evaluate(() => ({ ...sessionStorage }));
    assert.deepEqual(urls.map((url) => url.includes("token")), [false]);

    // A duplicated tab starts with a copy of the session storage.
    const duplicate = await open(program);
    const restore = async () => {
      await duplicate.evaluate((stored) => void Object.assign(sessionStorage, stored), stored);
      await duplicate.reload();
    };
    const isLoggedOut = () => duplicate.getByRole("alert").getByText("Your login has expired.").waitFor();
    await restore();
    await shows(duplicate, "Connected");
    await ada.getByRole("button", { name: "Log out" }).click();
    await isLoggedOut();
    await restore();
    await isLoggedOut();

    await enter(ada, "Ada");
    await say(phone, "Still here");
    await reads(ada, "Still here");
  });

  test("a logout leaves no unsent text behind, whatever characters the name has", async (t) => {
    const program = await Project.start(t, FOLDER);
    const page = await open(program);
    await enter(page, "李");
    await shows(page, "Connected");
    await program.stop();
    await say(page, "Private");
    await page.getByText("Sending…").waitFor();
    await page.getByRole("textbox").fill("A draft");
    await page.getByRole("button", { name: "Log out" }).click();
    assert.deepEqual(await page.evaluate(() => Object.keys(sessionStorage)), []);
    assert.equal(await page.locator("#message").inputValue(), "");
    await page.getByRole("alert").getByText("The server did not confirm the logout").waitFor();
  });

  test("messages and names have their own direction, and stay in their place", async (t) => {
    const program = await Project.start(t, FOLDER);
    const [ada, bob] = [await open(program, { viewport: NARROW }), await open(program)];
    await checkField(ada.getByRole("textbox"));
    await enter(ada, "Ada");
    await shows(ada, "Connected");
    await checkField(ada.getByRole("textbox"));
    await checkUserText(ada, async (text) => {
      if (await bob.getByRole("log").isVisible()) await bob.getByRole("button", { name: "Log out" }).click();
      await ada.getByRole("listitem").nth(1).waitFor({ state: "detached" });
      await enter(bob, text);
      await shows(bob, "Connected");
      await say(bob, text);
      await ada.getByRole("log").getByText(text).nth(1).waitFor();
      // The page with TypeScript also lists the people.
      if ((await ada.locator("#people").count()) > 0) await ada.getByRole("listitem").getByText(text).waitFor();
    });
  });

  test("axe finds no fault in the page of a new project, on a desk and a phone, light and dark", async (t) => {
    const program = await Project.start(t, FOLDER);
    const bob = await open(program);
    await enter(bob, "Bob");
    for (const [size, viewport] of Object.entries({ wide: WIDE, narrow: NARROW })) {
      for (const colorScheme of /** @type {const} */ (["light", "dark"])) {
        const ada = await open(program, { viewport, colorScheme });
        const check = (/** @type {string} */ state) => checkLook(ada, `${state}-${size}-${colorScheme}`);
        await enter(ada, "");
        await ada.getByRole("alert").getByText(/^Please enter/).waitFor();
        await check("login");
        await enter(ada, "Ada Lovelace");
        await Promise.all([shows(ada, "Connected"), shows(bob, "Connected")]);
        await say(bob, "Good evening! Is the kettle on?");
        await say(ada, "It is. Come in, and bring the others: there is tea for everybody, and the last of the cake.");
        const address = `https://example.org/${size}/${colorScheme}/${"a-very-long-address-".repeat(5)}`;
        await say(bob, address);
        await reads(ada, address);
        await check("talk");
      }
    }
  });
}

/**
 * Takes a screenshot. Checks that axe finds no fault, and that the page does not scroll sideways.
 * @param {import("playwright-core").Page} page
 * @param {string} name
 */
async function checkLook(page, name) {
  await page.screenshot({ path: new URL(`screenshots/${basename(FOLDER ?? "")}/${name}.png`, import.meta.url).pathname });
  await page.evaluate(axe.source);
  const violations = await page.evaluate(async () => {
    const { violations } = await /** @type {any} */ (window).axe.run(document, { resultTypes: ["violations"] });
    return violations.map((/** @type {any} */ { id, nodes }) => [id, nodes.map((/** @type {any} */ { html }) => html)]);
  });
  assert.deepEqual(violations, [], name);
  const [content, width] = await page.evaluate(() => [document.documentElement.scrollWidth, innerWidth]);
  assert.ok(content <= width, `${name}: ${content} of ${width} pixels`);
}
