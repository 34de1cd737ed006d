// One chat in two tabs of Chromium, each with its own backend and its own node, for the example and the manual's listings.

import assert from "node:assert/strict";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { skipWithout } from "../../kit/installed.js";
import { eventually, limit } from "../../kit/wait.js";
import { ask, buildExample, click } from "./example.js";
import { startExampleSite, startManualSite, untilBothShow } from "./sites.js";

const options = { ...limit, skip: skipWithout("redis-server") };
const RUNNING = { isAnswering: true };
const STOPPED = /You stopped this answer|ended early \(user\)/;

buildExample();
const browser = await chromiumForFile();

const WITH_TOOLS = {
  "the example": (t) => startExampleSite(t, browser),
  "the manual in Node": (t) => startManualSite(t, browser, "storage.js"),
  "the manual with a row for each message": (t) => startManualSite(t, browser, "rows.js"),
};
const SITES = { ...WITH_TOOLS, "the manual in Python": (t) => startManualSite(t, browser, "routes.py") };

const promptOf = (completion) => completion.body.messages.map(({ content }) => content);
const isPost = (request) => request.method() === "POST" && request.url().includes("/api/chat/");

/** Lets the model answer its next request. Both tabs must show the answer after these texts, before and after its end. */
async function answerAfter(site, texts, word, state) {
  const completion = await site.model.next();
  completion.say(word);
  await untilBothShow(site, [...texts, word], { ...state, ...RUNNING });
  completion.finish();
  await untilBothShow(site, [...texts, word], state);
  return completion;
}

/** Holds back a tab's next POST, and returns a function that lets it go once it has been made. */
async function holdPost(page) {
  const held = Promise.withResolvers();
  let isHolding = true;
  await page.route("**/api/chat/*", (route) => {
    if (!isHolding || !isPost(route.request())) return route.fallback();
    isHolding = false;
    held.resolve(route);
  });
  return async () => (await held.promise).continue();
}

/** Asks until both tabs can decide about a call. */
async function untilApprovalIsOpen(site) {
  await ask(site.tabs[0], "Rename it.");
  (await site.model.next()).rename("New");
  await untilBothShow(site, ["Rename it."], { tools: ["approval-requested"] });
}

for (const [name, start] of Object.entries(SITES)) {
  test(`${name}: an answer survives reloads and a killed node, and the other tab stops the next one`, options, async (t) => {
    const site = await start(t);
    const [asking, other] = site.tabs;
    await ask(asking, "Why?");
    const first = await site.model.next();
    for (const disturb of [() => {}, () => other.reload(), () => asking.reload(), () => site.cluster.stopFirst("SIGKILL")]) {
      await disturb();
      first.write(300);
      await untilBothShow(site, ["Why?", first.text], RUNNING);
    }
    first.finish();
    await untilBothShow(site, ["Why?", first.text]);

    await ask(asking, "Again?");
    const second = await site.model.next();
    assert.deepEqual(promptOf(second), ["Why?", first.text, "Again?"]);
    second.write(10);
    const texts = ["Why?", first.text, "Again?", second.text];
    await untilBothShow(site, texts, RUNNING);
    await click(other, "Stop");
    await second.closed;
    for (const disturb of [() => {}, () => asking.reload()]) {
      await disturb();
      await untilBothShow(site, texts);
      for (const tab of site.tabs) await tab.getByText(STOPPED).waitFor();
    }
  });

  test(`${name}: Regenerate and Edit replace the rest of the chat, in both tabs and after a reload`, options, async (t) => {
    const site = await start(t);
    const [first, second] = site.tabs;
    await ask(first, "One?");
    await answerAfter(site, ["One?"], "A");
    await ask(second, "Two?");
    await answerAfter(site, ["One?", "A", "Two?"], "B");

    await site.regenerate(first);
    assert.deepEqual(promptOf(await answerAfter(site, ["One?", "A", "Two?"], "C")), ["One?", "A", "Two?"]);
    await second.reload();
    await untilBothShow(site, ["One?", "A", "Two?", "C"]);
    await site.editFirst(second, "Three?");
    assert.deepEqual(promptOf(await answerAfter(site, ["Three?"], "D")), ["Three?"]);
    await first.reload();
    await untilBothShow(site, ["Three?", "D"]);
  });

  test(`${name}: a Stop counts although its question hasn't arrived, and an outdated question waits for a click`, options, async (t) => {
    const site = await start(t);
    const [first, second] = site.tabs;
    site.model.respond = () => {};
    let release = await holdPost(first);
    await ask(first, "One?");
    await click(first, "Stop");
    await release();
    for (const tab of site.tabs) await tab.getByText(STOPPED).waitFor();
    await untilBothShow(site, ["One?"]);

    // The stopped answer may still reach the model, so the reply depends on the question.
    site.model.respond = (completion) => [completion.say(`${promptOf(completion).at(-1)}!`), completion.finish()];
    release = await holdPost(first);
    await ask(first, "Late?");
    await ask(second, "Two?");
    await second.getByText("Two?!").waitFor();
    await release();
    await untilBothShow(site, ["One?", "Two?", "Two?!"]);
    await click(first, "Ask again");
    await untilBothShow(site, ["One?", "Two?", "Two?!", "Late?", "Late?!"]);
  });
}

