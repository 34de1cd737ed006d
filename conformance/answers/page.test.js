// The page of examples/ai-chat in Chromium. The backend returns no text of a running answer, so whatever a page shows
// before the model finishes has come through Wingbeat.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { chromiumForFile } from "../kit/chromium.js";
import { skipWithout } from "../kit/installed.js";
import { checkField, checkUserText } from "../kit/text.js";
import { limit, PATIENCE } from "../kit/wait.js";
import { ask, buildExample, openTab, startExample, untilFinished, untilShows } from "./example.js";

const options = { ...limit, skip: skipWithout("redis-server") };
const STOPPED = "You stopped this answer.";
const FAILED = "The model did not finish this answer.";
const LOST = "The backend stopped before this answer was finished.";

buildExample();
const browser = await chromiumForFile();

/** Starts the example, asks "Why?" in a new tab, and waits until the tab shows the first 100 words. */
async function midAnswer(t, settings) {
  const example = await startExample(t, settings);
  const page = await openTab(browser, example.backend.url);
  await ask(page, "Why?");
  const completion = await example.model.next();
  await writeTo([page], completion, 100);
  return { ...example, page, completion };
}

async function writeTo(pages, completion, words) {
  completion.write(words);
  for (const page of pages) await untilShows(page, "Why?", completion.text);
}

async function finishIn(pages, completion) {
  await writeTo(pages, completion, 200);
  completion.finish();
  for (const page of pages) await untilFinished(page, ["Why?", completion.text]);
}

test("an answer is complete after a reload in its middle, and after one at its end", options, async (t) => {
  const { page, completion } = await midAnswer(t);
  const reloading = page.reload();
  completion.write(300);
  await reloading;
  await finishIn([page], completion);
  await page.reload();
  await untilFinished(page, ["Why?", completion.text]);
});

test("a tab that opens in the middle of a long answer shows the same text", options, async (t) => {
  const { page, completion } = await midAnswer(t);
  await writeTo([page], completion, 6000);
  await finishIn([page, await openTab(browser, page.url())], completion);
});

test("tabs that are already open follow each other's questions, and the model gets the chat", options, async (t) => {
  const { backend, model } = await startExample(t);
  const first = await openTab(browser, backend.url);
  const second = await openTab(browser, first.url());
  await ask(first, "Why?");
  const completion = await model.next();
  await finishIn([first, second], completion);
  await second.getByRole("link", { name: "Why?" }).waitFor();

  await ask(second, "And then?");
  const next = await model.next();
  next.write(10);
  for (const page of [first, second]) await untilShows(page, "Why?", completion.text, "And then?", next.text);
  assert.equal(next.path, "/v1/chat/completions");
  assert.equal(next.authorization, "Bearer model-key");
  const messages = [
    { role: "user", content: "Why?" },
    { role: "assistant", content: completion.text },
    { role: "user", content: "And then?" },
  ];
  assert.deepEqual(next.body, { model: "mock", stream: true, messages });
});

for (const [what, signal] of [
  ["replaced", "SIGTERM"],
  ["killed", "SIGKILL"],
]) {
  test(`an answer is complete in two tabs after their node is ${what}`, options, async (t) => {
    const { cluster, page, completion } = await midAnswer(t);
    const pages = [page, await openTab(browser, page.url())];
    // The second round moves the pages to a node that started after the answer did.
    for (let round = 0; round < 2; round += 1) {
      const writing = setInterval(() => completion.write(1), 20);
      await cluster
        .stopFirst(signal)
        .then(() => cluster.add())
        .finally(() => clearInterval(writing));
      await writeTo(pages, completion, 50);
    }
    await page.reload();
    await finishIn(pages, completion);
  });
}

test("Stop in a tab of another backend process closes the model's request, and keeps the text", options, async (t) => {
  const { page, completion, backend, startBackend, model } = await midAnswer(t);
  const other = await openTab(browser, page.url().replace(backend.url, (await startBackend()).url));
  await other.getByRole("button", { name: "Stop" }).click();
  await completion.closed;
  for (const tab of [page, other]) await untilFinished(tab, ["Why?", completion.text], [STOPPED]);

  await ask(page, "Again?");
  const unanswered = await model.next();
  await page.getByRole("button", { name: "Stop" }).click();
  await unanswered.closed;
  await untilFinished(page, ["Why?", completion.text, "Again?", ""], [STOPPED, STOPPED]);
});

test("Stop is disabled until the backend has the question, because it would stop nothing", options, async (t) => {
  const { backend } = await startExample(t);
  const page = await openTab(browser, backend.url);
  const posts = new EventEmitter();
  await page.route("**/api/chat", (route) => posts.emit("post", route));
  const [[route]] = await Promise.all([once(posts, "post"), ask(page, "Why?")]);
  const stop = page.getByRole("button", { name: "Stop" });
  assert.ok(await stop.isDisabled());
  await route.continue();
  await stop.click();
  await untilFinished(page, ["Why?", ""], [STOPPED]);
});

