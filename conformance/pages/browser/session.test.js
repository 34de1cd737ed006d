// Tests that one login of the chat is one user in every window: through renewals, reloads, cuts and restarts.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";

import { chromiumForFile } from "../../kit/chromium.js";
import { Network } from "../../kit/network.js";
import { variable } from "../../kit/program.js";
import { eventually } from "../../kit/wait.js";
import { Character, NARROW, violations, WIDE } from "./character.js";
import { NEW_SECRET, SECRET, Server } from "./server.js";

const DAY_SECONDS = 24 * 60 * 60;
const browser = await chromiumForFile();

/** Logs in Ada, whose network can fail, and Bert, who watches. @param {import("node:test").TestContext} t */
async function start(t) {
  const server = await Server.start(t);
  const network = await Network.start(t);
  const ada = await Character.arrive(browser, server.url, { proxy: network.settings });
  const bert = await Character.arrive(browser, server.url);
  await ada.enter("Ada");
  await bert.enter("Bert");
  /** @type {string[]} the later requests of all of Ada's windows for a new user */
  const logins = [];
  ada.page.context().on("request", (request) => request.url().endsWith("/login") && logins.push(request.url()));
  return { server, network, ada, bert, logins };
}

/** Signs a token for a user, whose day ends after `seconds`. @param {Character} user @param {number} seconds */
async function tokenThatExpires({ page }, seconds) {
  const character = `${await page.evaluate(() => sessionStorage.getItem("wingbeat.character"))}`;
  const signedAt = `${Math.floor(Date.now() / 1000) - DAY_SECONDS + seconds}`;
  const options = ["--secret", SECRET, "--salt", "character socket", "--signed-at", signedAt];
  const { stdout } = await promisify(execFile)(variable("WINGBEAT_BINARY"), ["token", "sign", ...options, character]);
  return { token: stdout.trim(), id: JSON.parse(character).id };
}

/**
 * Reloads a window, which gets only tokens that last a few seconds until it is connected. Returns a function that waits
 * until all of them have expired.
 * @param {Server} server
 * @param {Character} window
 */
async function shortenTokens({ url }, window) {
  const { page } = window;
  let latest = await tokenThatExpires(window, 5);
  await window.store([["wingbeat.token", latest.token]]);
  await page.route("**/session", async (route) => {
    latest = await tokenThatExpires(window, 5);
    await route.fulfill({ json: latest });
  });
  await page.reload();
  await window.joined();
  await page.unrouteAll({ behavior: "wait" });
  const connect = () => fetch(`${url}/socket/websocket?vsn=2.0.0&token=${latest.token}`);
  return () => eventually("the token expires", async () => (await connect()).status === 403);
}

/** Checks that the windows belong to one user, whom one logout ends. @param {Character[]} windows @param {Character} bert */
async function checkOneUser(windows, bert) {
  await bert.connected();
  await bert.say("Who is here?");
  await bert.reads("Who is here?");
  for (const [index, window] of windows.entries()) {
    await window.say(`Window ${index}`);
    for (const reader of [bert, ...windows]) await reader.reads(`Window ${index}`);
  }
  assert.deepEqual(await bert.people(), ["Bert you", "Ada"]);
  for (const window of windows) {
    for (const { who, mine } of await window.lines()) assert.equal(mine, who === "Ada");
  }
  await windows[0]?.logOut();
  for (const window of windows) await window.name.waitFor();
  await bert.seesNumber(1);
  assert.deepEqual(windows.flatMap(({ faults }) => faults), []);
}

test("two windows stay one user through a restart that keeps the secret", async (t) => {
  const { server, ada, bert, logins } = await start(t);
  const second = await ada.another();
  await server.stop("SIGKILL");
  await Promise.all([ada.lost(), second.lost(), bert.lost()]);
  await server.start();
  for (const window of [ada, second]) await window.log.getByText(/^The connection was lost/).waitFor();
  await checkOneUser([ada, second], bert);
  assert.deepEqual(logins, []);
});

test("a connected window renews its token, and stays the same user after the expiry", async (t) => {
  const { server, ada, bert, logins } = await start(t);
  const second = await ada.another();
  const untilExpired = await shortenTokens(server, second);
  await untilExpired();
  await checkOneUser([ada, second], bert);
  assert.deepEqual(logins, []);
});

test("a token that expires during a cut is renewed for the same user, and a retry appears once", async (t) => {
  const { server, network, ada, bert, logins } = await start(t);
  const second = await ada.another();
  const untilExpired = await shortenTokens(server, second);
  network.silence("down");
  await second.say("Once.");
  await untilExpired();
  network.restore();
  await second.unsent.waitFor({ state: "hidden" });
  await ada.reads("Once.");
  await checkOneUser([second, ada], bert);
  assert.deepEqual(await bert.texts(), ["Once.", "Who is here?", "Window 0", "Window 1"]);
  assert.deepEqual(logins, []);
});

