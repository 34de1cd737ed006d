// What users of the chat see while the node that Django calls is stopped, or hangs.

import assert from "node:assert/strict";

import { User } from "../../../server/standalone/user.js";
import { call, logIn, newMessage, request } from "./site.js";

/** @typedef {import("node:test").TestContext} TestContext */
/** @typedef {import("./site.js").Site & { ann: import("./tab.js").Tab, bob: import("./tab.js").Tab }} Chat */

/** The default timeout of `Api`. */
const TIMEOUT_MS = 5_000;
const REMOVAL = "DELETE /teams/1/members/bob";

/** @param {TestContext} t @param {Chat} chat */
export async function outlastStop(t, chat) {
  const [node] = chat.nodes;
  const start = async () => (chat.nodes[0] = await chat.startNode(node.port));
  const times = await outlast(chat, "Stopped", () => node.stop("SIGTERM"), start);
  await t.test("few requests wait for the timeout", () => checkTimes(times));
}

/** The kernel still accepts the connections of a frozen process. @param {TestContext} t @param {Chat} chat */
export async function outlastHang(t, chat) {
  const [{ child }] = chat.nodes;
  const times = await outlast(chat, "Frozen", () => child.kill("SIGSTOP"), () => child.kill("SIGCONT"));
  await t.test("few requests wait for the timeout", () => checkTimes(times));
}

/** @param {number[]} times in milliseconds */
function checkTimes(times) {
  const slow = times.filter((time) => time >= TIMEOUT_MS / 2);
  assert.ok(slow.length < times.length / 2, `expected that few requests wait for the timeout, took ${times} ms`);
}

/**
 * Sends messages, removes Bob and logs out during an outage, and repeats both calls afterwards. Returns the messages' times.
 * @param {Chat} chat
 * @param {string} word begins the text of each message
 * @param {() => unknown} begin begins the outage
 * @param {() => unknown} end
 */
async function outlast(chat, word, begin, end) {
  const ofAnn = await logIn(chat, "ann");
  const ofBob = await logIn(chat, "bob");
  await call(chat, ofAnn, "PUT /teams/1/members/bob");
  await chat.bob.shows("Design", "ann: Earlier");
  const { token } = await call(chat, ofBob, "POST /teams/1/token");
  const leaving = await logIn(chat, "bob");

  await begin();
  let times;
  try {
    times = await sendMessages(chat, ofAnn, word);
    assert.equal((await request(chat, ofAnn, REMOVAL)).status, 500);
    assert.equal((await request(chat, leaving, "POST /logout")).status, 500);
  } finally {
    await end();
  }

  await chat.bob.shows("Lunch", `ann: ${word} 0`);
  await chat.ann.team("Lunch").getByText("Sending…").waitFor({ state: "detached" });
  await call(chat, ofAnn, REMOVAL);
  await call(chat, leaving, "POST /logout");
  await chat.bob.team("Design").waitFor({ state: "detached" });
  const bob = await User.connect(chat.nodes[0], ofBob);
  assert.match((await bob.join("team:1", { token })).reason ?? "joined", /revoked for this topic/);
  bob.socket.close();
  return times;
}

/**
 * Sends one message from Ann's page and then some more, whose times it returns.
 * @param {Chat} chat
 * @param {string} ofAnn
 * @param {string} word
 */
async function sendMessages(chat, ofAnn, word) {
  const texts = [0, 1, 2, 3].map((n) => `${word} ${n}`);
  // The page's access token expires in a long outage.
  await chat.ann.page.route("**/teams/2/messages", (route) => route.fulfill({ status: 401 }), { times: 1 });
  const failure = chat.ann.page.waitForResponse((response) => response.status() === 503 && response.url().endsWith("/messages"));
  const field = chat.ann.team("Lunch").getByRole("textbox");
  await field.fill(`${word} 0`);
  await field.press("Enter");
  await failure;
  await chat.ann.shows("Lunch", `${word} 0 (Sending…)`);
  assert.equal(await chat.ann.page.locator("#error").textContent(), "");

  const times = [];
  for (const text of texts.slice(1)) {
    const start = performance.now();
    assert.equal((await request(chat, ofAnn, "POST /teams/2/messages", newMessage(text))).status, 503);
    times.push(Math.round(performance.now() - start));
  }
  /** @type {{ text: string }[]} */
  const stored = await call(chat, ofAnn, "GET /teams/2/messages");
  assert.deepEqual(stored.map(({ text }) => text).filter((text) => text.startsWith(word)).reverse(), texts);
  return times;
}
