// Tests the example `assistant`: its page, and answers that stream while tabs and nodes come and go.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";

import { ALL_BROKERS, allOrOnly, Broker, BROKERS } from "../kit/brokers.js";
import { chromiumForFile } from "../kit/chromium.js";
import { FaultyProxy } from "../kit/proxy.js";
import { checkField, checkUserText } from "../kit/text.js";
import { eventually } from "../kit/wait.js";
import { Character, NARROW, violations } from "./character.js";
import { checkBrokerUrls, Server } from "./server.js";

const ASSISTANT =
  process.env.ASSISTANT_EXAMPLE ?? fileURLToPath(new URL("../../target/debug/assistant", import.meta.url));

const browser = await chromiumForFile();
const folder = mkdtempSync(join(tmpdir(), "wingbeat-assistant-"));
// Not in a hook: those of the nodes that outlast a test run later.
process.on("exit", () => rmSync(folder, { recursive: true }));

let files = 0;
const newFile = () => join(folder, `${files++}.sqlite`);

/** Runs a statement and returns its first value. Node.js 20 has no SQLite. @param {string} file @param {string} text */
function sql(file, text) {
  const run = `import sqlite3, sys
with sqlite3.connect(sys.argv[1]) as db: print(*db.execute(sys.argv[2]).fetchone() or [])`;
  return execFileSync("python3", ["-c", run, file, text], { encoding: "utf8" }).trim();
}

/** @param {import("node:test").TestContext} t @param {string} name of the broker */
async function startTwoNodes(t, name) {
  const [file, broker] = [newFile(), await Broker.start(t, /** @type {"nats" | "redis" | "postgres"} */ (name))];
  const start = () => Server.start(t, [ASSISTANT, file, broker.url]);
  return [await start(), await start()];
}

/** The mock's answer to "Count to `end`". It takes 50 ms for each number. @param {number} end */
const counted = (end) => Array.from({ length: end }, (_, index) => `${index + 1} `).join("");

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

/** Waits until the answer with this index has counted to `number`. @param {Character} tab @param {number} index @param {number} number */
const counts = ({ log }, index, number) => log.locator(".answer").nth(index).getByText(counted(number)).waitFor();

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
 * Records the connection's status and the last answer at each change of the page, which a test could otherwise miss.
 * @param {Character} tab
 */
