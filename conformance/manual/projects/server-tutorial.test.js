// Follows docs/guide/server-tutorial.md with each backend, next to a clone, with `wingbeat` in the PATH.
// The test runs every block of the pages, and changes nothing in them but the two ports.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { after, describe, test } from "node:test";

import { launchChromium } from "../../kit/chromium.js";
import { holdPort } from "../../kit/port.js";
import { variable } from "../../kit/program.js";
import { checkSending } from "../../kit/sending.js";
import { checkField, checkUserText } from "../../kit/text.js";
import { eventually, PATIENCE } from "../../kit/wait.js";
import { now, sign } from "../../server/standalone/server.js";
import { makeClone, Reader } from "./reader.js";
import { say, shows } from "./user.js";

/** @typedef {import("playwright-core").Page} Page */
/** @typedef {Awaited<ReturnType<typeof setUp>>} Tutorial */

/** `install` and `start` find the blocks with these commands. */
const BACKENDS = [
  { language: "python", file: "app.py", install: "pip install", start: "uvicorn app:app" },
  { language: "node", file: "app.mjs", install: "npm install", start: "node app.mjs" },
];

const GAP = "You may have missed some notifications.";
const MARKUP = "<img src=x> & <b>grüße</b> 🐦";

process.env.PATH = [dirname(variable("WINGBEAT_BINARY")), process.env.PATH].join(delimiter);

const temporary = mkdtempSync(join(tmpdir(), "wingbeat-tutorial-"));
const browser = await launchChromium();
after(async () => {
  await browser.close();
  rmSync(temporary, { recursive: true });
});

/** Steps 1 to 3. @param {import("node:test").TestContext} t @param {(typeof BACKENDS)[number]} backend */
async function setUp(t, { language, file, install, start }) {
  const clone = makeClone(join(temporary, language));
  const ports = { 4000: await holdPort(), 8000: await holdPort() };
  const reader = new Reader(t, clone, "server-tutorial.md", ports);
  // A reader skips the other languages.
  for (const other of BACKENDS.filter((backend) => backend.language !== language)) {
    reader.take(other.install);
    reader.takeFile(other.file);
    reader.take(other.start);
  }

  await reader.run(reader.take("mkdir "));
  await reader.run(reader.take("openssl"));
  const serve = reader.take("wingbeat serve");
  const startServer = () => reader.start(serve).untilListening();
  const server = await startServer();
  const page = reader.adapt("index.html");
  for (const line of reader.takeFile("index.html").split("\n")) assert.ok(page.includes(line), `the page lacks ${line}`);
  if (language === "python") reader.folder = clone;
  await reader.run(reader.take(install));
  reader.save(file);
  const run = reader.take(start);
  const startBackend = () => reader.start(run).untilListening(/running on (http:\S+)/i);
  return { reader, server, startServer, backend: await startBackend(), startBackend };
}

/**
 * @param {Tutorial} tutorial
 * @param {string} user
 * @param {{ newPage(): Promise<Page> }} [device] by default a new one
 */
async function open({ backend }, user, device = browser) {
  const tab = await device.newPage();
  await tab.goto(`${backend.url}/?user=${user}`);
  return tab;
}

/** Sends a notification, and waits until the backend has answered. @param {Page} page @param {string} to @param {string} text */
async function notify(page, to, text) {
  await page.getByRole("combobox").selectOption(to);
  await say(page, text);
  await page.getByText("Sending…").waitFor({ state: "detached" });
}

/** Returns the lines of the inbox, newest first. @param {Page} page */
const readInbox = (page) => page.locator("#inbox li").allTextContents();

/** Sends a request to `/notify`, and returns its status. @param {Tutorial} tutorial @param {string} user @param {object} body */
async function post({ backend }, user, body) {
  const headers = { "Content-Type": "application/json", "X-Fake-User": user, "X-Fake-Session": "test" };
  return (await fetch(`${backend.url}/notify`, { method: "POST", headers, body: JSON.stringify(body) })).status;
}

/** Waits until the inbox has exactly these lines. @param {Page} page @param {string[]} lines */
function hasInbox(page, lines) {
  return eventually(`the inbox is ${JSON.stringify(lines)}`, async () => {
    assert.deepEqual(await readInbox(page), lines);
    return true;
  });
}

