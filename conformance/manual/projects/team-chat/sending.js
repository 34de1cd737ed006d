// Checks that the chat neither loses nor repeats a user's work, and that it says what has gone wrong.

import assert from "node:assert/strict";

import { Network } from "../../../kit/network.js";
import { holdPort } from "../../../kit/port.js";
import { checkSending } from "../../../kit/sending.js";
import { eventually } from "../../../kit/wait.js";
import { call, logIn, newMessage, request, shell } from "./site.js";
import { Tab } from "./tab.js";

/** @typedef {import("playwright-core").Page} Page */
/** @typedef {import("./site.js").Site & { browser: import("playwright-core").Browser, ofAnn: string }} Chat */

const lunch = (/** @type {Page} */ page) => new Tab(page).team("Lunch");

/** Whether the user sees the middle of this element without scrolling. @param {import("playwright-core").Locator} locator */
function isInView(locator) {
  return locator.evaluate((element) => {
    const { x, y, width, height } = element.getBoundingClientRect();
    return element.contains(document.elementFromPoint(x + width / 2, y + height / 2));
  });
}

/** @param {Page} page @param {string} url @param {string} user */
async function enter(page, url, user) {
  const tab = new Tab(page);
  await page.goto(url);
  await tab.logIn(user);
  await lunch(page).getByText("Online:").waitFor();
  return tab;
}

/** Returns Lunch's stored texts with this beginning, oldest first. @param {Chat} chat @param {string} start */
async function storedTexts(chat, start) {
  /** @type {{ text: string }[]} */
  const stored = await call(chat, await logIn(chat, "ann"), "GET /teams/2/messages");
  return stored.map(({ text }) => text).filter((text) => text.startsWith(start)).reverse();
}

/** @param {Chat} chat */
async function logInAndReload({ browser, url }) {
  const page = await browser.newPage();
  const tab = new Tab(page);
  await page.goto(url);
  await tab.logIn("ann", "wrong");
  await page.getByRole("alert").getByText("Wrong name or password.", { exact: true }).waitFor();
  await page.route("**/login", (route) => route.abort(), { times: 1 });
  await tab.logIn("ann");
  await page.getByRole("alert").getByText("The login failed. Please try again.").waitFor();
  await page.getByRole("button", { name: "Log in" }).click();
  await lunch(page).getByRole("textbox").fill("A draft");
  await page.reload();
  await lunch(page).getByText("Online:").waitFor();
  assert.equal(await lunch(page).getByRole("textbox").inputValue(), "A draft");
  assert.equal(await page.getByLabel("Password").count(), 0);
  await page.close();
}

/** @param {Chat} chat */
async function repeatId(chat) {
  const message = newMessage("Same");
  const replies = await Promise.all(Array.from({ length: 6 }, () => call(chat, chat.ofAnn, "POST /teams/2/messages", message)));
  assert.equal(new Set(replies.map(({ id }) => id)).size, 1);
  await call(chat, await logIn(chat, "bob"), "POST /teams/2/messages", { ...message, text: "Same from Bob" });
  assert.deepEqual(await storedTexts(chat, "Same"), ["Same", "Same from Bob"]);
}

/** A second Django dies in place of its first broadcast. @param {Chat} chat */
async function crashBeforeBroadcast(chat) {
  const port = await holdPort();
  const start = (/** @type {string} */ change) =>
    shell(chat, [
      "import os",
      "from chat import views",
      "from django.core.management import call_command",
      change,
      `call_command("runserver", "${port}", "--noreload")`,
    ]).untilAccepts(port);
  const doomed = await start("views.api.broadcast = lambda *args: os._exit(1)");
  const ann = await enter(await chat.browser.newPage(), `http://127.0.0.1:${port}`, "ann");
  const bob = await enter(await chat.browser.newPage(), chat.url, "bob");
  const said = ann.say("Lunch", "Crashed");
  await doomed.exited;
  assert.deepEqual(await storedTexts(chat, "Crashed"), ["Crashed"]);
  await start("");
  await said;
  for (const tab of [ann, bob]) await tab.shows("Lunch", "ann: Crashed");
  assert.deepEqual(await storedTexts(chat, "Crashed"), ["Crashed"]);
  for (const { page } of [ann, bob]) await page.close();
}

