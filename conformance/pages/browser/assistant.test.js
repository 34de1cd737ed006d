// Tests the example `assistant`: its page, and work that continues while tabs and nodes come and go.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";

import { ALL_BROKERS, allOrOnly, Broker, BROKERS } from "../../kit/brokers.js";
import { chromiumForFile } from "../../kit/chromium.js";
import { FaultyProxy } from "../../kit/proxy.js";
import { checkField, checkUserText } from "../../kit/text.js";
import { eventually } from "../../kit/wait.js";
import { Character, NARROW, violations } from "./character.js";
import { ASSISTANT, breakWrites, newFile, sql } from "./examples.js";
import { checkBrokerUrls, Server } from "./server.js";

const browser = await chromiumForFile();

/** @param {import("node:test").TestContext} t @param {string} name of the broker */
async function startTwoNodes(t, name) {
  const [file, broker] = [newFile(), await Broker.start(t, /** @type {"nats" | "redis" | "postgres"} */ (name))];
  const start = () => Server.start(t, [ASSISTANT, file, broker.url]);
  return { file, first: await start(), second: await start() };
}

/**
 * Opens a conversation in a new session. The node of the first tab owns its room.
 * @param {{ url: string }} node
 * @param {import("playwright-core").BrowserContextOptions} [options]
 */
async function open({ url }, hash = "#guest:1", options = {}) {
  const tab = await Character.arrive(browser, `${url}/${hash}`, options);
  await tab.connected();
  return tab;
}

/** Waits until the turn with this index has this status. @param {Character} tab @param {number} index @param {string} status */
const reaches = ({ log }, index, status) => log.locator(`article:nth-child(${index + 1})[data-status=${status}]`).waitFor();

/** @param {Character} tab @param {string} name */
const button = ({ page }, name) => page.getByRole("button", { name, exact: true });

/** Returns the turns that the page shows, each as [prompt, answer, status]. @param {Character} tab */
function shown({ log }) {
  return log.getByRole("article").evaluateAll((turns) =>
    turns.map((turn) => {
      const [prompt, answer] = [".prompt", ".answer"].map((part) => turn.querySelector(part)?.textContent ?? "");
      return [prompt ?? "", answer ?? "", turn.dataset.status ?? ""];
    }),
  );
}

/**
 * Joins a topic with a client of its own, makes the calls one after the other, and returns "ok" or the reason for the
 * join and for each call.
 * @param {Character} tab @param {string} topic @param {[string, object][]} calls
 */
function replies({ page }, topic, calls = []) {
  const run = async (/** @type {{ topic: string, calls: [string, object][] }} */ { topic, calls }) => {
    const { Socket } = await import("/wingbeat.js");
    const socket = new Socket("/socket", { params: { user: "guest" } });
    socket.connect();
    const channel = socket.channel(topic);
    const reply = (/** @type {import("/wingbeat.js").Push<any>} */ push) =>
      new Promise((resolve) => {
        push.receive("ok", () => resolve("ok")).receive("error", ({ reason }) => resolve(reason));
        channel.onError(() => resolve("phx_error"));
      });
    const replies = [await reply(channel.join())];
    for (const [event, payload] of calls) replies.push(await reply(channel.push(event, payload)));
    socket.disconnect();
    return replies;
  };
  return page.evaluate(run, { topic, calls });
}

/** Asks for an action, and waits for the question. @param {Character} tab */
async function ask(tab) {
  await tab.say("Delete my drafts");
  await button(tab, "Yes").waitFor();
}

/** Returns the text and the state of each unsent call. @param {Character} tab */
const unsent = ({ page }) => page.locator("#unsent p").allTextContents();

/** Returns the line below each answer. @param {Character} tab */
const notes = ({ log }) => log.locator(".note").allTextContents();

/** Returns how often an action has run. @param {string} file */
const actions = (file) => Number(sql(file, "SELECT count(*) FROM actions"));

/** @param {import("node:test").TestContext} t */
async function startBehindRelay(t) {
  const file = newFile();
  const server = await Server.start(t, [ASSISTANT, file]);
  const relay = await FaultyProxy.start(server.url, t);
  return { file, server, relay, tab: await open({ url: `http://${relay.address}` }) };
}

