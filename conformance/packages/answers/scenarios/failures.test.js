// Tests the tabs of a chat when Wingbeat is down or a backend is killed. Most scenarios wait, so they run concurrently.

import assert from "node:assert/strict";
import { test } from "node:test";

import { eventually } from "../../../kit/wait.js";
import { assertGrows, Chat, OK, STOPPED } from "./chat.js";
import { Site, STACKS, Wingbeat } from "./site.js";
import { textOf, toolsOf } from "./tab.js";

const LOST = { end: "failed", reason: "lost" };

/** Moves the deadline of the running answer into the past. */
function passDeadline(chat) {
  const update = "UPDATE messages SET json = json_set(json, '$.metadata.deadline', 1) WHERE chat = ? AND id = ?";
  chat.site.db.prepare(update).run(chat.id, chat.stored.at(-1).id);
}

/** Kills the tab's backend, and sends its next requests to another. */
async function killBackend(chat, tab) {
  const { backend } = tab;
  tab.backend = chat.site.backends[0];
  await backend.stop("SIGKILL");
}

const untilEnds = (tab, { end, reason }) =>
  tab.until(`the answer ends as ${reason}`, ({ ending }) => ending?.end === end && ending.reason === reason);

const OUTAGES = {
  async "a reload after an approval continues the stored message, although the history is erased"(chat) {
    const a = await chat.open();
    await chat.requestApproval(a);
    await chat.site.wingbeat.down({ erase: true });
    await chat.site.wingbeat.up();
    a.decide(true);
    const call = (await chat.model.next()).write("one ");
    await a.untilShows("first one ");
    a.close();
    const b = await chat.open();
    await b.untilShows("first one ");
    call.finish("two");
    await chat.untilSettled(OK);
    assert.equal(b.text, "first one two");
    assert.equal(chat.model.runs.length, 1);
  },
  async "asking and reading work while Wingbeat is down"(chat) {
    await chat.site.wingbeat.down();
    const a = await chat.open();
    const call = await chat.begin(a);
    await chat.open();
    call.finish("two");
    await chat.untilSettled(OK);
    assertGrows(a);
  },
  async "asking and reading work while Wingbeat is frozen"(chat) {
    const a = await chat.open();
    await chat.site.wingbeat.freeze();
    (await chat.begin(a)).finish("two");
    await chat.untilSettled(OK);
    assertGrows(a);
  },
  async "an idle tab gets the answer that it has missed during an outage"(chat, t) {
    const [a, b] = await chat.openTwo();
    await chat.site.wingbeat.down({ erase: true });
    a.backend = await chat.site.startBackend(t);
    a.ask();
    await chat.reply("one", [a]);
    // The backend would otherwise deliver the answer when Wingbeat returns.
    await killBackend(chat, a);
    await chat.site.wingbeat.up();
    await chat.untilSettled(OK);
    assert.equal(b.text, "one");
  },
  ...Object.fromEntries(
    [false, true].map((erase) => [
      `open and new tabs get the answer through a restart that ${erase ? "erases" : "keeps"} the history`,
      async (chat) => {
        const tabs = await chat.openTwo();
        const call = await chat.begin(tabs[0]);
        await tabs[1].untilShows("one ");
        await chat.site.wingbeat.down({ erase });
        call.write("two ");
        await tabs[0].untilShows("one two ");
        await chat.site.wingbeat.up();
        tabs.push(await chat.open());
        if (!erase) await Promise.all(tabs.map((tab) => tab.untilShows("one two ")));
        call.finish("three");
        await chat.untilSettled(OK);
        assert.deepEqual(chat.storedTexts, ["Why?", "one two three"]);
        for (const tab of tabs) assertGrows(tab);
      },
    ]),
  ),
  async "while Wingbeat is down, Stop works in the answer's process"(chat) {
    const a = await chat.open();
    const call = await chat.begin(a);
    await chat.site.wingbeat.down();
    a.chat.stop();
    await call.untilAborted();
    await chat.untilSettled(STOPPED);
  },
  async "while Wingbeat is down, a Stop in another process is repeated until it returns"(chat) {
    const a = await chat.open();
    const call = await chat.begin(a);
    await chat.site.wingbeat.down();
    a.backend = chat.site.backends[1];
    a.chat.stop();
    await eventually("the Stop fails", () => a.requests.includes("DELETE 503"));
    assert.deepEqual([chat.ending, a.chat.isAnswering], [null, true]);
    await chat.site.wingbeat.up();
    await call.untilAborted();
    await chat.untilSettled(STOPPED);
  },
};