test("a reload keeps a login of 29 days ago, and ends one of 31 days ago", async (t) => {
  const { ada } = await start(t);
  await ada.say("Long ago.");
  await ada.reads("Long ago.");
  await ada.store([["wingbeat.token", (await tokenThatExpires(ada, -28 * DAY_SECONDS)).token]]);
  await ada.page.reload();
  await ada.reads("Long ago.");
  assert.deepEqual((await ada.lines()).map(({ mine }) => mine), [true]);
  await ada.store([["wingbeat.token", (await tokenThatExpires(ada, -30 * DAY_SECONDS)).token]]);
  await ada.page.reload();
  await ada.sessionEnded();
});

for (const [size, viewport] of Object.entries({ wide: WIDE, narrow: NARROW })) {
  test(`after a restart has ended the session, every window shows the login, and none logs in or sends: ${size}`, async (t) => {
    const { server, network, ada, bert, logins } = await start(t);
    const second = await ada.another();
    await second.page.setViewportSize(viewport);
    network.loseReply("Arrived.");
    await second.say("Arrived.");
    await bert.reads("Arrived.");
    await server.stop("SIGKILL");
    await second.say("Queued.");
    await second.message.fill("A draft");
    // The wide window is connected when the session ends, and the narrow one is loaded later.
    if (size === "narrow") await second.page.goto("about:blank");
    await server.start(NEW_SECRET);
    network.restore();
    if (size === "narrow") await second.page.goto(server.url);
    for (const window of [ada, second, bert]) await window.sessionEnded();
    await second.page.getByText("to get your unconfirmed messages back as drafts").waitFor();
    await second.screenshot(`ended-${size}`);
    assert.deepEqual(await violations(second), []);
    assert.deepEqual(logins, []);

    await second.page.reload();
    await second.name.waitFor();
    assert.equal(await second.name.inputValue(), "Ada");
    await bert.enter("Bert");
    await second.enter("Ada");
    assert.equal(await second.message.inputValue(), "Arrived.\nQueued.\nA draft");
    await second.screenshot(`drafts-${size}`);
    await second.say("Back.");
    await bert.reads("Back.");
    assert.deepEqual(await bert.texts(), ["Back."]);
    assert.deepEqual(second.faults, []);
  });
}

for (const [how, secret] of Object.entries({ "keeps the secret": SECRET, "changes the secret": NEW_SECRET })) {
  test(`a window that was offline during a logout and a restart that ${how} sends nothing`, async (t) => {
    const { server, ada, logins } = await start(t);
    const offline = await ada.another();
    let isOffline = true;
    await offline.page.route("**/session", (route) => (isOffline ? route.abort() : route.continue()));
    await offline.page.reload();
    await offline.say("Too late.");
    await ada.logOut();
    await server.stop("SIGKILL");
    await server.start(secret);
    isOffline = false;
    await offline.page.getByText("You have logged out. Your unsent messages were discarded.").waitFor();
    assert.deepEqual(await offline.page.evaluate(() => Object.keys(sessionStorage)), []);
    assert.deepEqual(logins, []);
    await offline.enter("Ada");
    await offline.say("Again.");
    await offline.reads("Again.");
    assert.deepEqual(await offline.texts(), ["Again."]);
  });
}

test("a tab that returns after a logout and a restart that keeps the secret sends nothing", async (t) => {
  const { server, ada } = await start(t);
  const away = await ada.another();
  await away.page.route("**/session", (route) => route.abort());
  await away.page.reload();
  await away.say("Too late.");
  await away.page.goto("about:blank");
  await away.page.unrouteAll();
  await ada.logOut();
  // A later logout must not replace the first one.
  await ada.enter("Ada");
  await ada.logOut();
  await server.stop("SIGKILL");
  await server.start();
  await away.page.goBack();
  await away.page.getByText("You have logged out. Your unsent messages were discarded.").waitFor();
  assert.deepEqual(await away.page.evaluate(() => Object.keys(sessionStorage)), []);
  await away.enter("Ada");
  await away.say("Again.");
  await away.reads("Again.");
  assert.deepEqual(await away.texts(), ["Again."]);
  assert.deepEqual(away.faults, []);
});

test("a reload retries failed requests for its token, and a message whose reply was lost appears once", async (t) => {
  const { network, ada, bert, logins } = await start(t);
  await ada.say("Earlier.");
  await ada.reads("Earlier.");
  network.loseReply("Once.");
  await ada.say("Once.");
  await bert.reads("Once.");
  // 0 is a failed connection, and 200 the page of a captive portal.
  const failures = [0, 502, 403, 404, 429, 200];
  await ada.page.route("**/session", (route) => {
    const status = failures.shift();
    if (status === undefined) return route.continue();
    return status === 0 ? route.abort() : route.fulfill({ status, contentType: "text/html", body: "<h1>No</h1>" });
  });
  await ada.page.reload();
  network.restore();
  await ada.page.getByText("You are Ada", { exact: true }).waitFor();
  await ada.reads("Once.");
  assert.deepEqual(failures, []);
  await checkOneUser([ada], bert);
  assert.deepEqual(await bert.texts(), ["Earlier.", "Once.", "Who is here?", "Window 0"]);
  assert.deepEqual(logins, []);
});