async function record({ page }) {
  const states = await page.evaluateHandle(() => {
    /** @type {{ connection?: string, answer: string, isStreaming: boolean }[]} */
    const states = [];
    const note = () => {
      const turn = document.querySelector("#turns > :last-child");
      const [connection, answer] = [document.querySelector("#status"), turn?.querySelector(".answer")];
      const isStreaming = turn?.ariaBusy === "true";
      states.push({ connection: connection?.textContent, answer: answer?.textContent ?? "", isStreaming });
    };
    new MutationObserver(note).observe(document.body, { subtree: true, childList: true, attributes: true });
    return states;
  });
  return () => states.jsonValue();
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

const ASKED = ["Delete my drafts", "I have found 3 drafts. Deleting them cannot be undone.", "question"];
const DELETED = ["Yes", "I have deleted the 3 drafts.", "done"];
const CHANGED = "the conversation has changed meanwhile";

// This question waits while the other tests run. The last test answers it.
const broker = BROKERS.find(({ skip }) => !skip) ?? BROKERS[0];
const waitingNodes = broker.skip ? [] : await startTwoNodes(/** @type {any} */ ({ after }), broker.name);
/** @type {Promise<void> | undefined} */
let minute;

test("the model asks a question, and its tab is closed", { skip: broker.skip }, async () => {
  const tab = await open(waitingNodes[0]);
  await tab.say("Delete my drafts");
  await button(tab, "Yes").waitFor();
  await tab.page.context().close();
  minute = pause(60_000);
});

test("the nodes also meet through PostgreSQL", { skip: ALL_BROKERS.find(({ name }) => name === "postgres").skip }, async (t) => {
  const [first, second] = await startTwoNodes(t, "postgres");
  const [tab, other] = [await open(first), await open(second)];
  await other.say("Count to 3");
  await counts(tab, 0, 3);
});

test("each scheme of a broker is accepted, and another is refused with examples", (t) => checkBrokerUrls(t, [ASSISTANT, newFile()]));

for (const { name, skip } of allOrOnly("redis")) {
  test(`a reload and a tab on the other node show an answer whole and once; either stops one: ${name}`, { skip }, async (t) => {
    const [first, second] = await startTwoNodes(t, name);
    const [tab, other] = [await open(first, ""), await Character.arrive(browser, "about:blank")];
    await tab.say("Count to 120");
    await counts(tab, 0, 5);
    await Promise.all([tab.page.reload(), other.page.goto(`${second.url}/${new URL(tab.page.url()).hash}`)]);
    await Promise.all([reaches(tab, 0, "streaming"), reaches(other, 0, "streaming")]);
    for (const each of [tab, other]) {
      await reaches(each, 0, "done");
      assert.deepEqual(await shown(each), [["Count to 120", counted(120), "done"]]);
    }

    await tab.say("Count to 5000");
    await counts(other, 1, 3);
    await button(other, "Stop").click();
    await tab.reads("You stopped this answer.");
    const stopped = await shown(tab);
    assert.ok(counted(5000).startsWith(stopped[1][1]));
    // A model that still ran would add text during this answer.
    await other.say("Count to 5");
    for (const each of [tab, other]) {
      await reaches(each, 2, "done");
      assert.deepEqual(await shown(each), [...stopped, ["Count to 5", counted(5), "done"]]);
    }
    assert.deepEqual([...tab.faults, ...other.faults], []);
  });

  test(`a rolling deploy cuts no answer of 3 s: ${name}`, { skip }, async (t) => {
    const [first, second] = await startTwoNodes(t, name);
    const balancer = await FaultyProxy.start(first.url, t);
    const tab = await open({ url: `http://${balancer.address}` });
    for (const [index, [node, next]] of [[first, second], [second, first]].entries()) {
      const recorded = await record(tab);
      await tab.say("Count to 60");
      await counts(tab, index, 1);
      balancer.target = next.url;
      assert.equal(await node.stop("SIGTERM"), 0);
      await node.start();
      await reaches(tab, index, "done");
      const states = await recorded();
      assert.ok(states.some((state) => state.isStreaming && state.connection === "Reconnecting"), "the signal was late");
      assert.deepEqual(states.filter(({ answer }) => !counted(60).startsWith(answer)), []);
      // This join loads the room on `next`, which the following round stops.
      await tab.page.reload();
      await tab.connected();
      assert.deepEqual(await shown(tab), Array(index + 1).fill(["Count to 60", counted(60), "done"]));
    }
    assert.deepEqual(tab.faults, []);
  });
}

test("a tab follows and stops an answer of a draining node; a question delays no drain", { skip: broker.skip }, async (t) => {
  const [first, second] = await startTwoNodes(t, broker.name);
  const balancer = await FaultyProxy.start(first.url, t);
  const [tab, asked] = [await open({ url: `http://${balancer.address}` }), await open(first, "#guest:2")];
  await asked.say("Delete my drafts");
  await reaches(asked, 0, "question");
  const recorded = await record(tab);
  await tab.say("Count to 5000");
  await counts(tab, 0, 1);
  balancer.target = second.url;
  const exited = first.stop("SIGTERM");
  await asked.lost();
  await counts(tab, 0, (await shown(tab))[0][1].split(" ").length + 10);
  assert.ok((await recorded()).some(({ connection }) => connection === "Reconnecting"));
  await button(tab, "Stop").click();
  // The drain would wait 45 s for a task.
  assert.equal(await Promise.race([exited, pause(20_000, "still draining", { ref: false })]), 0);
  await reaches(tab, 0, "stopped");

  const later = await open(second, "#guest:2");
  await button(later, "No").click();
  await reaches(later, 1, "done");
  assert.deepEqual(await shown(later), [ASKED, ["No", "I have kept the drafts.", "done"]]);
});

test("an answer of a killed node keeps its saved text, is marked as incomplete, and can be tried again", async (t) => {
  const file = newFile();
  const server = await Server.start(t, [ASSISTANT, file]);
  const tab = await open(server);
  await tab.say("Count to 80");
  await eventually("a part is saved", () => sql(file, "SELECT turns FROM conversations").includes(counted(2)));
  await server.stop("SIGKILL");
  await server.start();
  await tab.reads("The server was interrupted, so this answer is incomplete.");
  const saved = sql(file, "SELECT json_extract(turns, '$[0].answer') FROM conversations");
  assert.deepEqual(await shown(tab), [["Count to 80", `${saved} `, "interrupted"]]);
  await button(tab, "Try again").click();
  await reaches(tab, 0, "done");
  assert.deepEqual(await shown(tab), [["Count to 80", counted(80), "done"]]);
});

test("a node does not overwrite a conversation that has a later generation", async (t) => {
  const file = newFile();
  const tab = await open(await Server.start(t, [ASSISTANT, file]));
  sql(file, "UPDATE conversations SET generation = generation * 2");
  await tab.say("Count to 1");
  await tab.page.getByRole("alert").getByText("not saved").waitFor();
  assert.equal(sql(file, "SELECT turns FROM conversations"), "[]");
});

test("a user cannot enter the conversation of another", async (t) => {
  const file = newFile();
  const server = await Server.start(t, [ASSISTANT, file]);
  const ada = await open(server, "?user=ada");
  await ada.say("Count to 1");
  await reaches(ada, 0, "done");
  const bert = await Character.arrive(browser, `${server.url}/?user=bert${new URL(ada.page.url()).hash}`);
  await bert.page.getByRole("alert").getByText("This conversation belongs to another user.").waitFor();
  assert.deepEqual(await shown(bert), []);
  for (const topic of ["ada:new", "guest", "guest:", `guest:${"a".repeat(33)}`]) {
    assert.match((await replies(bert, `conversation:${topic}`))[0], /another user|expected USER:ID/);
  }
  assert.equal(sql(file, "SELECT count(*) FROM conversations"), "1");
});

test("late and malformed calls change nothing, and each limit is refused with a reason", async (t) => {
  const file = newFile();
  const server = await Server.start(t, [ASSISTANT, file]);
  const tab = await open(server);
  /** @type {[string, object, string][]} */
  const calls = [
    ["stop", { index: 0 }, CHANGED],
    ["retry", { index: 0 }, CHANGED],
    ["send", { index: 1, prompt: "Hello" }, CHANGED],
    ["send", { index: 0, prompt: "" }, "expected a message of 1 to 4000 bytes, found 0"],
    ["send", { index: 0, prompt: "é".repeat(2001) }, "expected a message of 1 to 4000 bytes, found 4002"],
    ["send", { index: 0, prompt: "Count to 5000" }, "ok"],
    ["send", { index: 1, prompt: "Hello" }, CHANGED],
    ["retry", { index: 0 }, CHANGED],
    ["stop", { index: 7 }, CHANGED],
    ["stop", { index: 0 }, "ok"],
    ["send", { index: 0, prompt: "Count to 5000" }, CHANGED],
    ["stop", { index: -1 }, "phx_error"],
  ];
  const got = await replies(tab, "conversation:guest:1", calls.map(([event, payload]) => [event, payload]));
  assert.deepEqual(got, ["ok", ...calls.map(([, , reply]) => reply)]);

  // JSON needs six bytes for this character, so two such answers fill the conversation.
  for (const index of [1, 2]) {
    await tab.say(`Repeat ${"\u0001".repeat(3990)}`);
    await reaches(tab, index, "failed");
  }
  await tab.log.getByText("The answer failed: it has become too long.").last().waitFor();
  await tab.say("One more");
  await tab.page.getByRole("alert").getByText("This conversation is full. Please start a new chat.").waitFor();
  assert.equal(await tab.message.inputValue(), "One more");
  await tab.say("é".repeat(2001));
  await tab.page.getByRole("alert").getByText("Your message is too long. Please shorten it.").waitFor();
  assert.equal((await shown(tab)).length, 3);
});

test("the page works by keyboard alone, and texts stay text", async (t) => {
  const tab = await open(await Server.start(t, [ASSISTANT, newFile()]));
  const { keyboard } = tab.page;
  const press = async (/** @type {string[]} */ ...keys) => {
    for (const key of keys) await keyboard.press(key);
  };
  await keyboard.type("Delete my drafts\n");
  await reaches(tab, 0, "question");
  await press("Shift+Tab", "Shift+Tab", "Enter");
  await reaches(tab, 1, "done");
  const html = "Repeat <img/src=x/onerror=alert(1)>";
  await keyboard.type(`${html}\n`);
  await tab.log.locator(".answer").getByText(html).waitFor();
  await press("Tab", "Enter");
  await reaches(tab, 2, "stopped");
  assert.deepEqual((await shown(tab)).slice(0, 2), [ASKED, DELETED]);
  assert.equal(await tab.page.evaluate(() => document.activeElement?.id), "prompt");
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
    const turns = JSON.stringify([{ prompt: text, answer: text, status: { kind: "question", text, choices: [text] } }]);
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
    for (const [size, viewport] of Object.entries({ wide: { width: 880, height: 680 }, narrow: NARROW })) {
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
  await tab.say("Fail");
  await tab.reads("The answer failed: the model is overloaded.");
  await tab.say("Delete my drafts");
  await reaches(tab, 1, "question");
  await check("question");
  await button(tab, "Yes").click();
  await reaches(tab, 2, "done");
  await tab.say("Count to 5000");
  await counts(tab, 3, 5);
  await server.stop("SIGKILL");
  await tab.lost();
  await check("lost");
});

test("the question outlives its tab for a minute, and a new tab on the other node answers it", { skip: broker.skip }, async () => {
  await (minute ?? assert.fail("the first test has asked no question"));
  const tab = await open(waitingNodes[1]);
  await tab.reads("Delete 3 drafts?");
  await button(tab, "Yes").click();
  await reaches(tab, 1, "done");
  assert.deepEqual(await shown(tab), [ASKED, DELETED]);
});