const ASKED = ["Delete my drafts", "I have found 3 drafts. Deleting them cannot be undone."];
const WITHDRAWN = "Delete 3 drafts? Your next message withdrew this question. Nothing was done.";
const CLOSED = "this question is no longer open";

// This question waits while the other tests run. The last test answers it.
const broker = BROKERS.find(({ skip }) => !skip) ?? BROKERS[0];
const waiting = broker.skip ? undefined : await startTwoNodes(/** @type {any} */ ({ after }), broker.name);
/** @type {Promise<void> | undefined} */
let minute;

test("the model asks a question, and its tab is closed", { skip: broker.skip }, async () => {
  const tab = await open(waiting.first);
  await ask(tab);
  await tab.page.context().close();
  minute = pause(60_000);
});

test("the nodes also meet through PostgreSQL", { skip: ALL_BROKERS.find(({ name }) => name === "postgres").skip }, async (t) => {
  const { first, second } = await startTwoNodes(t, "postgres");
  const [tab, other] = [await open(first), await open(second)];
  await other.say("Hello");
  await reaches(tab, 0, "done");
});

test("each scheme of a broker is accepted, and another is refused with examples", (t) => checkBrokerUrls(t, [ASSISTANT, newFile()]));

for (const { name, skip } of allOrOnly("redis")) {
  test(`tabs on two nodes share a conversation, whose work outlives its tab and its node: ${name}`, { skip }, async (t) => {
    const { file, first, second } = await startTwoNodes(t, name);
    const [tab, other] = [await open(first), await open(second)];
    for (const prompt of ["Hello", "Hello again", "Delete my drafts"]) await tab.say(prompt);
    await other.reads("Delete my drafts");
    await tab.page.context().close();
    assert.equal(await first.stop("SIGTERM"), 0);
    await button(other, "Yes").click();
    await reaches(other, 2, "acted");
    assert.deepEqual((await shown(other)).map(([, , status]) => status), ["done", "done", "acted"]);
    assert.equal(actions(file), 1);
    assert.deepEqual(other.faults, []);
  });
}

test("after a stall, a page asks for nothing again, and offers no No while a Yes is on its way", async (t) => {
  const { file, relay, tab } = await startBehindRelay(t);
  await ask(tab);
  relay.stall();
  await button(tab, "Yes").click();
  assert.deepEqual(await unsent(tab), ["Delete 3 drafts? Yes", "Sending…"]);
  assert.equal(await button(tab, "No").count(), 0);
  await tab.say("Hello");
  // The push times out, and its retry waits behind it.
  await tab.page.clock.fastForward(200_000);
  assert.equal(await button(tab, "No").count(), 0);
  relay.restore();
  await reaches(tab, 1, "done");
  assert.deepEqual((await shown(tab)).map(([, , status]) => status), ["acted", "done"]);
  assert.deepEqual(await unsent(tab), []);
  assert.equal(await tab.page.getByText(/try again/i).count(), 0);
  assert.equal(actions(file), 1);
});

test("a double click on a suggestion, on Send or on Yes counts once, and stops nothing", async (t) => {
  const { file, tab } = await startBehindRelay(t);
  await button(tab, "Email the report").dblclick();
  await button(tab, "Yes").dblclick();
  await tab.message.fill("Hello");
  await button(tab, "Send").dblclick({ delay: 80 });
  await reaches(tab, 1, "done");
  assert.deepEqual((await shown(tab)).map(([, , status]) => status), ["acted", "done"]);
  assert.deepEqual(await unsent(tab), []);
  assert.equal(actions(file), 1);
});

