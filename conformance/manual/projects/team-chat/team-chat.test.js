// Runs every block of examples/team-chat/README.md, and changes nothing but the two ports and the password hasher.
// The test measures real time, so its step runs alone.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";

import { launchChromium } from "../../../kit/chromium.js";
import { holdPort } from "../../../kit/port.js";
import { checkField, checkUserText } from "../../../kit/text.js";
import { eventually, PATIENCE } from "../../../kit/wait.js";
import { User } from "../../../server/standalone/user.js";
import { listenInEachWay } from "./listener.js";
import { outlastHang, outlastStop } from "./outage.js";
import { checkSendingInChat } from "./sending.js";
import { call, newMessage, request, setUp, shell } from "./site.js";
import { Tab } from "./tab.js";

/** @typedef {import("node:test").TestContext} TestContext */
/** @typedef {import("./site.js").Site} Site */
/** @typedef {Awaited<ReturnType<typeof openChat>>} Chat */

const RUFF = fileURLToPath(new URL("../../../../xtask/lints/.venv/bin/ruff", import.meta.url));
const LEAVE_DAY = "DELETE FROM auth_user_groups WHERE group_id = 4";
const REVOKED = /revoked for this topic/;

/** A renewal begins at half of this lifetime, and `exp` is rounded down. So the renewal has at least 2.5 s. */
const SHORT_LIFETIME_SECONDS = 6;

const browser = await launchChromium();
after(() => browser.close());

/** Django calls the first node. Bob has a WebSocket on the second node, and polls the first. @param {TestContext} t @param {Site} site */
async function openChat(t, site) {
  const [first, second] = site.nodes;
  const ann = await Tab.open(t, browser, site, { user: "ann", node: first });
  const bob = await Tab.open(t, browser, site, { user: "bob", node: second });
  const pollingBob = await Tab.open(t, browser, site, { user: "bob", node: first, isPolling: true });
  const ofAnn = await site.reader.start(`${site.reader.take("TOKEN=")}echo "$TOKEN"`).untilPrints(/^ey.+/);
  const ofBob = await call(site, "", "POST /login", { username: "bob", password: "demo" });
  const asAnn = (/** @type {string} */ command) => () => site.reader.run(`TOKEN=${ofAnn}\n${command}`);
  const addBob = asAnn(site.reader.take("-X PUT"));
  const removeBob = asAnn(site.reader.take("-X DELETE"));
  return { ...site, ann, bob, bobs: [bob, pollingBob], ofAnn, ofBob, addBob, removeBob };
}

/** @param {Chat} chat @param {number} team @param {string} text */
const post = (chat, team, text) => call(chat, chat.ofAnn, `POST /teams/${team}/messages`, newMessage(text));

/**
 * Returns the events of one topic and of the connection, without replies and updates of the history's position.
 * @param {import("./tab.js").Message[]} heard
 * @param {string} topic
 */
function eventsIn(heard, topic) {
  return heard
    .filter((message) => [topic, "socket"].includes(message.topic))
    .filter(({ event, payload }) => event !== "phx_reply" && (event !== "phx_history" || payload.state))
    .map(({ event, payload }) => payload.text ?? event);
}