/** Step 4. @param {Tutorial} tutorial @param {Page} ann */
async function tryIt(tutorial, ann) {
  const { backend, reader } = tutorial;
  const bob = await open(tutorial, "bob");
  for (const page of [ann, bob]) await shows(page, "Online: Ann, Bob");
  for (const line of [/ann is online/, /bob is online/]) await backend.untilPrints(line);

  await notify(ann, "bob", MARKUP);
  await hasInbox(bob, [`Ann: ${MARKUP}`]);
  await notify(bob, "ann", "Thanks");
  await hasInbox(ann, ["Bob: Thanks"]);

  const tabs = [bob, await open(tutorial, "bob")];
  // The second tab is connected first, because a busy machine can take longer for a reload than the server waits.
  for (const tab of tabs) await shows(tab, "Online: Ann, Bob");
  await bob.reload();
  for (const tab of tabs) await hasInbox(tab, [`Ann: ${MARKUP}`]);
  for (const tab of tabs) await tab.close();
  await shows(ann, "Online: Ann");
  await backend.untilPrints(/bob is offline/);
  assert.deepEqual(backend.output.match(/bob is \w+/g), ["bob is online", "bob is offline"]);

  await notify(ann, "bob", "Missed");
  const returned = await open(tutorial, "bob");
  await reader.run(reader.take("curl"));
  await hasInbox(returned, ["Reports: Your export is ready.", "Ann: Missed", `Ann: ${MARKUP}`]);
  await returned.close();

  await reader.start(reader.take("wingbeat join")).untilPrints(/missing the permission join in inbox:bob/);
  assert.deepEqual(reader.unused, []);
}

/** @param {Tutorial} tutorial @param {string} id @param {string} [topic] */
function revoke({ server, reader }, id, topic) {
  const curl = `curl --fail ${server.url}/api/revoke -H "Authorization: Bearer $WINGBEAT_API_KEY"`;
  return reader.run(`source .env; ${curl} -d '${JSON.stringify({ id, topic })}'`);
}

/** After a revocation, the page gets in only with a new token that has an `iat`. @param {Tutorial} tutorial @param {Page} ann */
async function reconnect(tutorial, ann) {
  const cleo = await open(tutorial, "cleo");
  await notify(ann, "cleo", "Before");
  await hasInbox(cleo, ["Ann: Before"]);
  await cleo.route("**/token", (route) => route.abort());
  await revoke(tutorial, "cleo");
  await shows(cleo, "Connecting…");
  await notify(ann, "cleo", "Meanwhile");
  await cleo.unrouteAll();
  await hasInbox(cleo, ["Ann: Meanwhile", "Ann: Before"]);
  await cleo.close();
}

/** @param {Tutorial} tutorial */
function secretOf({ reader }) {
  return /JWT_SECRET=(\w+)/.exec(readFileSync(join(reader.folder, ".env"), "utf8"))?.[1];
}

/** @param {Tutorial} tutorial */
async function removeFromTeam(tutorial) {
  const cleo = await open(tutorial, "cleo");
  await cleo.getByText("Online:").waitFor();
  // The tutorial's backend grants the topic to everybody, so the page would rejoin with its next token.
  await cleo.route("**/token", (route) => route.fulfill({ json: { id: "cleo", token: sign({ sub: "cleo" }, secretOf(tutorial)) } }));
  await revoke(tutorial, "cleo", "team:1");
  await cleo.getByText("Online:").waitFor({ state: "hidden" });
  await cleo.close();
}

/** The backend's tokens last ten minutes, so the test signs shorter ones. @param {Tutorial} tutorial @param {Page} ann */
async function outlastToken(tutorial, ann) {
  const secret = secretOf(tutorial);
  const bob = await browser.newPage();
  /** @type {number[]} */
  const expiries = [];
  await bob.route("**/token", (route) => {
    const exp = now() + 4;
    expiries.push(exp);
    const token = sign({ sub: "bob", exp, info: { name: "Bob" }, topics: { "team:1": ["presence"] } }, secret);
    return route.fulfill({ json: { id: "bob", token } });
  });
  await bob.goto(`${tutorial.backend.url}/?user=bob`);
  await shows(bob, "Online: Ann, Bob");
  const expiry = Math.max(...expiries);
  await eventually("the page's token has expired", () => now() > expiry);
  await notify(ann, "bob", "Later");
  await bob.getByRole("listitem").getByText("Later").waitFor();
  await bob.close();
}

/** Bob logs out in another tab, and Cleo logs in there. @param {Tutorial} tutorial @param {Page} ann */
async function changeAccount(tutorial, ann) {
  const bob = await open(tutorial, "bob");
  await shows(ann, "Online: Ann, Bob");
  await bob.getByRole("listitem").first().waitFor();
  await bob.route("**/token", (route) => route.continue({ headers: { "X-Fake-User": "cleo", "X-Fake-Session": "next" } }));
  await revoke(tutorial, "bob");
  await bob.getByRole("alert").getByText("You are not logged in.").waitFor();
  for (const role of /** @type {const} */ (["listitem", "textbox"])) assert.equal(await bob.getByRole(role).count(), 0);
  await shows(ann, "Online: Ann");
  await bob.close();
}