for (const [early, late, status, reason] of [["Yes", "No", "acted", "approved"], ["No", "Yes", "declined", "declined"]]) {
  test(`a ${late} that arrives after another tab's ${early} is reported as not sent`, async (t) => {
    const { file, server, relay, tab } = await startBehindRelay(t);
    const other = await open(server);
    await ask(tab);
    relay.stall();
    await button(tab, late).click();
    await button(other, early).click();
    await reaches(other, 0, status);
    relay.restore();
    await button(tab, "Discard").waitFor();
    assert.deepEqual(await unsent(tab), [`Delete 3 drafts? ${late}`, `Not sent: you have already ${reason} this.`]);
    assert.equal(actions(file), early === "Yes" ? 1 : 0);
    await button(tab, "Discard").click();
    assert.deepEqual(await unsent(tab), []);
  });
}

test("no message approves an action, and any message withdraws the question", async (t) => {
  const { file, tab } = await startBehindRelay(t);
  for (const [round, prompt] of ["yes but wait, do not delete them", "Yes"].entries()) {
    await ask(tab);
    await tab.say(prompt);
    await reaches(tab, 2 * round + 1, "done");
    assert.deepEqual((await shown(tab)).at(-1), [prompt, "I have done nothing. I act only when you press Yes.", "done"]);
    assert.equal(await button(tab, "Yes").count(), 0);
  }
  const late = { index: 2, question: "Delete 3 drafts?", is_approved: true };
  assert.deepEqual(await replies(tab, "conversation:guest:1", [["decide", late]]), ["ok", CLOSED]);
  assert.equal(actions(file), 0);
});

test("a withdrawn question shows its outcome in every tab, even after a late Yes or a restart", async (t) => {
  const { file, server, relay, tab } = await startBehindRelay(t);
  const other = await open(server, "#guest:1", { viewport: NARROW });
  await ask(tab);
  relay.stall();
  await button(tab, "Yes").click();
  await other.say("Wait");
  await reaches(other, 1, "done");
  relay.restore();
  await button(tab, "Discard").waitFor();
  await reaches(tab, 1, "done");
  assert.deepEqual(await unsent(tab), ["Delete 3 drafts? Yes", `Not sent: ${CLOSED}.`]);
  for (const one of [tab, other]) assert.deepEqual(await notes(one), [WITHDRAWN, ""]);
  await Promise.all([tab.screenshot("assistant-withdrawn-wide"), other.screenshot("assistant-withdrawn-narrow")]);
  assert.deepEqual(await violations(other), []);
  await server.stop("SIGKILL");
  await server.start();
  assert.deepEqual(await notes(await open(server)), [WITHDRAWN, ""]);
  assert.equal(actions(file), 0);
});

test("a question without buttons says why, whether the next message is earlier than the question or still unsent", async (t) => {
  const { relay, tab } = await startBehindRelay(t);
  relay.stall();
  for (const prompt of ["Delete my drafts", "Email the report"]) await tab.say(prompt);
  relay.restore();
  await reaches(tab, 1, "question");
  assert.deepEqual(await notes(tab), [WITHDRAWN, "Send 12 emails?"]);
  relay.silence("down");
  await tab.say("Wait");
  assert.deepEqual(await notes(tab), [WITHDRAWN, "Send 12 emails? Your reply is on its way."]);
  assert.equal(await button(tab, "Yes").count(), 0);
  await tab.screenshot("assistant-replying-wide");
  relay.restore();
  await reaches(tab, 1, "withdrawn");
});

test("a question that a tab shows survives kill -9, and takes a Yes that was pressed during the outage", async (t) => {
  const { file, server, tab } = await startBehindRelay(t);
  const other = await open(server);
  await ask(tab);
  await server.stop("SIGKILL");
  await button(tab, "Yes").click();
  await server.start();
  await tab.connected();
  await tab.page.locator("#unsent").getByText("Sending…").waitFor({ state: "detached" });
  assert.deepEqual(await unsent(tab), []);
  for (const one of [tab, other]) await reaches(one, 0, "acted");
  assert.equal(actions(file), 1);
});

/** For each status whose save fails, the statuses that a tab shows until then. */
const UNSAVED = { working: [], question: ["working"], approved: ["question"], acted: ["approved"] };