test("a killed worker ends in an error, and the chat takes a question when the backend is back", options, async (t) => {
  const { page, backend, startBackend, model, completion } = await midAnswer(t);
  await backend.stop("SIGKILL");
  await page
    .getByRole("alert")
    .getByText("the worker has died")
    .waitFor({ timeout: 2 * PATIENCE });

  await startBackend(backend.port);
  await page.getByText(LOST).waitFor();
  const saved = await page.locator(".assistant .text").textContent();
  assert.ok(completion.text.startsWith(saved));
  await ask(page, "Again?");
  const next = await model.next();
  next.write(10);
  next.finish();
  await untilFinished(page, ["Why?", saved, "Again?", next.text], [LOST]);
});

test("a backend that shuts down marks its answer as unfinished", options, async (t) => {
  const { page, backend, startBackend, completion } = await midAnswer(t);
  await backend.stop("SIGTERM");
  await page.getByRole("alert").getByText("the worker has reported an error").waitFor();
  await startBackend(backend.port);
  await untilFinished(page, ["Why?", completion.text], [LOST]);
});

test("a tab that has lost the start shows no part of the answer, and then the stored one", options, async (t) => {
  const { page, completion } = await midAnswer(t, { history: "answer:*=5/15m" });
  // The page has shown each piece before the next one is written, so these are ten pieces or more.
  for (let piece = 0; piece < 10; piece += 1) await writeTo([page], completion, 1);
  const late = await browser.newPage();
  const hasPiece = late.waitForEvent("websocket").then((socket) => {
    return socket.waitForEvent("framereceived", ({ payload }) => payload.includes('"piece"'));
  });
  await late.goto(page.url());
  await hasPiece;
  await writeTo([page], completion, 10);
  await untilShows(late, "Why?", "");
  completion.finish();
  await untilFinished(late, ["Why?", completion.text]);
});

test("without a history, the page names the option, and then shows the stored answer", options, async (t) => {
  const { backend, model } = await startExample(t, { history: "other:*" });
  const page = await openTab(browser, backend.url);
  await ask(page, "Why?");
  const completion = await model.next();
  await page.getByRole("alert").getByText("--history").waitFor();
  completion.write(100);
  completion.finish();
  await untilFinished(page, ["Why?", completion.text]);
});

test("while Wingbeat is down, the page shows the stored answer", options, async (t) => {
  const { cluster, page, completion, model } = await midAnswer(t);
  await cluster.stopFirst("SIGKILL");
  await cluster.stopFirst("SIGKILL");
  completion.write(100);
  completion.finish();
  await untilFinished(page, ["Why?", completion.text]);

  await ask(page, "Again?");
  const next = await model.next();
  next.write(10);
  next.finish();
  await untilFinished(page, ["Why?", completion.text, "Again?", next.text]);
});

test(
  "an answer that the model does not finish is marked, and the model's error stays in the log",
  options,
  async (t) => {
    const { backend, model } = await startExample(t);
    const page = await openTab(browser, backend.url);
    const texts = [];
    const failures = [
      (completion) => completion.refuse(401, "secret detail"),
      (completion) => [completion.write(5), completion.breakOff()],
      (completion) => [completion.write(5), completion.finish("length")],
    ];
    for (const [index, fail] of failures.entries()) {
      await ask(page, "Why?");
      const completion = await model.next();
      fail(completion);
      texts.push("Why?", completion.text);
      await untilFinished(page, texts, Array(index + 1).fill(FAILED));
    }
    await backend.untilPrints(/secret detail/);
    assert.doesNotMatch(await page.content(), /secret detail/);
  },
);

test("a question that does not reach the backend stays on the page, with the error", options, async (t) => {
  const { backend } = await startExample(t);
  const page = await openTab(browser, backend.url);
  await backend.stop();
  await ask(page, "Why?");
  await page.getByText("This question was not sent.").waitFor();
  await page.getByRole("alert").getByText("Failed to fetch").waitFor();
  await untilShows(page, "Why?");
});

test("the texts of the user and the model stay text, and the page is accessible", options, async (t) => {
  const { backend, model } = await startExample(t);
  const page = await openTab(browser, backend.url);
  await page.setViewportSize({ width: 375, height: 700 });
  const texts = [];
  async function exchange(question, answer) {
    await ask(page, question);
    const completion = await model.next();
    completion.say(answer);
    completion.finish();
    texts.push(question, answer);
    await untilFinished(page, texts);
  }
  await exchange("<img src=x>", "<img src=y>");
  assert.equal(await page.locator("img").count(), 0);
  await checkField(page.getByLabel("Question"));
  await checkUserText(page.getByRole("log"), (text) => exchange(text, text), { maxLength: 200 });

  await page.evaluate(readFileSync(new URL(import.meta.resolve("axe-core/axe.min.js")), "utf8"));
  const { violations } = await page.evaluate(() => globalThis.axe.run());
  assert.deepEqual(
    violations.map(({ id }) => id),
    [],
  );
});