/** @param {Tutorial} tutorial */
async function refuseBadRequests(tutorial) {
  const ann = { "X-Fake-User": "ann", "X-Fake-Session": "test" };
  const wronglySigned = { "webhook-id": "1", "webhook-timestamp": String(now()), "webhook-signature": "v1,AAAA" };
  const event = { type: "user.offline", data: { id: "ann" } };
  for (const [path, fields, body, expected] of /** @type {const} */ ([
    ["/notify", {}, { id: "1", to: "bob", text: "a" }, 401],
    ["/token", { "X-Fake-User": "ann" }, {}, 401],
    ["/logout", {}, {}, 401],
    ["/notify", ann, { id: "1", to: "bob:x", text: "a" }, 422],
    ["/notify", ann, { id: "1", to: "bob", text: ["a"] }, 422],
    ["/notify", ann, { id: "1", to: "bob", text: "a".repeat(501) }, 422],
    ["/notify", ann, { id: "1".repeat(65), to: "bob", text: "a" }, 422],
    ["/notify", ann, { to: "bob", text: "a" }, 422],
    ["/notify", ann, [], 422],
    ["/webhook", {}, event, 401],
    ["/webhook", wronglySigned, event, 401],
  ])) {
    const headers = { "Content-Type": "application/json", ...fields };
    const { status } = await fetch(tutorial.backend.url + path, { method: "POST", headers, body: JSON.stringify(body) });
    assert.equal(status, expected, `${path} ${JSON.stringify(body)}`);
  }
  const stranger = await open(tutorial, "nobody");
  await stranger.getByRole("alert").getByText("You are not logged in.").waitFor();
  await stranger.route("**/token", (route) => route.fulfill({ json: { id: "ann", token: "forged" } }));
  await stranger.goto(`${tutorial.backend.url}/?user=ann`);
  await stranger.getByRole("alert").getByText("Your login was rejected.").waitFor();
  await stranger.close();
}

/** The page would hide a duplicate, so the test reads the topic itself. @param {Tutorial} tutorial */
async function repeatId(tutorial) {
  const { server, reader } = tutorial;
  const token = `"$(wingbeat token jwt '{"sub": "cleo"}')"`;
  const cleo = reader.start(`source .env\nwingbeat join ws://${server.address}/socket inbox:cleo --token ${token}`);
  const send = async (/** @type {string} */ user, /** @type {string} */ id, text = id) => {
    assert.equal(await post(tutorial, user, { id, to: "cleo", text }), 200);
  };
  await cleo.until(async () => {
    await send("ann", randomUUID(), "joined?");
    return cleo.output.includes("joined?");
  });
  await Promise.all(Array.from({ length: 8 }, () => send("ann", "same", "text-of-ann")));
  await send("ann", "same", "text-of-ann");
  await send("bob", "same", "text-of-bob");
  await cleo.untilPrints(/text-of-bob/);
  assert.deepEqual(cleo.output.match(/text-of-\w+/g), ["text-of-ann", "text-of-bob"]);
  await cleo.stop();
}

/** @param {Page} ann */
async function keepRejected(ann) {
  const text = "long ".repeat(120).trim();
  await notify(ann, "ann", text);
  await notify(ann, "ann", "Short");
  await ann.reload();
  await ann.locator("#inbox").getByText("Short").waitFor();
  assert.deepEqual(await ann.locator("#unsent li").allTextContents(), [`To ann: ${text}Not sent: it is too long. Discard`]);
  await ann.getByRole("button", { name: "Discard" }).click();
  assert.equal(await ann.locator("#unsent li").count(), 0);
}

/** @param {Tutorial} tutorial @param {Page} ann */
async function restart(tutorial, ann) {
  for (let index = 0; index < 50; index++) await post(tutorial, "bob", { id: `${index}`, to: "ann", text: `Number ${index}` });
  await ann.getByText("Number 49").waitFor();
  const before = await readInbox(ann);
  let tokenRequests = 0;
  ann.on("request", (request) => request.url().endsWith("/token") && tokenRequests++);
  await tutorial.server.stop("SIGKILL");
  const failure = ann.waitForResponse((response) => response.status() === 503);
  await say(ann, "Delayed");
  await failure;
  await ann.getByText("Sending…").waitFor();
  await ann.getByRole("listitem").last().scrollIntoViewIfNeeded();
  tutorial.server = await tutorial.startServer();
  await hasInbox(ann, ["Ann: Delayed", ...before]);
  const notice = await ann.getByRole("alert").getByText(GAP).boundingBox();
  assert.ok(notice && notice.y >= 0, "expected that the notice is in view");
  await shows(ann, "Online: Ann");
  assert.equal(tokenRequests, 0);
}

