// The page of examples/ai-chat in Chromium: its login, its input field, and requests that fail or hang.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { chromiumForFile } from "../kit/chromium.js";
import { skipWithout } from "../kit/installed.js";
import { checkField, checkUserText } from "../kit/text.js";
import { eventually, limit } from "../kit/wait.js";
import { ask, buildExample, click, openIn, openTab, startExample, untilFinished, untilShows } from "./example.js";

const options = { ...limit, skip: skipWithout("redis-server") };

buildExample();
const browser = await chromiumForFile();

async function opened(t, env = {}) {
  const example = await startExample(t, { env: () => env });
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
  await click(page, "Log out");
  await other.getByRole("button", { name: "Log in as Ann" }).waitFor();

  // This tab cannot learn of the next logout.
  await click(other, "Log in as Ann");
  await other.getByRole("link", { name: "Ann's secret" }).waitFor();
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

  await click(other, "Log out");
  await click(other, "Log in as Ann");
  await other.getByRole("log").getByText("Ann's question").waitFor();
});

test("a double click on Send does not stop the answer, and no question is lost or cut", options, async (t) => {
  const { page, field, model } = await opened(t);
  await field.fill("x".repeat(4003));
  await page.getByRole("alert").getByText("Remove 3 of its 4003 characters").waitFor();
  await field.press("Enter");

  await page.context().setOffline(true);
  await ask(page, "Why?");
  await page.getByText("Sending…").waitFor();
  await page.context().setOffline(false);
  const first = await model.next();
  first.write(10);
  await untilShows(page, "Why?", first.text);

  await field.fill("And then?");
  const waiting = page.waitForResponse((response) => response.status() === 429);
  await page.getByRole("button", { name: "Send" }).dblclick({ delay: 100 });
  await waiting;
  await field.fill("A draft");
  await page.reload();
  await page.locator(".outgoing", { hasText: "And then?" }).getByText("Sending…").waitFor();
  first.write(10);
  first.finish();
  const second = await model.next();
  second.write(10);
  second.finish();
  await untilFinished(page, ["Why?", first.text, "And then?", second.text]);
  assert.equal(await field.inputValue(), "A draft");
});

test("a rejected question shows its reason, and joins the draft when the user edits it", options, async (t) => {
  const { page, field, model } = await opened(t, { MAX_ANSWERS_PER_MINUTE: "0" });
  model.respond = () => assert.fail("the model was called");
  await ask(page, "Why?");
  await page.getByText("Not sent. You are asking too quickly.").waitFor();
  await page.reload();
  await field.fill("A draft");
  await click(page, "Edit");
  await untilFinished(page, []);
  assert.equal(await field.inputValue(), "Why?\nA draft");
});

test("an unsent question stays visible in another chat, and goes to its own", options, async (t) => {
  const { page, model } = await opened(t);
  await page.route("**/api/chat", (route) => route.abort());
  await ask(page, "Why?");
  await page.getByRole("link", { name: "New chat" }).click();
  await page.getByRole("link", { name: "In another chat" }).waitFor();
  await page.unroute("**/api/chat");
  const completion = await model.next();
  completion.write(10);
  await untilFinished(page, []);
  await page.getByRole("link", { name: "Why?" }).click();
  await untilShows(page, "Why?", completion.text);
});

test("a page whose connection was silently dropped says so, and catches up", options, async (t) => {
  const { page, model, cluster } = await opened(t);
  await page.clock.install();
  await page.reload();
  await ask(page, "Why?");
  const completion = await model.next();
  completion.write(10);
  await untilShows(page, "Why?", completion.text);
  cluster.forPages.silence();
  completion.write(10);
  completion.finish();
  await eventually("the heartbeat times out", async () => {
    await page.clock.fastForward(10_000);
    return page.getByText("Reconnecting…").isVisible();
  });
  cluster.forPages.restore();
  await untilFinished(page, ["Why?", completion.text]);
});

test("the page recovers from requests that fail or hang", options, async (t) => {
  const { page, model } = await opened(t);
  const hang = async (pattern, act) => {
    const requests = new EventEmitter();
    await page.route(pattern, () => requests.emit("request"), { times: 1 });
    await Promise.all([once(requests, "request"), act()]);
    await page.evaluate(() => globalThis.endRequests());
  };
  await page.route("**/api/session", (route) => route.fulfill({ status: 502 }), { times: 1 });
  await page.reload();
  await page.getByText("Trying again…").waitFor();

  await hang("**/api/chat", () => ask(page, "Why?"));
  const first = await model.next();
  first.write(10);
  first.finish();
  await untilFinished(page, ["Why?", first.text]);

  // The other tab asks, so this one needs the stored chat to show the question.
  const other = await openIn(page.context(), page.url());
  await hang(/api\/chat\/[\w-]+$/, () => ask(other, "Again?"));
  const completion = await model.next();
  completion.write(10);
  await untilShows(page, "Why?", first.text, "Again?", completion.text);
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
