// The page of examples/ai-chat in Chromium. A reloaded page gets no text of a running answer from the backend, so whatever
// it shows before the model finishes has come through Wingbeat.

import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { skipWithout } from "../../kit/installed.js";
import { limit } from "../../kit/wait.js";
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

/** Moves the deadline of the running answer into the past. */
function passDeadline(database) {
  using db = new DatabaseSync(database, { timeout: 30_000 });
  db.exec("UPDATE chats SET messages = json_set(messages, '$[#-1].metadata.deadline', 1)");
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

test("after its backend is killed, an answer can be stopped, and the tabs keep the text that they have shown", options, async (t) => {
  const { page, backend, completion, startBackend, model, database } = await midAnswer(t);
  const other = await openTab(browser, page.url().replace(backend.url, (await startBackend()).url));
  await untilShows(other, "Why?", completion.text);
  await backend.stop("SIGKILL");
  await startBackend(backend.port);
  await click(other, "Stop");
  for (const tab of [page, other]) await untilFinished(tab, ["Why?", completion.text], [NOTES.user]);

  passDeadline(database);
  await ask(other, "Again?");
  const next = await model.next();
  next.write(10);
  next.finish();
  for (const tab of [page, other]) {
    await untilShows(tab, "Why?", completion.text, "Again?", next.text);
    await tab.getByRole("button", { name: "Regenerate" }).waitFor();
    await untilShows(tab, "Why?", completion.text, "Again?", next.text);
  }
});

test("after its backend is killed, an answer is lost, but its tool's result stays on the page and in the prompt", options, async (t) => {
  const { page, backend, completion, startBackend, model, database } = await midAnswer(t);
  completion.rename("New title");
  await click(page, "Approve");
  const rest = await model.next();
  rest.write(10);
  await untilShows(page, "Why?", completion.text, rest.text);
  await backend.stop("SIGKILL");
  await startBackend(backend.port);
  passDeadline(database);
  await untilFinished(page, ["Why?", completion.text, rest.text], [NOTES.lost]);
  await page.getByText("Renamed this chat to “New title”.").waitFor();
  await page.reload();
  await untilFinished(page, ["Why?", completion.text], [NOTES.lost]);
  await page.getByText("Renamed this chat to “New title”.").waitFor();

  await ask(page, "Again?");
  const { messages } = (await model.next()).body;
  assert.equal(messages.find(({ role }) => role === "tool").content, "The chat was renamed.");
});

test("a backend that shuts down stores its answer as unfinished, and a question that it has missed can be retried", options, async (t) => {
  const { page, backend, startBackend, completion, model } = await midAnswer(t);
  await backend.stop("SIGTERM");
  const restarted = await startBackend(backend.port);
  await untilFinished(page, ["Why?", completion.text], [NOTES.cancelled]);
  await page.reload();
  await untilFinished(page, ["Why?", completion.text], [NOTES.cancelled]);

  await restarted.stop("SIGTERM");
  await ask(page, "Again?");
  await page.getByRole("alert").getByText("The server can't be reached").waitFor();
  await startBackend(backend.port);
  await click(page, "Retry");
  const next = await model.next();
  next.write(10);
  next.finish();
  await untilFinished(page, ["Why?", completion.text, "Again?", next.text], [NOTES.cancelled]);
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

test("while Wingbeat is down, the user can ask, read, stop and reload", options, async (t) => {
  const { cluster, page, completion, model } = await midAnswer(t);
  while (cluster.nodes.length > 0) await cluster.stopFirst("SIGKILL");
  await finishIn([page], completion);
  await page.reload();
  await untilFinished(page, ["Why?", completion.text]);

  await ask(page, "Again?");
  const next = await model.next();
  next.write(10);
  const texts = ["Why?", completion.text, "Again?", next.text];
  await untilShows(page, ...texts);
  await click(page, "Stop");
  await next.closed;
  await untilFinished(page, texts, [NOTES.user]);
});

test("each failure of the model has a note of its own, and its details stay in the log", options, async (t) => {
  const { backend, model } = await startExample(t);
  const page = await openTab(browser, backend.url);
  const failures = [
    [/denied this site access/, (completion) => completion.reject(401, "secret detail")],
    [/not available/, (completion) => completion.reject(404, "secret detail")],
    [/too long for the model/, (completion) => completion.reject(400, "secret detail", "context_length_exceeded")],
    [/used up its quota/, (completion) => completion.reject(429, "secret detail", "insufficient_quota")],
    [/is busy/, (completion) => completion.reject(429, "secret detail", undefined, 59_000)],
    [/provider has failed/, (completion) => completion.reject(500, "secret detail")],
    [/a tool that it can't use/, (completion) => completion.rename("New", "call", "delete_chat")],
    [/maximum length/, (completion) => [completion.write(5), completion.finish("length")]],
    [/content filter/, (completion) => [completion.write(5), completion.finish("content_filter")]],
    [/provider has failed/, (completion) => [completion.write(5), completion.breakOff()]],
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
  assert.equal(await page.locator(".tool").count(), 0);
  await backend.untilPrints(/secret detail/);
  assert.doesNotMatch(await page.content(), /secret detail/);
});