/** Sends Bob the notifications with these numbers. @param {Tutorial} tutorial @param {number} first @param {number} last */
async function sendNumbers(tutorial, first, last) {
  for (let number = first; number <= last; number++) {
    assert.equal(await post(tutorial, "ann", { id: `number-${number}`, to: "bob", text: `${number}` }), 200);
  }
}

/** Returns the lines of these notifications, newest first. @param {number} first @param {number} last */
const numbers = (first, last) => Array.from({ length: last - first + 1 }, (_, index) => `Ann: ${last - index}`);

/** Bob's history is empty at first. @param {Tutorial} tutorial */
async function showWholeHistory(tutorial) {
  await sendNumbers(tutorial, 1, 25);
  const bob = await open(tutorial, "bob");
  await hasInbox(bob, numbers(1, 25));
  await sendNumbers(tutorial, 26, 105);
  await hasInbox(bob, numbers(1, 105));
  await bob.reload();
  await hasInbox(bob, numbers(6, 105));
  await bob.getByText("Earlier notifications may be missing: only the last 100 are kept").waitFor();
  assert.equal(await bob.getByText(GAP).isVisible(), false);
  await bob.close();
}

/** Keeps Bob's page disconnected during `action`. @param {Tutorial} tutorial @param {Page} bob @param {() => Promise<unknown>} action */
async function whileOffline(tutorial, bob, action) {
  await bob.route("**/token", (route) => route.abort());
  await revoke(tutorial, "bob");
  await shows(bob, "Connecting…");
  await action();
  await bob.unrouteAll();
  await bob.getByText("Online:").waitFor();
}

/** Continues after `showWholeHistory`. @param {Tutorial} tutorial */
async function keepGapNotice(tutorial) {
  const bob = await open(tutorial, "bob");
  await hasInbox(bob, numbers(6, 105));
  await whileOffline(tutorial, bob, () => sendNumbers(tutorial, 106, 210));
  await hasInbox(bob, [...numbers(111, 210), ...numbers(6, 105)]);
  await whileOffline(tutorial, bob, () => sendNumbers(tutorial, 211, 211));
  await hasInbox(bob, [...numbers(111, 211), ...numbers(6, 105)]);
  await bob.getByRole("alert").getByText(GAP).waitFor();
  await bob.getByRole("button", { name: "Dismiss" }).click();
  await bob.getByText(GAP).waitFor({ state: "hidden" });
  await bob.close();
}

/** Waits until the page shows only the login, and checks that it has stored nothing. @param {Page} page */
async function isLoggedOut(page) {
  await page.getByRole("alert").getByText("You are not logged in.").waitFor();
  await page.getByRole("link", { name: "Bob" }).waitFor();
  for (const role of /** @type {const} */ (["listitem", "textbox", "status"])) assert.equal(await page.getByRole(role).count(), 0);
  assert.deepEqual(await page.evaluate(() => Object.keys(sessionStorage)), []);
}

/** Opens two tabs of one session, each with an unsent message. @param {Tutorial} tutorial */
async function openSession(tutorial) {
  const device = await browser.newContext();
  await device.route("**/notify", (route) => route.abort());
  const first = await open(tutorial, "bob", device);
  const second = await open(tutorial, "bob", device);
  for (const tab of [first, second]) {
    await tab.getByText("Online:").waitFor();
    await say(tab, "Private");
    await tab.getByText("Sending…").waitFor();
  }
  return { device, first, second };
}

/** @param {Tutorial} tutorial @param {Page} ann */
async function logOut(tutorial, ann) {
  const { device, first, second } = await openSession(tutorial);
  const phone = await open(tutorial, "bob");
  await phone.getByText("Online:").waitFor();
  let reconnects = 0;
  phone.on("websocket", () => reconnects++);
  const request = first.waitForRequest("**/logout");
  await first.getByRole("button", { name: "Log out" }).click();
  for (const tab of [first, second]) await isLoggedOut(tab);
  const { "x-fake-session": session = "" } = (await request).headers();
  const headers = { "X-Fake-User": "bob", "X-Fake-Session": session };
  assert.equal((await fetch(`${tutorial.backend.url}/token`, { method: "POST", headers })).status, 401);
  await first.reload();
  await isLoggedOut(first);

  await notify(ann, "bob", "Welcome back");
  await first.getByRole("link", { name: "Bob" }).click();
  for (const tab of [phone, first]) await tab.getByText("Welcome back").waitFor();
  assert.equal(await first.getByText("Private").count(), 0);
  assert.equal(reconnects, 0);
  await Promise.all([device.close(), phone.close()]);
}