/** Waits until each tab knows the presences of all `tabs`, and forgets the messages so far. @param {Tab[]} tabs @param {string} topic */
async function settle(tabs, topic) {
  for (const tab of tabs) {
    const heard = [];
    await eventually(`${topic} has ${tabs.length} presences`, async () => {
      heard.push(...(await tab.takeHeard()).filter((message) => message.topic === topic));
      const refs = new Set(JSON.stringify(heard).match(/"phx_ref":"[^"]+"/g));
      return refs.size === tabs.length && ["phx_history", "presence_state"].every((name) => heard.some(({ event }) => event === name));
    });
  }
}

/** @param {TestContext} t @param {Chat} chat */
async function addMember(t, chat) {
  await chat.ann.say("Design", "Earlier");
  await settle([chat.ann, ...chat.bobs], "team:2");
  for (const tab of chat.bobs) assert.equal(await tab.team("Design").count(), 0);
  const start = performance.now();
  await chat.addBob();
  await post(chat, 1, "Welcome");
  await Promise.all(chat.bobs.flatMap((tab) => ["ann: Earlier", "ann: Welcome"].map((line) => tab.shows("Design", line))));
  const elapsed = Math.round(performance.now() - start);
  t.diagnostic(`the new member has read after ${elapsed} ms`);
  assert.ok(elapsed < 2_000, `expected under 2 s, took ${elapsed} ms`);
  await chat.ann.shows("Design", "Online: ann bob");
  for (const tab of chat.bobs) assert.deepEqual(eventsIn(await tab.takeHeard(), "team:2"), []);
}

/** @param {Chat} chat */
async function removeMember(chat) {
  const tokens = { ...chat.ofBob, ...(await call(chat, chat.ofBob.access, "POST /teams/1/token")) };
  const page = await browser.newPage();
  await page.goto(chat.url);
  const listeners = await listenInEachWay(page, chat.nodes, tokens);
  const untilAllHave = async (/** @type {string} */ event) => {
    for (const { name, events } of listeners) await eventually(`${name} gets ${event}`, async () => (await events()).includes(event));
  };
  await post(chat, 1, "Goodbye");
  await untilAllHave("Goodbye");

  await chat.removeBob();
  await post(chat, 1, "Secret");
  await post(chat, 2, "Pizza");
  await untilAllHave("phx_close");
  await chat.ann.shows("Design", "ann: Secret");
  await chat.ann.shows("Design", "Online: ann");
  for (const tab of chat.bobs) await tab.team("Design").waitFor({ state: "detached" });

  const later = await chat.startNode();
  for (const { name, events } of await listenInEachWay(page, [...chat.nodes, later], tokens)) {
    assert.match(`${await events()}`, REVOKED, name);
  }
  for (const line of ["POST /teams/1/token", "GET /teams/1/messages", "POST /teams/1/messages"]) {
    const body = line.startsWith("POST") ? newMessage("Back in") : undefined;
    assert.equal((await request(chat, tokens.access, line, body)).status, 404, line);
  }
  for (const { name, events } of listeners) assert.deepEqual(await events(), ["joined", "Goodbye", "phx_close"], name);
  for (const tab of [chat.ann, ...chat.bobs]) {
    await tab.shows("Lunch", "ann: Pizza");
    const heard = await tab.takeHeard();
    assert.deepEqual(eventsIn(heard, "team:2"), ["Pizza"]);
    assert.equal(eventsIn(heard, "team:1").includes("Secret"), tab === chat.ann);
  }
  await page.close();
}

/** The first load fails. The second has one message that was also broadcast, and lacks a later one. @param {Chat} chat */
async function loadDuringMessages(chat) {
  const { bob } = chat;
  /** @type {import("playwright-core").Route[]} */
  const loads = [];
  await bob.page.route("**/teams/1/messages", (route) => loads.push(route));
  await chat.addBob();
  await (await eventually("the page loads", () => loads[0])).abort();
  const load = await eventually("the page loads again", () => loads[1]);
  await post(chat, 1, "Both ways");
  const response = await load.fetch();
  await post(chat, 1, "Overtakes");
  await bob.shows("Design", "ann: Overtakes");
  await load.fulfill({ response });
  await bob.shows("Design", "ann: Earlier");
  const lines = ["Earlier", "Welcome", "Goodbye", "Secret", "Both ways", "Overtakes"].map((text) => `ann: ${text}`);
  assert.deepEqual(await bob.team("Design").getByRole("listitem").allTextContents(), lines);
  await bob.page.unrouteAll();
}

/** Stops the view after its check of the membership, until the removal has returned. @param {Chat} chat */
async function signDuringRemoval(chat) {
  const view = shell(chat, [
    "from chat import views",
    "from django.test import RequestFactory",
    'views.get_object_or_404 = lambda teams, id: (teams.get(id=id), input("checked\\n"))[0]',
    `request = RequestFactory().post("/", headers={"Authorization": "Bearer ${chat.ofBob.access}"})`,
    'print(views.team_token(request, 1).data["token"])',
  ]);
  await view.untilPrints(/^checked/);
  await chat.removeBob();
  view.child.stdin.write("\n");
  const bob = await User.connect(chat.nodes[0], chat.ofBob.access);
  assert.match((await bob.join("team:1", { token: await view.untilPrints(/^ey.+/) })).reason ?? "joined", REVOKED);
  bob.socket.close();
}

/** @param {Chat} chat */
async function refuseOtherTokens(chat) {
  const { access, refresh } = chat.ofBob;
  const tab = new Tab(await browser.newPage());
  await tab.page.route("**/refresh", (route) => route.fulfill({ json: { token: refresh, id: 2 } }));
  await tab.page.goto(chat.url);
  await tab.logIn("bob");
  await tab.page.getByRole("alert").getByText("The chat has rejected your login.").waitFor();
  await chat.nodes[0].untilPrints(/found a refresh token/);
  const { token } = await call(chat, access, "POST /teams/2/token");
  assert.equal((await request(chat, token, "GET /me")).status, 401);
  assert.equal((await request(chat, access, "PUT /teams/1/members/bob")).status, 403);
  const bob = await User.connect(chat.nodes[0], access);
  assert.match((await bob.join("team:1", { token })).reason, /missing the permission join/);
  assert.match((await bob.join("team:1", await call(chat, chat.ofAnn, "POST /teams/1/token"))).reason, /the same user_id/);
  bob.socket.close();
}

/** @param {Chat} chat */
async function findMessage(chat) {
  const command = chat.reader.take("/api/topic").replace("curl", "curl --silent");
  const ask = (/** @type {string} */ topic) => chat.reader.start(command.replace("team:1", topic)).untilPrintsJson();
  const before = await ask("team:1");
  await post(chat, 1, "Found");
  await chat.ann.shows("Design", "ann: Found");
  const kept = (await ask("team:1")).history;
  assert.ok(kept.last_at_ms > before.history.last_at_ms);
  assert.equal(kept.last_event, "message");
  assert.equal((await ask("team:2")).members, 3);
  const { members, history } = await ask("teams:1");
  assert.deepEqual({ members, history }, { members: 0, history: null });
  await chat.nodes[0].untilPrints(/DEBUG.*broadcast.*team:1.*message/);
}

/** A second Django signs short tokens, for teams of its own. @param {TestContext} t @param {Site} site */
async function openWithShortTokens(t, site) {
  const port = await holdPort();
  await shell(site, [
    "from chat import views",
    "from django.core.management import call_command",
    `views.TeamToken.lifetime = views.timedelta(seconds=${SHORT_LIFETIME_SECONDS})`,
    'team = Group.objects.create(name="Night")',
    'for name in ("cleo", "dan"): team.user_set.create(username=name, password=User.objects.first().password)',
    'User.objects.get(username="cleo").groups.create(name="Day")',
    `call_command("runserver", "${port}", "--noreload")`,
  ]).untilAccepts(port);
  const short = { ...site, url: `http://127.0.0.1:${port}` };
  return Promise.all([
    Tab.open(t, browser, short, { user: "cleo", node: site.nodes[0] }),
    Tab.open(t, browser, short, { user: "dan", node: site.nodes[1], isPolling: true }),
  ]);
}

/** Sends messages until ten tokens of each tab have expired. @param {TestContext} t @param {Site} site @param {[Tab, Tab]} tabs */
async function outlastTokens(t, site, tabs) {
  await settle(tabs, "team:3");
  const expiries = tabs.map(({ page }) => {
    /** @type {number[]} */
    const times = [];
    page.on("response", (response) => response.url().endsWith("/3/token") && times.push(Date.now() + 1_000 * SHORT_LIFETIME_SECONDS));
    return times;
  });
  const { access } = await call(site, "", "POST /login", { username: "cleo", password: "demo" });
  // Nothing tells Wingbeat or the page of this removal, so the expiry must end the channel.
  await tabs[0].shows("Day", "Online: cleo");
  await site.reader.run(`python3 -c 'import sqlite3; sqlite3.connect("db.sqlite3", isolation_level=None).execute("${LEAVE_DAY}")'`);
  const deadline = Date.now() + 2 * PATIENCE;
  const sent = [];
  while (expiries.some((times) => Date.now() < (times[9] ?? Infinity))) {
    assert.ok(Date.now() < deadline, "expected ten renewals");
    sent.push(`Number ${sent.length}`);
    await call(site, access, "POST /teams/3/messages", newMessage(sent.at(-1)));
    await pause(200);
  }
  for (const { page } of tabs) {
    const requests = await page.evaluate(() => performance.getEntriesByName(`${origin}/teams/3/token`).map(({ duration }) => duration));
    t.diagnostic(`the slowest of ${requests.length} requests for a token took ${Math.round(Math.max(...requests))} ms`);
  }
  // The history would hide a rejoin from the user, so the record must have nothing but the messages.
  for (const tab of tabs) {
    await tab.shows("Night", `cleo: ${sent.at(-1)}`);
    assert.deepEqual(eventsIn(await tab.takeHeard(), "team:3"), sent);
    await tab.shows("Night", "Online: cleo dan");
  }
  assert.equal(await tabs[0].team("Day").count(), 0);
  for (const { length } of expiries) assert.ok(length < 20, `expected about 12 requests for tokens, found ${length}`);
  t.diagnostic(`each tab has got all ${sent.length} messages`);
}

/** @param {TestContext} t @param {Chat} site @param {[Tab, Tab]} tabs */
async function outlastRestart(t, site, tabs) {
  // The tokens of a new tab are far from their renewal.
  const ann = await Tab.open(t, browser, site, { user: "ann", node: site.nodes[0] });
  for (const team of ["Design", "Lunch"]) await ann.team(team).getByText("Online:").waitFor();
  const [node] = site.nodes;
  /** @type {string[]} */
  const tokenRequests = [];
  ann.page.on("request", (request) => /\/(token|refresh)$/.test(request.url()) && tokenRequests.push(request.url()));
  await node.stop("SIGTERM");
  await ann.shows("Lunch", "Connecting…");
  site.nodes[0] = await site.startNode(node.port);
  const { access } = await call(site, "", "POST /login", { username: "cleo", password: "demo" });
  await call(site, access, "POST /teams/3/messages", newMessage("Restarted"));
  for (const tab of tabs) await tab.shows("Night", "cleo: Restarted");
  await post(site, 2, "Restarted");
  await ann.shows("Lunch", "ann: Restarted");
  await ann.team("Lunch").getByText("Online:").waitFor();
  assert.deepEqual(tokenRequests, []);
}

/** Bob's login has ended, or now belongs to another user. @param {TestContext} t @param {Chat} chat */
async function leaveOldTabs(t, chat) {
  const visit = { user: "bob", node: chat.nodes[0] };
  const [loggedOut, replaced] = [await Tab.open(t, browser, chat, visit), await Tab.open(t, browser, chat, visit)];
  const { refresh } = await call(chat, "", "POST /login", { username: "ann", password: "demo" });
  await loggedOut.page.route("**/refresh", (route) => route.continue({ postData: { refresh: "ended" } }));
  await replaced.page.route("**/refresh", (route) => route.continue({ postData: { refresh } }));
  await shell(chat, ["from chat.views import api", "api.revoke(2)", 'print("revoked")']).untilPrints(/^revoked/);
  for (const tab of [loggedOut, replaced]) {
    await tab.page.getByRole("button", { name: "Log in" }).waitFor();
    assert.equal(await tab.team("Lunch").count(), 0);
  }
}

/** @param {TestContext} t @param {Chat} chat */
async function changeMembers(t, chat) {
  await t.test("a new member reads within 2 s, without a reconnect", (t) => addMember(t, chat));
  await t.test("a removed member gets nothing more on any transport or node, and keeps other topics", () => removeMember(chat));
  await t.test("a member who is added again sees each message once, also if it comes during the load", () => loadDuringMessages(chat));
  await t.test("a token that is signed during a removal is revoked, too", () => signDuringRemoval(chat));
  await t.test("no token serves for another purpose, team or user", () => refuseOtherTokens(chat));
  await t.test("the API and the log tell a right topic from a wrong one", () => findMessage(chat));
  await t.test("a message has its own direction, and stays in its place", async () => {
    await checkField(chat.ann.team("Design").getByRole("textbox"));
    await checkUserText(chat.ann.page, (text) => chat.ann.say("Design", text), { maxLength: 200 });
  });
  await t.test("the backend passes its test and Ruff, and no block is left", async () => {
    await chat.reader.start(chat.reader.take("manage.py test")).untilPrints(/^OK$/);
    await chat.reader.run(`"${RUFF}" check chat/*.py`);
    assert.deepEqual(chat.reader.unused, []);
  });
}

// The test of expiries mostly waits, so the others run meanwhile.
test("the team chat with Django", { concurrency: true, timeout: 20 * PATIENCE }, async (t) => {
  const site = await setUp(t);
  const [chat, tabs] = await Promise.all([openChat(t, site), openWithShortTokens(t, site)]);
  await Promise.all([
    t.test("ten expiries of a team's token lose no message, and change no list of presences", (t) => outlastTokens(t, site, tabs)),
    t.test("members change", { concurrency: false }, (t) => changeMembers(t, chat)),
  ]);
  await t.test("after a restart, the pages get messages and need no token", (t) => outlastRestart(t, chat, tabs));
  await t.test("while Wingbeat is stopped, a message waits and a removal fails", (t) => outlastStop(t, chat));
  await t.test("while Wingbeat hangs, a message waits and a removal fails", (t) => outlastHang(t, chat));
  await t.test("an old tab shows the login, and does not go on as another user", (t) => leaveOldTabs(t, chat));
  await Promise.all(browser.contexts().map((context) => context.close()));
  await t.test("users lose no work", { concurrency: false }, (t) => checkSendingInChat(t, browser, site));
});