for (const [status, before] of Object.entries(UNSAVED)) {
  test(`no tab shows a turn as ${status} before that is saved`, async (t) => {
    const { file, server, tab } = await startBehindRelay(t);
    const other = await open(server);
    const repair = breakWrites(file, `UPDATE OF turns ON conversations WHEN NEW.turns LIKE '%"${status}"%'`);
    const needsYes = ["approved", "acted"].includes(status);
    await tab.say("Delete my drafts");
    if (needsYes) await button(tab, "Yes").click();
    await server.untilPrints(/disk full/);
    await server.stop("SIGKILL");
    // The page has handled all broadcasts by the time that it notices the end of its connection.
    await other.lost();
    assert.deepEqual((await shown(other)).map(([, , status]) => status), before);
    repair();
    await server.start();
    if (!needsYes) await button(tab, "Yes").click();
    for (const one of [tab, other]) await reaches(one, 0, "acted");
    assert.equal(await button(tab, "Discard").count(), 0);
    assert.equal(actions(file), 1);
  });
}

test("a question whose save has failed appears when the database works again", async (t) => {
  const { file, server, tab } = await startBehindRelay(t);
  const repair = breakWrites(file, `UPDATE OF turns ON conversations WHEN NEW.turns LIKE '%"question"%'`);
  await tab.say("Delete my drafts");
  await server.untilPrints(/disk full/);
  repair();
  await reaches(tab, 0, "question");
});

/** Each moment of an approved action at which a node can die: the writes that fail until then, and the actions so far. */
const MOMENTS = {
  "before the approval is saved": { fails: "UPDATE OF turns ON conversations", saved: "question", done: 0 },
  "before the action": { fails: "INSERT ON actions", saved: "approved", done: 0 },
  "after the action": { fails: "UPDATE OF turns ON conversations WHEN NEW.turns LIKE '%acted%'", saved: "approved", done: 1 },
};

for (const [moment, { fails, saved, done }] of Object.entries(MOMENTS)) {
  test(`an approved action runs once, and isn't offered again, after kill -9 ${moment}`, async (t) => {
    const { file, server, tab } = await startBehindRelay(t);
    const savedStatus = () => sql(file, "SELECT json_extract(turns, '$[0].status.kind') FROM conversations");
    await ask(tab);
    const repair = breakWrites(file, fails);
    await button(tab, "Yes").click();
    await server.untilPrints(/disk full/);
    await server.stop("SIGKILL");
    assert.equal(savedStatus(), saved);
    assert.equal(actions(file), done);
    repair();
    await tab.lost();
    assert.equal(await button(tab, "No").count(), 0);
    await server.start();
    await eventually("the action is saved as done", () => savedStatus() === "acted");
    await tab.connected();
    await reaches(tab, 0, "acted");
    assert.deepEqual(await shown(tab), [[...ASKED, "acted"]]);
    assert.equal(actions(file), 1);
  });
}

test("an action that fails is retried", async (t) => {
  const { file, server, tab } = await startBehindRelay(t);
  const repair = breakWrites(file, "INSERT ON actions");
  await ask(tab);
  await button(tab, "Yes").click();
  await server.untilPrints(/will be retried/);
  repair();
  await reaches(tab, 0, "acted");
  assert.equal(actions(file), 1);
});

test("a database with streamed answers opens whole, and only its last question is open", async (t) => {
  const file = newFile();
  const question = { kind: "question", text: "Delete 3 drafts?", choices: ["Yes", "No"] };
  const turns = [
    [...ASKED, question, "answered"],
    ["Yes", "I have deleted the 3 drafts.", { kind: "done" }, "done"],
    ["Count to 9", "1 2 ", { kind: "stopped" }, "interrupted"],
    ["Count to 8", "1 ", { kind: "interrupted" }, "interrupted"],
    ["Fail", "This answer starts well, but", { kind: "failed", reason: "the model is overloaded" }, "failed"],
    [...ASKED, question, "question"],
  ];
  const killed = [[...ASKED, question, "answered"], ["Yes", "I have ", { kind: "streaming" }, "interrupted"]];
  sql(file, "CREATE TABLE conversations (topic TEXT PRIMARY KEY, generation INTEGER NOT NULL, turns TEXT NOT NULL) STRICT");
  for (const [id, rows] of [turns, killed].entries()) {
    const json = JSON.stringify(rows.map(([prompt, answer, status]) => ({ prompt, answer, status })));
    sql(file, `INSERT INTO conversations VALUES ('conversation:guest:${id}', 1700000000000000, '${json}')`);
  }
  const expected = (rows) => rows.map(([prompt, answer, , status]) => [prompt, answer, status]);
  const server = await Server.start(t, [ASSISTANT, file]);
  const [tab, other] = [await open(server, "#guest:0"), await open(server, "#guest:1")];
  assert.deepEqual(await shown(other), expected(killed));
  assert.equal(await button(other, "Yes").count(), 0);
  assert.deepEqual(await shown(tab), expected(turns));
  await tab.reads("The answer failed: the model is overloaded");
  await button(tab, "Yes").click();
  await reaches(tab, 5, "acted");
  await tab.page.reload();
  await tab.connected();
  assert.deepEqual(await shown(tab), [...expected(turns).slice(0, 5), [...ASKED, "acted"]]);
  assert.equal(actions(file), 1);
});