/** @param {Tutorial} tutorial */
async function logOutDuringOutage(tutorial) {
  const { device, first, second } = await openSession(tutorial);
  await tutorial.server.stop("SIGTERM");
  const retry = first.getByRole("button", { name: "Logout incomplete. Try again" });
  try {
    await first.getByRole("button", { name: "Log out" }).click();
    await retry.waitFor();
  } finally {
    tutorial.server = await tutorial.startServer();
  }
  for (const tab of [first, second]) await tab.getByText("Online:").waitFor();
  await retry.click();
  for (const tab of [first, second]) await isLoggedOut(tab);
  await device.close();
}

/** @param {Tutorial} tutorial */
async function logOutDuringCut(tutorial) {
  const bob = await open(tutorial, "bob");
  await bob.getByText("Online:").waitFor();
  await bob.route("**/logout", () => {});
  await bob.getByRole("button", { name: "Log out" }).click();
  await bob.getByRole("button", { name: "Logout incomplete. Try again" }).waitFor();
  await bob.close();
}

/** @param {Tutorial} tutorial */
async function openAsStranger(tutorial) {
  for (const name of ["李", "a%0Ab", ""]) {
    const page = await open(tutorial, name);
    await isLoggedOut(page);
    await page.close();
  }
}

/** Ann writes to herself, and reads in two browsers. @param {Tutorial} tutorial @returns {import("../../kit/sending.js").Adapter} */
function adapterFor(tutorial) {
  return {
    async open(page) {
      await page.goto(`${tutorial.backend.url}/?user=ann`);
      await page.getByText("Online:").waitFor();
    },
    kill: () => Promise.all([tutorial.backend.stop("SIGKILL"), tutorial.server.stop("SIGKILL")]),
    restart: () => Promise.all([tutorial.startBackend(), tutorial.startServer()]),
    renewsToken: true,
    field: (page) => page.getByRole("textbox"),
    button: (page) => page.getByRole("button", { name: "Send" }),
    shown: async (page) => (await readInbox(page)).reverse(),
    pending: (page) => page.locator("#unsent li", { hasText: "Sending…" }).allTextContents(),
  };
}

// The tests mostly wait, so they run at the same time.
describe("the tutorial of the standalone server", { concurrency: true }, () => {
  for (const backend of BACKENDS) {
    test(`with the backend in ${backend.language}`, { concurrency: false, timeout: 20 * PATIENCE }, async (t) => {
      const tutorial = await setUp(t, backend);
      const ann = await open(tutorial, "ann");
      await t.test("each step has the result that the page names", () => tryIt(tutorial, ann));
      await t.test("a page reconnects with a new token, and gets what it has missed once", () => reconnect(tutorial, ann));
      await t.test("a user who is removed from the team keeps no stale list", () => removeFromTeam(tutorial));
      await t.test("a page outlasts its token", () => outlastToken(tutorial, ann));
      await t.test("an old tab does not go on as the next user", () => changeAccount(tutorial, ann));
      await t.test("the backend refuses strangers, bad messages and unsigned events", () => refuseBadRequests(tutorial));
      await t.test("a notification has its own direction, and stays in its place", async () => {
        await checkField(ann.getByRole("textbox"));
        await checkUserText(ann, (text) => notify(ann, "ann", text), { maxLength: 200 });
      });
      await t.test("the backend broadcasts each ID of a user once, even if attempts overlap", () => repeatId(tutorial));
      await t.test("a rejected message keeps its text, and blocks no other", () => keepRejected(ann));
      await t.test("a crash of the server only delays a message, shows a notice, and costs no token", () => restart(tutorial, ann));
      await t.test("a page shows the whole history, and says that it may lack earlier notifications", () => showWholeHistory(tutorial));
      await t.test("the notice of a gap outlasts reconnects, until the user dismisses it", () => keepGapNotice(tutorial));
      await t.test("a logout ends all tabs of one session, and leaves no unsent text", () => logOut(tutorial, ann));
      await t.test("a logout that cannot revoke the tokens says so, and can be repeated", () => logOutDuringOutage(tutorial));
      await t.test("a logout that gets no response says so", () => logOutDuringCut(tutorial));
      await t.test("an unknown user sees the login, whatever characters the name has", () => openAsStranger(tutorial));
      await ann.close();
      await checkSending(t, browser, adapterFor(tutorial));
    });
  }
});
