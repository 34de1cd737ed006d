// The page of examples/ai-chat in Chromium: its login, its input field, and requests that fail or hang.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { skipWithout } from "../../kit/installed.js";
import { checkField, checkUserText } from "../../kit/text.js";
import { eventually, limit } from "../../kit/wait.js";
import { ask, buildExample, click, openIn, openTab, startExample, untilFinished, untilShows } from "./example.js";

const options = { ...limit, skip: skipWithout("redis-server") };

buildExample();
const browser = await chromiumForFile();

async function opened(t, env = {}) {
  const example = await startExample(t, { env });
  const page = await openTab(browser, example.backend.url);
  return { ...example, page, field: page.getByLabel("Question") };
}

/** Asks, and lets the model give a whole answer. */
async function exchange(page, model, question, words = 10) {
  await ask(page, question);
  const completion = await model.next();
  completion.write(words);
  completion.finish();
  return [question, completion.text];
}

test("a logout reaches all tabs, and an old tab does not act for the next user", options, async (t) => {
  const { page, model, backend, cluster } = await opened(t);
  await untilFinished(page, await exchange(page, model, "Ann's secret"));
  const other = await openIn(page.context(), page.url());
  for (const tab of [page, other]) await tab.getByLabel("Question").fill("Ann's draft");
  await click(page, "Log out");
  for (const tab of [page, other]) {
    await tab.getByRole("button", { name: "Log in as Ann" }).waitFor();
    assert.equal(await tab.evaluate(() => sessionStorage.length), 0);
  }

  // This tab cannot learn of the next logout.
  await click(other, "Log in as Ann");
  await other.getByRole("link", { name: "Ann's secret" }).waitFor();
  await other.getByText("Ann's secret").nth(1).waitFor();
  await page.reload();
  cluster.forPages.silence();
  await click(page, "Log out");
  await click(page, "Log in as Bob");
  await page.getByText("bob").waitFor();
  await ask(other, "Ann's question");
  await other.getByText("mock · bob").waitFor();
  const chats = await page.request.get(`${backend.url}/api/chats`, { headers: { "x-user": "bob" } });
  assert.deepEqual(await chats.json(), []);
  assert.doesNotMatch(await other.content(), /Ann's/);
});

test("a long question isn't sent, and a draft waits for the answer's end and survives a reload", options, async (t) => {
  const { page, field, model } = await opened(t);
  await field.fill("x".repeat(4003));
  await page.getByRole("alert").getByText("Remove 3 of its 4003 characters").waitFor();
  await field.press("Enter");

  await ask(page, "Why?");
  const first = await model.next();
  first.write(10);
  await untilShows(page, "Why?", first.text);
  await field.fill("A draft");
  await field.press("Enter");
  await page.reload();
  first.write(10);
  first.finish();
  await untilFinished(page, ["Why?", first.text]);
  assert.equal(await field.inputValue(), "A draft");
});

test("a rejected question stays on the page, with its reason", options, async (t) => {
  const { page, model } = await opened(t, { MAX_ANSWERS_PER_MINUTE: "0" });
  model.respond = () => assert.fail("the model was called");
  await ask(page, "Why?");
  await page.getByRole("alert").getByText("You are asking too quickly.").waitFor();
  await untilShows(page, "Why?");
});

test("a decision that doesn't arrive can be retried", options, async (t) => {
  const { page, model } = await opened(t);
  await ask(page, "Rename it.");
  (await model.next()).rename("New");
  await page.route("**/api/chat/*", (route) => (route.request().method() === "POST" ? route.fulfill({ status: 502 }) : route.fallback()));
  await click(page, "Approve");
  await page.getByRole("alert").getByText("status 502").waitFor();
  await page.unroute("**/api/chat/*");
  await click(page, "Retry");
  await page.getByRole("link", { name: "New", exact: true }).waitFor();
});

test("the page recovers from requests that fail or hang", options, async (t) => {
  const { page, model } = await opened(t);
  await page.clock.install();
  await page.route("**/api/session", (route) => route.fulfill({ status: 502 }), { times: 1 });
  await page.route("**/api/chat/*", (route) => route.abort());
  await page.reload();
  await page.getByText("The server can't be reached. Trying again…").waitFor();
  await page.getByText("The chat can't be loaded. Trying again…").waitFor();
  await page.unroute("**/api/chat/*");
  await untilFinished(page, []);

  const hangs = Promise.withResolvers();
  await page.route("**/api/chat/*", (route) => (route.request().method() === "POST" ? hangs.resolve() : route.fallback()));
  await ask(page, "Why?");
  await hangs.promise;
  await page.clock.fastForward(30_000);
  await page.getByRole("button", { name: "Retry" }).waitFor();
  await page.unroute("**/api/chat/*");
  await click(page, "Retry");
  const completion = await model.next();
  completion.write(10);
  // The limit doesn't apply to a response that has begun.
  await untilShows(page, "Why?", completion.text);
  await page.clock.fastForward(30_000);
  completion.finish();
  await untilFinished(page, ["Why?", completion.text]);
});

test("asking scrolls to the end of the chat", options, async (t) => {
  const { page, model } = await opened(t);
  const log = page.getByRole("log");
  await untilFinished(page, await exchange(page, model, "Why?", 1000));
  await log.evaluate((element) => element.scrollTo({ top: -1000 }));
  assert.equal(await log.evaluate((element) => element.scrollTop), -1000);
  await ask(page, "Again?");
  await eventually("the view is at the end", () => log.evaluate((element) => element.scrollTop === 0));
});

test("the texts of the user and the model stay text, and the page is accessible", options, async (t) => {
  const { backend, model } = await startExample(t);
  const page = await openTab(browser, backend.url);
  await page.setViewportSize({ width: 375, height: 700 });
  const texts = [];
  async function show(question, answer) {
    await ask(page, question);
    const completion = await model.next();
    completion.say(answer);
    completion.finish();
    texts.push(question, answer);
    await untilFinished(page, texts);
  }
  await show("<img src=x>", "<img src=y>");
  assert.equal(await page.locator("img").count(), 0);
  await checkField(page.getByLabel("Question"));
  await checkUserText(page.getByRole("log"), (text) => show(text, text), { maxLength: 200 });

  await page.evaluate(readFileSync(new URL(import.meta.resolve("axe-core/axe.min.js")), "utf8"));
  const { violations } = await page.evaluate(() => globalThis.axe.run());
  assert.deepEqual(
    violations.map(({ id }) => id),
    [],
  );
});
