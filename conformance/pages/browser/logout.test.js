// Tests that a logout of the chat ends its session on the server, and that the tab's next user inherits nothing.

import assert from "node:assert/strict";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { Character } from "./character.js";
import { Server } from "./server.js";

const browser = await chromiumForFile();

/** @param {Character} window */
const saysLoggedOut = ({ page }) => page.getByRole("alert").getByText(/^You have logged out\./).waitFor();

for (const transport of ["WebSocket", "long polling"]) {
  test(`a logout ends its session in every window, and no other session: ${transport}`, async (t) => {
    const server = await Server.start(t);
    const proxy = await FaultyProxy.start(server.url, t);
    if (transport === "long polling") proxy.blockWebSockets("cut");
    const ada = await Character.arrive(browser, `http://${proxy.address}`, { fallsBack: true });
    await ada.enter("Ada");
    const token = await ada.token();
    const stored = await ada.page.evaluate(() => Object.entries(sessionStorage));
    // Under another address, the window can learn of the logout only from the server.
    const other = await FaultyProxy.start(server.url, t);
    if (transport === "long polling") other.blockWebSockets("cut");
    const duplicate = await ada.another(`http://${other.address}`);
    const namesake = await Character.arrive(browser, server.url);
    await namesake.enter("Ada");
    await namesake.seesNumber(2);

    await ada.logOut();
    assert.equal(await ada.page.locator("#name-error").textContent(), "");
    await saysLoggedOut(duplicate);
    assert.equal(await duplicate.token(), null);
    await namesake.seesNumber(1);
    await namesake.say("Still here.");
    await namesake.reads("Still here.");

    // A window that was closed during the logout still has the token.
    await duplicate.store(stored);
    await duplicate.page.reload();
    await saysLoggedOut(duplicate);
    assert.equal((await fetch(`${server.url}/socket/websocket?vsn=2.0.0&token=${token}`)).status, 403);
    assert.deepEqual([...ada.faults, ...duplicate.faults], []);
  });
}

test("a window that was offline during the logout sends nothing, and says so", async (t) => {
  const server = await Server.start(t);
  const proxy = await FaultyProxy.start(server.url, t);
  const ada = await Character.arrive(browser, server.url);
  await ada.enter("Ada");
  const offline = await ada.another(`http://${proxy.address}`);
  proxy.refuse();
  await offline.lost();
  await offline.say("Too late.");
  await ada.logOut();
  proxy.restore();
  await offline.page.getByText("You have logged out. Your unsent messages were discarded.").waitFor();
  await offline.enter("Ada");
  await offline.say("Again.");
  await offline.reads("Again.");
  assert.deepEqual(await offline.texts(), ["Again."]);
});

test("a logout that fails says so, and can be repeated", async (t) => {
  const ada = await Character.arrive(browser, (await Server.start(t)).url);
  await ada.enter("Ada");
  for (const status of [0, 404, 503]) {
    await ada.page.route("**/logout", (route) => (status ? route.fulfill({ status }) : route.abort()), { times: 1 });
    await ada.page.getByRole("button", { name: "Log out" }).click();
    await ada.page.getByRole("alert").getByText(/has not confirmed the logout/).waitFor();
    await ada.say(`After ${status}`);
    await ada.reads(`After ${status}`);
  }
  await ada.logOut();
});

test("a logout whose response is lost still shows the login", async (t) => {
  const ada = await Character.arrive(browser, (await Server.start(t)).url);
  await ada.enter("Ada");
  let loss;
  await ada.page.route("**/logout", (route) => {
    loss = route.fetch().then(() => route.abort());
  });
  await ada.logOut();
  // The page may have learned of the logout from its socket, while the request was still running.
  await loss;
  assert.equal(await ada.token(), null);
});

test("the page asks before a logout or a leave discards unsent messages", async (t) => {
  const ada = await Character.arrive(browser, (await Server.start(t)).url);
  await ada.enter("Ada");
  await ada.sayRejected("Wrong.");
  /** @type {string[]} */
  const questions = [];
  ada.page.on("dialog", (dialog) => (questions.push(dialog.message()) < 3 ? dialog.dismiss() : dialog.accept()));
  for (const name of ["Leave global", "Log out"]) {
    await ada.page.getByRole("button", { name }).click();
    await ada.unsent.getByText(/^Not sent/).waitFor();
  }
  await ada.logOut();
  assert.deepEqual(questions, Array(3).fill("Discard a message that is not yet sent?"));
  await ada.enter("Ada");
  assert.equal(await ada.unsent.isVisible(), false);
});

test("the next user of a tab gets none of the former user's topics, drafts or messages", async (t) => {
  const { url } = await Server.start(t);
  const user = await Character.arrive(browser, url);
  await user.enter("Ada");
  await user.say("From Ada.");
  await user.reads("From Ada.");
  await user.message.fill("A draft");
  await user.join("attic");
  await user.logOut();
  assert.deepEqual(await user.page.evaluate(() => Object.keys(sessionStorage)), []);

  await user.page.goto(`${url}/#room=ghost`);
  await user.enter("Bert");
  assert.deepEqual(await user.topics(), ["ghost"]);
  assert.deepEqual(await user.people(), ["Bert you"]);
  await user.say("Boo.");
  await user.reads("Boo.");
  await user.join("global");
  await user.reads("From Ada.");
  assert.deepEqual((await user.lines()).map(({ mine }) => mine), [false]);
  assert.equal(await user.message.inputValue(), "");
  assert.deepEqual(user.faults, []);
});