test("a user name may have a dot, and the page explains a name that it can't take", async (t) => {
  const server = await Server.start(t, [ASSISTANT, newFile()]);
  for (const name of ["ada.lovelace", "ada_l-1@example.com", ""]) await open(server, `?user=${name}`);
  for (const name of ["Zoë", "ada lovelace", "a:b", "a".repeat(65)]) {
    const { page } = await Character.arrive(browser, `${server.url}/?user=${name}`);
    await page.getByRole("alert").getByText("the user name and the ID must each have 1 to 64 ASCII letters").waitFor();
  }
});

test("a node does not overwrite a conversation that has a later generation", async (t) => {
  const file = newFile();
  const tab = await open(await Server.start(t, [ASSISTANT, file]));
  sql(file, "UPDATE conversations SET generation = generation * 2");
  const replied = await replies(tab, "conversation:guest:1", [["send", { id: "1", prompt: "Hello" }]]);
  assert.deepEqual(replied, ["ok", "not saved"]);
  assert.equal(sql(file, "SELECT turns FROM conversations"), "[]");
});

test("a user cannot enter the conversation of another", async (t) => {
  const file = newFile();
  const server = await Server.start(t, [ASSISTANT, file]);
  const ada = await open(server, "?user=ada");
  await ada.say("Hello");
  await reaches(ada, 0, "done");
  const bert = await Character.arrive(browser, `${server.url}/?user=bert${new URL(ada.page.url()).hash}`);
  await bert.page.getByRole("alert").getByText("Cannot open this conversation: it belongs to another user.").waitFor();
  assert.deepEqual(await shown(bert), []);
  for (const topic of ["ada:new", "guest", "guest:", `guest:${"a".repeat(65)}`]) {
    assert.match((await replies(bert, `conversation:${topic}`))[0], /another user|must each have/);
  }
  assert.equal(sql(file, "SELECT count(*) FROM conversations"), "1");
});

test("late, repeated and malformed calls change nothing, and each limit is rejected with a reason", async (t) => {
  const { file, server, tab } = await startBehindRelay(t);
  await ask(tab);
  const yes = { index: 0, question: "Delete 3 drafts?", is_approved: true };
  /** @type {[string, object, string][]} */
  const calls = [
    ["decide", { ...yes, index: 1 }, CLOSED],
    ["decide", { ...yes, question: "Delete 2 drafts?" }, CLOSED],
    ["decide", yes, "ok"],
    ["decide", yes, "ok"],
    ["send", { id: "1", prompt: "" }, "expected a message of 1 to 4000 bytes, found 0"],
    ["send", { id: "1", prompt: "é".repeat(2001) }, "expected a message of 1 to 4000 bytes, found 4002"],
    ["send", { id: "1".repeat(65), prompt: "Hello" }, "expected an ID of at most 64 bytes, found 65"],
    ["send", { id: "1", prompt: "Hello" }, "ok"],
    ["send", { id: "1", prompt: "Hello" }, "ok"],
    // JSON needs six bytes for this character, so these messages fill the conversation.
    ...Array.from({ length: 11 }, (_, id) => ["send", { id: `long ${id}`, prompt: "\u0001".repeat(4000) }, "ok"]),
    ["decide", { ...yes, index: -1 }, "invalid payload"],
  ];
  const got = await replies(await open(server), "conversation:guest:1", calls.map(([event, payload]) => [event, payload]));
  assert.deepEqual(got, ["ok", ...calls.map(([, , reply]) => reply)]);

  await tab.say("One more");
  await button(tab, "Discard").waitFor();
  await tab.say("é".repeat(2001));
  assert.equal(await tab.message.inputValue(), "é".repeat(2001));
  assert.match(await tab.message.evaluate((field) => field.validationMessage), /too long/);
  assert.deepEqual(await unsent(tab), ["One more", "Not sent: this conversation is full; please start a new chat."]);
  assert.equal((await shown(tab)).length, 13);
  await reaches(tab, 0, "acted");
  assert.equal(actions(file), 1);
});