/** @param {Chat} chat */
async function rejectInFullChat(chat) {
  for (let index = 0; index < 50; index++) await call(chat, chat.ofAnn, "POST /teams/2/messages", newMessage(`Number ${index}`));
  const page = await chat.browser.newPage({ viewport: { width: 375, height: 600 } });
  const ann = await enter(page, chat.url, "ann");
  await ann.shows("Lunch", "ann: Number 49");
  await lunch(page).getByText("Number 0").scrollIntoViewIfNeeded();
  const text = "long ".repeat(120).trim();
  await ann.say("Lunch", text);
  const rejected = lunch(page).getByRole("listitem").last();
  assert.equal(await rejected.textContent(), `${text} (Not sent: it is too long) Discard`);
  assert.ok(await isInView(rejected.getByRole("button")), "expected that the rejection is in view");
  await rejected.getByRole("button").click();
  assert.equal(await page.getByText("Not sent").count(), 0);
  await page.close();
}

/** Bob is removed while he has an unsent message and a draft. @param {Chat} chat */
async function removeWriter(chat) {
  await call(chat, chat.ofAnn, "PUT /teams/1/members/bob");
  const page = await chat.browser.newPage();
  const design = (await enter(page, chat.url, "bob")).team("Design");
  await design.getByText("Online:").waitFor();
  await page.route("**/teams/1/messages", (route) => route.abort());
  await design.getByRole("textbox").fill("Too late");
  await page.keyboard.press("Enter");
  await page.keyboard.type("A draft");
  await call(chat, chat.ofAnn, "DELETE /teams/1/members/bob");
  await page.getByText("You were removed from Design. Your draft:").waitFor();
  assert.equal(await page.getByRole("textbox").first().inputValue(), "A draft");
  await page.unrouteAll();
  const rejected = page.getByText("Too late (Not sent: you are not in this team)");
  await rejected.waitFor();
  await page.reload();
  await rejected.waitFor();
  await page.close();
}

/** @param {Chat} chat */
async function readPastRejections(chat) {
  const page = await chat.browser.newPage({ viewport: { width: 375, height: 500 } });
  const ann = await enter(page, chat.url, "ann");
  await ann.team("Design").getByText("Online:").waitFor();
  await lunch(page).getByRole("textbox").scrollIntoViewIfNeeded();
  for (const count of [1, 2, 3]) {
    await ann.say("Lunch", `${"long ".repeat(100)}!`);
    await call(chat, chat.ofAnn, "POST /teams/2/messages", newMessage(`After ${count}`));
    const message = lunch(page).getByText(`After ${count}`);
    await message.waitFor();
    assert.ok(await isInView(message), `expected that the new message is in view after ${count} rejections`);
  }
  await page.close();
}

/** Bob's message arrives, but he hears nothing until he has been removed. @param {import("node:test").TestContext} t @param {Chat} chat */
async function removeAfterLostReply(t, chat) {
  const network = await Network.start(t);
  for (const reloads of [false, true]) {
    await call(chat, chat.ofAnn, "PUT /teams/1/members/bob");
    const page = await chat.browser.newPage({ proxy: network.settings });
    const design = (await enter(page, chat.url, "bob")).team("Design");
    await design.getByText("Online:").waitFor();
    const text = `Last words ${reloads}`;
    /** @returns {Promise<{ text: string }[]>} */
    const findStored = async () => (await call(chat, chat.ofAnn, "GET /teams/1/messages")).filter((/** @type {any} */ m) => m.text === text);
    network.loseReply(text);
    await design.getByRole("textbox").fill(text);
    await page.keyboard.press("Enter");
    await eventually("the message is stored", async () => (await findStored()).length > 0);
    await call(chat, chat.ofAnn, "DELETE /teams/1/members/bob");
    await page.getByText("Sending…").waitFor();
    network.restore();
    if (reloads) await page.reload();
    await lunch(page).getByText("Online:").waitFor();
    await design.waitFor({ state: "detached" });
    await page.getByText("Sending…").waitFor({ state: "detached" });
    assert.equal(await page.getByText("Not sent").count(), 0);
    assert.equal((await findStored()).length, 1);
    await page.close();
  }
  assert.equal((await request(chat, await logIn(chat, "bob"), "POST /teams/1/messages", newMessage("New"))).status, 404);
}