const KILLS = {
  async "nobody acts: the answer is lost after a minute, its text stays, and Regenerate works"(chat, t) {
    const tabs = [await chat.open({ backend: await chat.site.startBackend(t) }), await chat.open()];
    await chat.begin(tabs[0]);
    await tabs[1].untilShows("one ");
    await killBackend(chat, tabs[0]);
    // The silence takes as long as the limit of one wait.
    await untilEnds(tabs[0], LOST).catch(() => untilEnds(tabs[0], LOST));
    await untilEnds(tabs[1], LOST);
    for (const tab of tabs) assert.equal(tab.text, "one ");
    tabs[0].chat.regenerate();
    await chat.reply("again");
  },
  async "after Approve: the result is stored, Stop and asking work, and the text that was read stays"(chat, t) {
    const a = await chat.open({ backend: await chat.site.startBackend(t) });
    await chat.requestApproval(a);
    a.decide(true);
    (await chat.model.next()).write("one ");
    await a.untilShows("first one ");
    const b = await chat.open();
    await b.untilShows("first one ");
    await eventually("the result is stored", () => chat.toolStates[0] === "output-available");
    await killBackend(chat, a);
    b.chat.stop();
    const later = await chat.open();
    for (const tab of [a, b, later]) await untilEnds(tab, STOPPED);

    passDeadline(chat);
    for (const tab of [a, b]) await untilEnds(tab, LOST);
    a.ask("Next?");
    await chat.reply("two", []);
    assert.match(chat.model.calls[2].prompt, /paid.*Next\?/);
    for (const tab of [a, b, later]) await untilEnds(tab, OK);
    for (const tab of [a, b]) assert.deepEqual(tab.chat.messages.map(textOf), ["Why?", "first one ", "Next?", "two"]);
  },
  async "inside an approved tool: it may have run when the deadline passes, and doesn't run again"(chat, t) {
    chat.model.holdTools();
    const a = await chat.open({ backend: await chat.site.startBackend(t), socket: "blocked" });
    await chat.requestApproval(a);
    a.decide(true);
    await chat.model.untilToolRuns();
    await a.until("the response has begun", () => a.requests.filter((request) => request === "POST 200").length === 2);
    await killBackend(chat, a);
    passDeadline(chat);
    await untilEnds(a, LOST);
    assert.equal(toolsOf(a.chat.messages)[0].state, "output-error");
    // The kill can come before the first chunk, and then fails the request.
    a.takeErrors();
    a.ask("Next?");
    await chat.reply("two");
    assert.match(chat.model.calls[1].prompt, /may have run.*Next\?/);
  },
};

test("failures", { concurrency: true }, async (t) => {
  const lasting = await Wingbeat.start(t);
  const kills = (stack) =>
    t.test(`${stack.name}: a backend is killed`, { concurrency: true }, async (t) => {
      const site = await Site.start(t, stack, lasting);
      await Promise.all(Object.entries(KILLS).map((scenario) => Chat.run(t, site, scenario)));
    });
  const outages = (stack) =>
    t.test(`${stack.name}: Wingbeat fails`, { concurrency: 1 }, async (t) => {
      const site = await Site.start(t, stack, await Wingbeat.start(t));
      for (const scenario of Object.entries(OUTAGES)) {
        await site.wingbeat.up();
        await Chat.run(t, site, scenario);
      }
    });
  await Promise.all([...STACKS.map(kills), ...STACKS.map(outages)]);
});
