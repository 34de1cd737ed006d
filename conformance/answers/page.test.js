// The page of examples/ai-chat in Chromium. The backend returns no text of a running answer, so whatever a page shows
// before the model finishes has come through Wingbeat.

import assert from "node:assert/strict";
import { test } from "node:test";

import { chromiumForFile } from "../kit/chromium.js";
import { skipWithout } from "../kit/installed.js";
import { eventually, limit } from "../kit/wait.js";
import { ask, buildExample, click, NOTES, openTab, startExample, untilFinished, untilShows } from "./example.js";

const options = { ...limit, skip: skipWithout("redis-server") };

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
  assert.deepEqual([next.body.model, next.body.messages], ["mock", messages]);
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

test("Stop closes the model's request and keeps the text, even before the first word", options, async (t) => {
  const { page, completion, model } = await midAnswer(t);
  const other = await openTab(browser, page.url());
  await click(other, "Stop");
  await completion.closed;
  for (const tab of [page, other]) await untilFinished(tab, ["Why?", completion.text], [NOTES.user]);

  await ask(page, "Again?");
  const unanswered = await model.next();
  await click(page, "Stop");
  await unanswered.closed;
  for (const tab of [page, other]) await untilFinished(tab, ["Why?", completion.text, "Again?"], [NOTES.user, NOTES.user]);
});

test("all tabs show a Stop at once, even if the worker never responds", options, async (t) => {
  const { page, backend, completion, startBackend } = await midAnswer(t);
  const other = await openTab(browser, page.url().replace(backend.url, (await startBackend()).url));
  await untilShows(other, "Why?", completion.text);
  await backend.stop("SIGKILL");
  await click(other, "Stop");
  for (const tab of [page, other]) await untilFinished(tab, ["Why?", completion.text], [NOTES.user]);
});

test("a question from the middle of a deploy is answered, and the cut answer keeps its note", options, async (t) => {
  const { page, backend, completion, startBackend, model } = await midAnswer(t);
  await page.route("**/api/chat/*", (route) => route.abort());
  await backend.stop("SIGTERM");
  await ask(page, "Again?");
  await page.getByText(NOTES.cancelled).waitFor();
  await startBackend(backend.port);
  const next = await model.next();
  next.write(10);
  await page.getByText("Sent", { exact: true }).waitFor();
  await page.unroute("**/api/chat/*");
  await untilShows(page, "Why?", completion.text, "Again?", next.text);
  assert.deepEqual(await page.locator(".note").allTextContents(), [NOTES.cancelled]);
});

test("a killed worker is lost, and the chat takes a question when the backend is back", options, async (t) => {
  const { page, backend, startBackend, model } = await midAnswer(t);
  await backend.stop("SIGKILL");
  await eventually("the answer is lost", async () => {
    await page.evaluate(() => globalThis.endSilence());
    return page.getByText(NOTES.lost).isVisible();
  });

  await startBackend(backend.port);
  // The test has skipped a minute only in the page, so the server still counts the answer as running.
  const chat = new URL(page.url()).searchParams.get("chat");
  await page.request.post(`${backend.url}/api/chat/${chat}/stop`, { headers: { "x-user": "ann" } });
  await ask(page, "Again?");
  const next = await model.next();
  next.write(10);
  next.finish();
  await untilFinished(page, ["Why?", "Again?", next.text], [NOTES.unknown]);
});

test("a backend that shuts down stores its answer as unfinished", options, async (t) => {
  const { page, backend, startBackend, completion } = await midAnswer(t);
  await backend.stop("SIGTERM");
  await page.getByText(NOTES.cancelled).waitFor();
  await startBackend(backend.port);
  await untilFinished(page, ["Why?", completion.text], [NOTES.cancelled]);
  await page.reload();
  await untilFinished(page, ["Why?", completion.text], [NOTES.cancelled]);
});

test("without a history, the console names the option, and the page shows the stored answer", options, async (t) => {
  const { backend, model } = await startExample(t, { history: "other:*" });
  const page = await openTab(browser, backend.url);
  await Promise.all([page.waitForEvent("console", (message) => message.text().includes("--history")), page.reload()]);
  await ask(page, "Why?");
  const completion = await model.next();
  completion.write(100);
  completion.finish();
  await untilFinished(page, ["Why?", completion.text]);
});

test("while Wingbeat is down, the page shows the stored chat and keeps a new question", options, async (t) => {
  const { cluster, page, completion, model } = await midAnswer(t);
  await finishIn([page], completion);
  await cluster.stopFirst("SIGKILL");
  await cluster.stopFirst("SIGKILL");
  await page.reload();
  await untilFinished(page, ["Why?", completion.text]);
  await ask(page, "Again?");
  await page.locator(".retrying").getByText("Sending…").waitFor();

  await cluster.add();
  const next = await model.next();
  next.write(10);
  next.finish();
  await untilFinished(page, ["Why?", completion.text, "Again?", next.text]);
});

test("a denied tool does not run, and the model learns that", options, async (t) => {
  const { page, completion, model } = await midAnswer(t);
  completion.rename("New title");
  await click(page, "Deny");
  const next = await model.next();
  assert.deepEqual(next.body.messages.map(({ role }) => role), ["user", "assistant", "tool"]);
  assert.match(next.body.messages[2].content, /did not approve/);
  next.write(10);
  next.finish();
  await untilFinished(page, ["Why?", completion.text, next.text]);
  await page.getByText("Did not rename this chat").waitFor();
  await page.getByRole("link", { name: "Why?" }).waitFor();
});

test("each failure of the model has a note of its own, and its details stay in the log", options, async (t) => {
  const { backend, model } = await startExample(t);
  const page = await openTab(browser, backend.url);
  const failures = [
    [/denied this site access/, (completion) => completion.reject(401, "secret detail")],
    [/not available/, (completion) => completion.reject(404, "secret detail")],
    [/too long for the model/, (completion) => completion.reject(400, "secret detail", "context_length_exceeded")],
    [/used up its quota/, (completion) => completion.reject(429, "secret detail", "insufficient_quota")],
    [/is busy/, (completion) => completion.reject(429, "secret detail")],
    [/maximum length/, (completion) => [completion.write(5), completion.finish("length")]],
    [/content filter/, (completion) => [completion.write(5), completion.finish("content_filter")]],
    [/not finished/, (completion) => [completion.write(5), completion.breakOff()]],
    [/gave no answer/, (completion) => completion.finish()],
  ];
  const notes = page.locator(".note");
  for (const [index, [note, fail]] of failures.entries()) {
    model.respond = fail;
    await ask(page, "Why?");
    await notes.nth(index).filter({ hasText: note }).waitFor();
  }
  const shown = [await page.locator("article .text").allTextContents(), await notes.allTextContents()];
  await page.reload();
  await untilFinished(page, ...shown);
  await backend.untilPrints(/secret detail/);
  assert.doesNotMatch(await page.content(), /secret detail/);
});