/** @param {Chat} chat */
async function addWriterAgain(chat) {
  await call(chat, chat.ofAnn, "PUT /teams/1/members/bob");
  const page = await chat.browser.newPage();
  const design = (await enter(page, chat.url, "bob")).team("Design");
  await design.getByRole("textbox").fill("A draft");
  for (const draft of ["An edited draft", "Edited again"]) {
    await design.getByText("Online:").waitFor();
    await call(chat, chat.ofAnn, "DELETE /teams/1/members/bob");
    await page.getByText("You were removed").getByRole("textbox").fill(draft);
    await call(chat, chat.ofAnn, "PUT /teams/1/members/bob");
    await design.getByText("Online:").waitFor();
    assert.equal(await page.getByText("You were removed").count(), 0);
    assert.equal(await page.getByRole("textbox").count(), 2);
    assert.equal(await design.getByRole("textbox").inputValue(), draft);
  }
  await page.close();
}

/** The second tab is a duplicate of the first, and the phone has a login of its own. @param {Chat} chat */
async function logOut(chat) {
  const [first, second, phone] = await Promise.all([chat.browser.newPage(), chat.browser.newPage(), chat.browser.newPage()]);
  await enter(first, chat.url, "bob");
  const onPhone = await enter(phone, chat.url, "bob");
  await second.goto(chat.url);
  await second.evaluate((login) => sessionStorage.setItem("login", login), await first.evaluate(() => `${sessionStorage.getItem("login")}`));
  await second.reload();
  for (const page of [first, second]) await writeWithoutNetwork(page, "Unsent");
  let tokenRequests = 0;
  phone.on("request", (request) => /\/(token|refresh)$/.test(request.url()) && tokenRequests++);

  await first.route("**/logout", (route) => route.fulfill({ status: 500 }), { times: 1 });
  await first.getByRole("button", { name: "Log out" }).click();
  await first.getByRole("alert").getByText("The logout is incomplete. Please try again.").waitFor();
  await first.getByRole("button", { name: "Log out" }).click();
  for (const page of [first, second]) {
    await page.getByRole("button", { name: "Log in" }).waitFor();
    assert.deepEqual(await page.evaluate(() => Object.keys(sessionStorage)), []);
  }
  await call(chat, chat.ofAnn, "POST /teams/2/messages", newMessage("Still here"));
  await onPhone.shows("Lunch", "ann: Still here");
  assert.equal(tokenRequests, 0);
  for (const page of [first, second, phone]) await page.close();
}

/** Leaves an unsent message and a draft in a tab, whose requests for this team then fail. @param {Page} page @param {string} text */
async function writeWithoutNetwork(page, text) {
  await lunch(page).getByText("Online:").waitFor();
  await page.route("**/teams/2/messages", (route) => route.abort());
  await lunch(page).getByRole("textbox").fill(text);
  await page.keyboard.press("Enter");
  await page.keyboard.type("A draft");
}