test("the page works by keyboard alone, and texts stay text", async (t) => {
  const tab = await open(await Server.start(t, [ASSISTANT, newFile()]));
  const { keyboard } = tab.page;
  await keyboard.type("Delete my drafts\n");
  await button(tab, "Yes").waitFor();
  for (const key of ["Shift+Tab", "Shift+Tab", "Enter"]) await keyboard.press(key);
  await reaches(tab, 0, "acted");
  const html = "<img/src=x/onerror=alert(1)>";
  await keyboard.type(`${html}\n`);
  await tab.reads(html);
  assert.deepEqual([await tab.page.locator("img").count(), await button(tab, "Yes").count(), tab.faults], [0, 0, []]);
});

test("messages and answers have their own direction, and stay in their place", async (t) => {
  const file = newFile();
  const server = await Server.start(t, [ASSISTANT, file]);
  const tab = await open(server, "#guest:0", { viewport: NARROW });
  await checkField(tab.message);
  // The mock never answers with only the user's text, so the conversations come from the database.
  let id = 0;
  const write = async (text) => {
    const turns = JSON.stringify([{ prompt: text, answer: text, status: { kind: "question", text } }]);
    sql(file, `INSERT INTO conversations VALUES ('conversation:guest:${++id}', 0, '${turns}')`);
    await tab.page.goto(`${server.url}/?${id}#guest:${id}`);
    await tab.connected();
  };
  await checkUserText(tab.page, write, { maxLength: 100 });
});

test("axe finds no fault, and nothing scrolls sideways: wide and narrow, light and dark", async (t) => {
  const server = await Server.start(t, [ASSISTANT, newFile()]);
  const tab = await open(server);
  const check = async (/** @type {string} */ state) => {
    for (const [size, viewport] of Object.entries({ wide: { width: 880, height: 600 }, narrow: NARROW })) {
      for (const colorScheme of /** @type {const} */ (["light", "dark"])) {
        await Promise.all([tab.page.setViewportSize(viewport), tab.page.emulateMedia({ colorScheme })]);
        const name = `assistant-${state}-${size}-${colorScheme}`;
        await tab.screenshot(name);
        assert.deepEqual(await violations(tab), [], name);
        const scrolls = await tab.page.locator("html, main").evaluateAll((all) => all.some((one) => one.scrollWidth > one.clientWidth));
        assert.equal(scrolls, false, name);
      }
    }
  };
  await check("empty");
  await tab.say("Email the report");
  await button(tab, "Yes").click();
  await reaches(tab, 0, "acted");
  await ask(tab);
  await check("question");
  await button(tab, "No").click();
  await tab.say("Hello");
  await reaches(tab, 2, "done");
  await server.stop("SIGKILL");
  await tab.lost();
  await tab.say("Are you still there?");
  await check("lost");
});

test("the question outlives its tab for a minute, and a new tab on the other node answers it", { skip: broker.skip }, async () => {
  await (minute ?? assert.fail("the first test has asked no question"));
  const tab = await open(waiting.second);
  await tab.reads("Delete 3 drafts?");
  await button(tab, "Yes").click();
  await reaches(tab, 0, "acted");
  assert.equal(actions(waiting.file), 1);
});
