// Tests the chat's login when a proxy answers in place of the server, and when the user is impatient.

import assert from "node:assert/strict";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { Character } from "./character.js";
import { Server } from "./server.js";

const browser = await chromiumForFile();

/** Answers the next request for `path` as a proxy does if the server is down. @param {Character} user @param {string} path */
function failOnce({ page }, path) {
  const answer = { status: 502, contentType: "text/html", body: "<h1>Bad Gateway</h1>" };
  return page.route(`**${path}`, (route) => route.fulfill(answer), { times: 1 });
}

test("the chat shows a sentence for a proxy's 502, and the user can try again", async (t) => {
  const ada = await Character.arrive(browser, (await Server.start(t)).url);
  const sentence = ada.page.getByText("The server cannot be reached. Please try again.", { exact: true });
  await failOnce(ada, "/login");
  await ada.name.fill("Ada");
  await ada.name.press("Enter");
  await sentence.waitFor();
  await ada.enter("Ada");
  assert.deepEqual(ada.faults, []);
});

test("a login that is sent twice opens one socket", async (t) => {
  const ada = await Character.arrive(browser, (await Server.start(t)).url);
  const counts = { logins: 0, sockets: 0 };
  ada.page.on("request", (request) => request.url().endsWith("/login") && counts.logins++);
  ada.page.on("websocket", () => counts.sockets++);
  await ada.name.fill("Ada");
  await ada.name.evaluate((/** @type {HTMLInputElement} */ { form }) => {
    form?.requestSubmit();
    form?.requestSubmit();
  });
  await ada.connected();
  await ada.say("Once");
  await ada.reads("Once");
  assert.deepEqual(counts, { logins: 1, sockets: 1 });
});