for (const [name, start] of Object.entries(WITH_TOOLS)) {
  for (const late of ["Approve", "Deny"]) {
    test(`${name}: a tool runs once and shows its result, although another tab sends "${late}" later`, options, async (t) => {
      const site = await start(t);
      const [first, second] = site.tabs;
      await untilApprovalIsOpen(site);
      const release = await holdPost(second);
      await click(second, late);
      await click(first, "Approve");
      const completion = await site.model.next();
      completion.say("Done");
      completion.finish();
      await first.getByText("Done").waitFor();
      assert.deepEqual(await site.tools(second), ["approval-responded"]);
      await release();
      for (const disturb of [() => {}, () => second.reload()]) {
        await disturb();
        await untilBothShow(site, ["Rename it.", "Done"], { tools: ["output-available"] });
      }
      assert.equal(site.toolRuns(), 1);
    });
  }

  test(`${name}: of two approvals at once, one counts, and its result survives a reload and a Stop`, options, async (t) => {
    const site = await start(t);
    const tools = ["output-available"];
    await untilApprovalIsOpen(site);
    const releases = await Promise.all(site.tabs.map(holdPost));
    for (const tab of site.tabs) await click(tab, "Approve");
    await Promise.all(releases.map((release) => release()));
    const completion = await site.model.next();
    for (const disturb of [() => {}, ...site.tabs.map((tab) => () => tab.reload())]) {
      await disturb();
      completion.write(10);
      await untilBothShow(site, ["Rename it.", completion.text], { tools, ...RUNNING });
    }
    await click(site.tabs[1], "Stop");
    await untilBothShow(site, ["Rename it.", completion.text], { tools });

    await ask(site.tabs[0], "And?");
    const next = await answerAfter(site, ["Rename it.", completion.text, "And?"], "Nothing", { tools });
    assert.equal(promptOf(next).at(-1), "And?");
    assert.equal(site.toolRuns(), 1);
  });

  test(`${name}: a tool doesn't run if the user denies it, or asks instead`, options, async (t) => {
    const site = await start(t);
    await untilApprovalIsOpen(site);
    await click(site.tabs[1], "Deny");
    const denied = await answerAfter(site, ["Rename it."], "Fine", { tools: ["output-denied"] });
    assert.match(promptOf(denied).at(-1), /not approve|denied/);

    await ask(site.tabs[0], "Now?");
    (await site.model.next()).rename("Newer", "second call");
    await untilBothShow(site, ["Rename it.", "Fine", "Now?"], { tools: ["output-denied", "approval-requested"] });
    await ask(site.tabs[1], "No.");
    await answerAfter(site, ["Rename it.", "Fine", "Now?", "No."], "Good", { tools: ["output-denied", "output-denied"] });
    assert.equal(site.toolRuns(), 0);
  });

  test(`${name}: after a Stop right behind an approval, the call is neither denied nor undecided`, options, async (t) => {
    const site = await start(t);
    const [first] = site.tabs;
    await untilApprovalIsOpen(site);
    const release = await holdPost(first);
    await click(first, "Approve");
    await click(first, "Stop");
    await release();
    for (const disturb of [() => {}, () => first.reload()]) {
      await disturb();
      for (const tab of site.tabs) {
        await tab.getByText(STOPPED).waitFor();
        await eventually("the call has a result", async () => /^output-(available|error)$/.test(`${await site.tools(tab)}`));
      }
    }
    assert.ok(site.toolRuns() <= 1);
  });
}