/** The tab hears nothing from Wingbeat, and its access token has not expired. @param {Chat} chat */
async function missLogout(chat) {
  const page = await chat.browser.newPage();
  let isCut = false;
  await page.routeWebSocket(/socket/, (client) => {
    const server = client.connectToServer();
    server.onMessage((message) => isCut || client.send(message));
    server.onClose(() => {});
  });
  await page.goto(chat.url);
  const login = page.waitForResponse("**/login");
  await new Tab(page).logIn("bob");
  const { access } = await (await login).json();
  await writeWithoutNetwork(page, "After the logout");
  isCut = true;
  await call(chat, access, "POST /logout");
  for (const line of ["GET /me", "GET /teams/2/messages", "POST /teams/2/token"]) {
    assert.equal((await request(chat, access, line)).status, 401, line);
  }
  await page.unroute("**/teams/2/messages");
  await page.getByRole("button", { name: "Log in" }).waitFor();
  assert.deepEqual(await page.evaluate(() => Object.keys(sessionStorage)), []);
  assert.doesNotMatch(JSON.stringify(await call(chat, chat.ofAnn, "GET /teams/2/messages")), /After the logout/);
  await page.close();
}

/** @param {Chat} chat */
async function outlastLogin(chat) {
  const page = await chat.browser.newPage();
  const bob = await enter(page, chat.url, "bob");
  await writeWithoutNetwork(page, "Before the expiry");
  const refresh = await shell(chat, [
    "from chat import views",
    'token = views.LoginSerializer.get_token(User.objects.get(username="bob"))',
    "token.set_exp(lifetime=views.timedelta(seconds=-1))",
    "print(token)",
  ]).untilPrints(/^ey.+/);
  await page.route("**/refresh", (route) => route.continue({ postData: { refresh } }), { times: 1 });
  const expiry = page.waitForResponse("**/refresh");
  await page.reload();
  await expiry;
  await page.getByRole("button", { name: "Log in" }).waitFor();
  await page.unrouteAll();
  await bob.logIn("bob");
  await lunch(page).getByText("Online:").waitFor();
  assert.equal(await lunch(page).getByRole("textbox").inputValue(), "A draft");
  await bob.shows("Lunch", "bob: Before the expiry");
  await page.close();
}

/** @param {Chat} chat @returns {import("../../../kit/sending.js").Adapter} */
function adapterFor({ url, django, nodes: [node], startNode, startDjango }) {
  return {
    open: (page, role) => enter(page, url, role === "sender" ? "ann" : "bob"),
    kill: () => Promise.all([django.stop("SIGKILL"), node.stop("SIGKILL")]),
    restart: () => startDjango().then(() => startNode(node.port)),
    renewsToken: true,
    field: (page) => lunch(page).getByRole("textbox"),
    button: (page) => lunch(page).getByRole("button", { name: "Send" }),
    shown: (page) => lunch(page).locator(".messages li").allTextContents(),
    pending: (page) => page.locator(".unsent li", { hasText: "Sending…" }).allTextContents(),
  };
}

/**
 * @param {import("node:test").TestContext} t
 * @param {import("playwright-core").Browser} browser
 * @param {import("./site.js").Site} site
 */
export async function checkSendingInChat(t, browser, site) {
  const chat = { ...site, browser, ofAnn: await logIn(site, "ann") };
  await t.test("each ID of a user is stored once, even if attempts overlap", () => repeatId(chat));
  await t.test("with 50 messages, a rejected one is in view and keeps its text", () => rejectInFullChat(chat));
  await t.test("a removed member keeps the draft and the unsent message", () => removeWriter(chat));
  await t.test("on a phone, rejected messages leave new ones in view", () => readPastRejections(chat));
  await t.test("a stored message counts as sent, even if its author is removed before the retry", (t) => removeAfterLostReply(t, chat));
  await t.test("a member who is added again has one draft, and no notice of the removal", () => addWriterAgain(chat));
  await t.test("a logout ends all tabs of one session, and leaves no text behind", () => logOut(chat));
  await t.test("a tab that has missed the logout can neither read nor send", () => missLogout(chat));
  await t.test("an expired login keeps the draft and the unsent message for the next one", () => outlastLogin(chat));
  await t.test("a failed login says why, and a reload keeps the login and the draft", () => logInAndReload(chat));
  await t.test("a retry after a crash between the commit and the broadcast notifies the team", () => crashBeforeBroadcast(chat));
  await checkSending(t, browser, adapterFor(chat));
  const stored = await storedTexts(chat, "probe");
  assert.deepEqual(stored, [...new Set(stored)]);
}
