// Tests the actions of users in one or several tabs, while Wingbeat and the backends keep running.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";

import { signToken } from "../../../../js/backend-node.js";
import { eventually } from "../../../kit/wait.js";
import { assertGrows, Chat, holdPosts, OK, STOPPED } from "./chat.js";
import { SECRET, Site, STACKS, Wingbeat } from "./site.js";
import { toolsOf } from "./tab.js";

const BUSY = { end: "failed", reason: "busy" };
const SUPERSEDED = { end: "stopped", reason: "superseded" };

const question = (text = "Why?") => ({ id: randomUUID(), role: "user", parts: [{ type: "text", text }] });
const neverArrives = () => Promise.reject(new TypeError("Failed to fetch"));
const losesResponse = (send) => send().then(neverArrives);
const stalls = (send) => send().then(() => new Promise(() => {}));
const withQueue = { hook: () => ({ experimental_queue: true }) };
const sendsToolResults = (ai) => ({ sendAutomaticallyWhen: ai.lastAssistantMessageIsCompleteWithToolCalls });

/** Keeps a tab from learning through a load that its slow request is outdated. */
function holdLoadsUntil409(tab) {
  tab.intercept.GET = (send) => eventually("the request is refused", () => tab.requests.includes("POST 409")).then(send);
}

/** Opens a tab that runs the tool `page`. */
async function openWithTool(chat, backend) {
  const onToolCall = async ({ toolCall }) => {
    const tab = await opened;
    tab.chat.addToolOutput({ tool: "page", toolCallId: toolCall.toolCallId, output: "here" });
  };
  const opened = chat.open({ backend, hook: (ai) => ({ ...sendsToolResults(ai), onToolCall }) });
  return opened;
}

const READING = {
  async "an answer shows once, in both tabs"(chat) {
    const [a, b] = await chat.openTwo();
    const call = await chat.begin(a);
    await b.untilShows("one ");
    call.finish("two");
    await chat.untilSettled(OK);
    assert.deepEqual(chat.storedTexts, ["Why?", "one two"]);
    assertGrows(a);
    assertGrows(b);
    assert.deepEqual(a.finishes, [false]);
    assert.equal(chat.model.calls.length, 1);
  },
  async "a reload follows the running answer"(chat) {
    const a = await chat.open();
    const call = await chat.begin(a);
    a.close();
    const b = await chat.open({ backend: chat.site.backends[1] });
    await b.untilShows("one ");
    call.finish("two");
    await chat.untilSettled(OK);
    assert.equal(b.text, "one two");
    assertGrows(b);
  },
  ...Object.fromEntries(
    ["cut", "stall"].map((fault) => [
      `the topic takes over after a ${fault} of the response`,
      async (chat) => {
        const a = await chat.open();
        const call = await chat.begin(a);
        a.posts[fault]();
        call.write("two ");
        await a.untilShows("one two ");
        call.finish("three");
        await chat.untilSettled(OK);
        assert.equal(a.text, "one two three");
        assertGrows(a);
        assert.deepEqual(a.finishes, [false]);
      },
    ]),
  ),
  async "with blocked sockets, the asking tab streams and another gets the stored answer"(chat) {
    const a = await chat.open({ socket: "blocked" });
    const call = await chat.begin(a);
    const b = await chat.open({ socket: "blocked" });
    assert.equal(b.chat.isAnswering, true);
    call.finish("two");
    await chat.untilSettled(OK);
    assertGrows(a);
  },
  async "with a blocked socket and a cut response, the tab gets the stored answer"(chat) {
    const a = await chat.open({ socket: "blocked" });
    const call = await chat.begin(a);
    a.posts.cut();
    await eventually("the tab loads the running answer", () => a.requests.at(-1) === "GET 200");
    call.finish("two");
    await chat.untilSettled(OK);
    assertGrows(a);
  },
  async "a tab switches chats in mid-answer, and back"(chat) {
    const other = new Chat(chat.site);
    const a = await chat.open();
    const call = await chat.begin(a);
    const { sendMessage } = a.chat;
    await a.show(other.id);
    assert.deepEqual([a.chat.messages, a.chat.isAnswering], [[], false]);
    await sendMessage({ text: "Too late" });
    assert.deepEqual(a.takeErrors(), ["cannot send to a chat that the page has left"]);
    a.ask("Other?");
    await other.reply("Other.", [a]);
    await a.show(chat.id);
    await a.untilShows("one ");
    call.finish("two");
    await chat.untilSettled(OK);
    assert.deepEqual(chat.storedTexts, ["Why?", "one two"]);
    assert.deepEqual(other.storedTexts, ["Other?", "Other."]);
  },
  async "a socket that arrives in mid-answer neither cuts the request nor repeats text"(chat) {
    const a = await chat.open();
    await a.show(chat.id, { socket: null });
    const call = await chat.begin(a);
    await a.show(chat.id);
    a.posts.stall();
    call.write("two ");
    await a.untilShows("one two ");
    call.finish();
    await chat.untilSettled(OK);
    assertGrows(a);
  },
  async "another user follows a shared chat with a topic token"(chat) {
    const token = () => signToken(SECRET, "bob", { topics: { [`answer:ann:${chat.id}`]: ["join"] } });
    const [a, b] = await Promise.all([chat.open(), chat.open({ user: "bob", hook: () => ({ token }) })]);
    const call = await chat.begin(a);
    await b.untilShows("one ");
    call.finish();
    await chat.untilSettled(OK);
  },
  async "a tab that has asked before its first load is no longer loading"(chat) {
    const a = await chat.open();
    await a.show(new Chat(chat.site).id);
    a.intercept.GET = () => new Promise(() => {});
    const loaded = a.show(chat.id);
    await a.until("the chat is loading", ({ isLoading }) => isLoading);
    const call = await chat.begin(a);
    await loaded;
    delete a.intercept.GET;
    call.finish();
    await chat.untilSettled(OK);
  },
  async "the topic doesn't repeat the load that follows an answer"(chat) {
    const [a, b] = await chat.openTwo();
    const call = await chat.begin(a);
    await b.untilShows("one ");
    const release = Promise.withResolvers();
    let loads = 0;
    a.intercept.GET = (send) => {
      if (a.finishes.length > 0) loads += 1;
      return release.promise.then(send);
    };
    call.finish();
    await chat.untilSettled(OK, [b]);
    release.resolve();
    await chat.untilSettled(OK);
    assert.equal(loads, 0, "the only load begins before onFinish");
  },
  async "a load that fails is reported, and repeated"(chat) {
    const a = await chat.open({ socket: "none" });
    a.intercept.GET = async () => new Response("Try later", { status: 503 });
    a.ask();
    (await chat.model.next()).finish("one");
    await a.until("the load fails", ({ loadError, isAnswering }) => loadError && !isAnswering);
    assert.deepEqual([a.chat.loadError.status, a.chat.loadError.message, a.text], [503, "Try later", "one"]);
    delete a.intercept.GET;
    await chat.untilSettled(OK);
    assert.equal(a.chat.loadError, undefined);
  },
  async "an answer of 16 MB completes although its client never reads"(chat, t) {
    const body = JSON.stringify({ seen: null, message: question() });
    const client = connect(chat.site.backends[0].port, "127.0.0.1").pause();
    t.after(() => client.destroy());
    client.write(`POST /${chat.id} HTTP/1.1\r\nhost: chat\r\ncontent-length: ${body.length}\r\n\r\n${body}`);
    const call = await chat.model.next();
    for (let count = 0; count < 160; count++) call.write("x".repeat(100_000));
    call.finish();
    await chat.untilSettled(OK);
    assert.equal(chat.storedTexts[1].length, 16e6);
    client.resume();
    await once(client, "close").catch(() => {});
    assert.ok(client.bytesRead < 16e6, "the backend has cut the response");
  },
};

const ASKING = {
  async "a request never arrives, and Retry sends it"(chat) {
    const a = await chat.open();
    a.intercept.POST = neverArrives;
    const loads = a.requests.length;
    a.ask();
    await a.until("the request fails, and the chat is loaded", ({ error }) => error && a.requests.length > loads);
    assert.deepEqual(a.takeErrors(), ["Failed to fetch"]);
    delete a.intercept.POST;
    a.chat.regenerate();
    await chat.reply("one");
    assert.deepEqual(chat.storedTexts, ["Why?", "one"]);
  },
  async "the application's refusal reaches the page as an error"(chat) {
    const a = await chat.open();
    a.intercept.POST = async () => new Response("Too many questions", { status: 429 });
    a.ask();
    await a.until("the request fails", ({ error, isAnswering }) => error && !isAnswering);
    assert.deepEqual(a.takeErrors(), ["Too many questions"]);
    assert.equal(a.chat.messages.length, 1);
  },
  async "a question that is retried during a cold start gets one answer"(chat) {
    const a = await chat.open();
    a.intercept.POST = neverArrives;
    a.ask();
    await a.until("the request times out", ({ error }) => error);
    assert.deepEqual(a.takeErrors(), ["Failed to fetch"]);
    const deliverFirst = () => chat.send("POST", { seen: null, message: a.chat.messages[0] }, 1);
    const retry = () => {
      holdLoadsUntil409(a);
      a.chat.regenerate();
    };
    await holdPosts([a], retry, deliverFirst);
    await chat.reply("one");
    assert.deepEqual(chat.storedTexts, ["Why?", "one"]);
    assert.ok(a.requests.includes("POST 409"));
    assert.deepEqual([chat.model.calls.length, a.chat.unsent, a.chat.error], [1, undefined, undefined]);
  },
  async "ten copies of a request get one answer"(chat) {
    const body = { seen: null, messages: [question()] };
    const responses = await Promise.all(Array.from({ length: 10 }, (_, count) => chat.send("POST", body, count % 2)));
    await chat.reply("one");
    assert.deepEqual(responses.map(({ status }) => status).sort(), [200, ...Array(9).fill(409)]);
    assert.deepEqual(chat.storedTexts, ["Why?", "one"]);
    assert.equal(chat.model.calls.length, 1);
  },
  async "of two tabs that ask at once, one keeps its question as unsent"(chat) {
    const tabs = await chat.openTwo();
    await holdPosts(tabs, () => tabs.map((tab, at) => tab.ask(`Question ${at}`)));
    await chat.reply("one");
    const losers = tabs.filter((tab) => tab.chat.unsent);
    assert.equal(losers.length, 1);
    losers[0].chat.sendMessage({ parts: losers[0].chat.unsent.parts });
    await chat.reply("two");
    assert.deepEqual(chat.storedTexts.toSorted(), ["Question 0", "Question 1", "one", "two"]);
    assert.equal(losers[0].chat.unsent, undefined);
  },
  async "a question that a second one overtakes is kept as unsent"(chat) {
    const a = await chat.open();
    await holdPosts([a], () => a.ask("First?"), () => {
      a.ask("Second?");
      return eventually("the second question is stored", () => chat.stored.length > 0);
    });
    await chat.reply("one");
    assert.deepEqual(chat.storedTexts, ["Second?", "one"]);
    assert.equal(a.chat.unsent.parts[0].text, "First?");
  },
  async "Regenerate and Edit cut the chat at their question"(chat) {
    const [a, b] = await chat.openTwo();
    a.ask("First?");
    await chat.reply("one");
    a.ask("Second?");
    await chat.reply("two");
    b.chat.regenerate();
    await chat.reply("again");
    assert.deepEqual(chat.storedTexts, ["First?", "one", "Second?", "again"]);
    a.ask("Edited?", { messageId: a.chat.messages[0].id });
    await chat.reply("new");
    assert.deepEqual(chat.storedTexts, ["Edited?", "new"]);
    assert.doesNotMatch(chat.model.calls[3].prompt, /First|Second/);
  },
  async "an edit from a stale tab removes nothing"(chat) {
    const a = await chat.open();
    a.ask("First?");
    await chat.reply("one");
    const stale = await chat.open({ socket: "none" });
    a.ask("Second?");
    await chat.reply("two", [a]);
    stale.ask("Edited?", { messageId: stale.chat.messages[0].id });
    await chat.untilSettled(OK);
    assert.deepEqual(chat.storedTexts, ["First?", "one", "Second?", "two"]);
    assert.equal(stale.chat.unsent.parts[0].text, "Edited?");
  },
  ...Object.fromEntries(
    ["the same tab", "another tab"].map((where, asker) => [
      `a question from ${where} supersedes a running answer, whose text stays`,
      async (chat) => {
        const tabs = await chat.openTwo();
        const call = await chat.begin(tabs[0]);
        await tabs[1].untilShows("one ");
        tabs[asker].ask("Next?");
        await call.untilAborted();
        await eventually("the partial text is stored", () => chat.storedTexts[1] === "one ");
        const next = (await chat.model.next()).write("two");
        for (const tab of tabs) {
          await tab.untilShows("two");
          assert.deepEqual(tab.chat.messages[1].parts.filter(({ text }) => text).map(({ state }) => state), ["done"]);
        }
        next.finish();
        await chat.untilSettled(OK);
        assert.deepEqual(chat.storedTexts, ["Why?", "one ", "Next?", "two"]);
        assert.deepEqual(chat.stored[1].metadata.ending, SUPERSEDED);
      },
    ]),
  ),
  async "the SDK's queue sends a question after the running answer"(chat, t) {
    if (chat.site.stack.sdk === "lowest") return t.skip("this version has no queue");
    const a = await chat.open(withQueue);
    const call = await chat.begin(a);
    a.ask("Next?");
    await a.until("the question waits", (state) => state.experimental_queuedMessages.length === 1);
    call.finish("two");
    await chat.reply("three");
    assert.deepEqual(chat.storedTexts, ["Why?", "one two", "Next?", "three"]);
    assert.deepEqual(chat.stored[1].metadata.ending, OK);
  },
  async "a queued question that fails stays for Retry"(chat, t) {
    if (chat.site.stack.sdk === "lowest") return t.skip("this version has no queue");
    const a = await chat.open(withQueue);
    const call = await chat.begin(a);
    a.intercept.POST = neverArrives;
    a.ask("Next?");
    call.finish();
    await a.until("the request fails", ({ error, isAnswering }) => error && !isAnswering);
    assert.deepEqual(a.takeErrors(), ["Failed to fetch"]);
    delete a.intercept.POST;
    a.chat.regenerate();
    await chat.reply("two");
    assert.deepEqual(chat.storedTexts, ["Why?", "one ", "Next?", "two"]);
  },
  async "a failed model gives pages a reason but not its text, and Regenerate asks again"(chat) {
    const [a, b] = await chat.openTwo();
    const call = await chat.begin(a);
    await b.untilShows("one ");
    call.fail(429);
    await chat.untilSettled(BUSY);
    assert.deepEqual(a.takeErrors(), ["An error occurred."]);
    assert.doesNotMatch(JSON.stringify(chat.stored), /SECRET/);
    a.chat.regenerate();
    (await chat.model.next()).finish("long", "length");
    await chat.untilSettled({ end: "failed", reason: "length" });
    assert.deepEqual(chat.storedTexts, ["Why?", "long"]);
    for (const tab of [a, b]) assert.equal(tab.chat.error, undefined);
  },
  async "a bad body gets a 400 that names the cause, and changes nothing"(chat) {
    for (const [method, body, cause] of [
      ["POST", { messages: [question()] }, /`seen`/],
      ["POST", { seen: null, message: { ...question(), role: "system" } }, /`role`/],
      ["DELETE", null, /a JSON object/],
    ]) {
      const response = await chat.send(method, body);
      assert.equal(response.status, 400);
      assert.match(await response.text(), cause);
    }
    assert.deepEqual(chat.stored, []);
  },
};

const STOPPING = {
  ...Object.fromEntries(
    [
      ["the asking tab", 0, "connected"],
      ["another tab and process", 1, "connected"],
      ["a tab whose socket is blocked", 0, "blocked"],
    ].map(([where, stopper, socket]) => [
      `Stop in ${where} ends the model, and keeps the text`,
      async (chat) => {
        const tabs = socket === "blocked" ? [await chat.open({ socket })] : await chat.openTwo();
        const call = await chat.begin(tabs[0]);
        await tabs[stopper].untilShows("one ");
        tabs[stopper].chat.stop();
        await call.untilAborted();
        await chat.untilSettled(STOPPED);
        assert.deepEqual(chat.storedTexts, ["Why?", "one "]);
        for (const tab of tabs) assertGrows(tab);
      },
    ]),
  ),
  async "Stop right after Send waits for the answer's name, and the next question works"(chat) {
    const a = await chat.open();
    await holdPosts([a], () => a.ask(), () => a.chat.stop());
    await chat.untilSettled(STOPPED);
    await eventually("the model is aborted", () => chat.model.calls.every(({ isAborted }) => isAborted));
    a.ask("Next?");
    (await eventually("the model is asked", () => chat.model.calls.find(({ prompt }) => prompt.includes("Next?")))).finish("one");
    await chat.untilSettled(OK);
  },
  async "Stop in the same tick as Send sends nothing"(chat, t) {
    if (chat.site.stack.sdk === "lowest") return t.skip("this version can't cancel a question that it's preparing");
    const a = await chat.open();
    await Promise.all([a.chat.sendMessage({ text: "Canceled?" }), a.chat.stop()]);
    a.ask();
    await chat.reply("one");
    assert.deepEqual(chat.storedTexts, ["Why?", "one"]);
  },
  async "Stop reaches an answer whose response was lost"(chat) {
    const a = await chat.open();
    a.intercept.POST = (send) => {
      queueMicrotask(a.chat.stop);
      return losesResponse(send);
    };
    a.ask();
    await chat.untilSettled(STOPPED);
    assert.deepEqual(a.takeErrors(), ["Failed to fetch"]);
    assert.deepEqual([a.chat.error, a.chat.unsent], [undefined, undefined]);
  },
  async "a Stop whose request fails is repeated"(chat) {
    const a = await chat.open();
    await chat.begin(a);
    a.intercept.DELETE = () => {
      delete a.intercept.DELETE;
      return neverArrives();
    };
    a.chat.stop();
    await chat.untilSettled(STOPPED);
  },
  async "Stop during a tool stores that it may have run, and the next question works"(chat) {
    chat.model.holdTools();
    const a = await chat.open({ hook: sendsToolResults });
    a.ask();
    (await chat.model.next()).callTools("slow");
    await chat.model.untilToolRuns();
    await a.until("the call shows", ({ messages }) => toolsOf(messages).length > 0);
    a.chat.stop();
    await chat.untilSettled(STOPPED);
    assert.deepEqual(chat.toolStates, ["output-error"]);
    a.ask("Next?");
    await chat.reply("one");
    assert.match(chat.model.calls[1].prompt, /may have run.*Next\?/);
  },
  async "the buttons of a page ask, approve and stop"(chat) {
    const a = await chat.open();
    const click = async (label) => {
      const find = () => [...a.element.querySelectorAll("button")].find(({ textContent }) => textContent === label);
      (await eventually(`the page has the button ${label}`, find)).click();
    };
    a.element.querySelector("input").value = "Pay?";
    await click("Send");
    (await chat.model.next()).callTools("pay");
    await click("Allow");
    (await chat.model.next()).write("one ");
    await a.untilShows("one ");
    await click("Stop");
    await chat.untilSettled(STOPPED);
    await eventually("the page shows the ending", () => a.element.textContent === "Pay?one This answer ended early (user).Send");
  },
};

const TOOLS = {
  async "approvals in two tabs at once, and in a stale one, run the tool once"(chat) {
    const tabs = await chat.openTwo();
    await chat.requestApproval(tabs[0]);
    const stale = await chat.open({ socket: "none" });
    await holdPosts(tabs, () => tabs.map((tab) => tab.decide(true)));
    await chat.reply("then", tabs);
    holdLoadsUntil409(stale);
    stale.decide(true);
    await chat.untilSettled(OK);
    assert.deepEqual(chat.storedTexts, ["Why?", "first then"]);
    assert.deepEqual(chat.toolStates, ["output-available"]);
    assert.ok(stale.requests.includes("POST 409"));
    assert.deepEqual([chat.model.runs.length, chat.model.calls.length], [1, 2]);
  },
  async "a question from a stale tab doesn't deny a tool that ran"(chat) {
    const a = await chat.open();
    await chat.requestApproval(a);
    const stale = await chat.open({ socket: "none" });
    a.decide(true);
    await chat.reply("then", [a]);
    stale.ask("Next?");
    await chat.untilSettled(OK);
    assert.deepEqual(chat.toolStates, ["output-available"]);
  },
  async "a denied tool doesn't run"(chat) {
    const [a] = await chat.openTwo();
    await chat.requestApproval(a);
    a.decide(false);
    await chat.reply("then");
    assert.deepEqual([chat.model.runs, chat.toolStates], [[], ["output-denied"]]);
  },
  async "a question denies the approval that it skips"(chat) {
    const a = await chat.open();
    await chat.requestApproval(a);
    const call = await chat.begin(a);
    assert.equal(toolsOf(a.chat.messages)[0].state, "output-denied");
    call.finish();
    await chat.untilSettled(OK);
    assert.deepEqual([chat.model.runs, chat.toolStates], [[], ["output-denied"]]);
  },
  async "the first of two decisions survives a load"(chat) {
    const a = await chat.open();
    a.ask();
    (await chat.model.next()).callTools("pay", "pay");
    await chat.untilSettled(OK);
    await a.decide(true);
    a.intercept.GET = neverArrives;
    await a.show(chat.id, { socket: null });
    await a.show(chat.id);
    await a.until("the new socket causes a load", ({ loadError }) => loadError);
    delete a.intercept.GET;
    await a.until("a load succeeds", ({ loadError }) => !loadError);
    a.decide(true);
    await chat.reply("then");
    assert.deepEqual(chat.toolStates, ["output-available", "output-available"]);
    assert.equal(chat.model.runs.length, 2);
  },
  async "after Stop just after Approve, the tool has a result or may have run"(chat) {
    const [a] = await chat.openTwo();
    await chat.requestApproval(a);
    await holdPosts([a], () => a.decide(true), () => a.chat.stop());
    await eventually("the decision is stored", () => chat.toolStates[0] !== "approval-requested");
    await chat.untilSettled(STOPPED);
    assert.match(chat.toolStates[0], /^output-(available|error)$/);
  },
  async "after Stop inside an approved tool, it may have run, and doesn't run again"(chat) {
    const release = chat.model.holdTools();
    const [a, b] = await chat.openTwo();
    await chat.requestApproval(a);
    a.decide(true);
    await chat.model.untilToolRuns();
    await b.until("the answer is running", ({ isAnswering }) => isAnswering);
    b.chat.stop();
    await chat.untilSettled(STOPPED);
    assert.deepEqual(chat.toolStates, ["output-error"]);
    release();
    a.ask("Next?");
    await chat.reply("two");
    assert.match(chat.model.calls[1].prompt, /may have run.*Next\?/);
  },
  async "Stop before a decision is sent restores its buttons"(chat) {
    const a = await chat.open({ hook: () => ({ sendAutomaticallyWhen: () => false }) });
    await chat.requestApproval(a);
    await a.decide(true);
    await a.until("the decision shows", ({ messages }) => toolsOf(messages)[0].state === "approval-responded");
    await a.chat.stop();
    await chat.untilSettled(OK);
    assert.deepEqual([chat.model.runs, chat.toolStates], [[], ["approval-requested"]]);
  },
  async "a tool that runs in two tabs continues the answer once"(chat) {
    const [a] = await Promise.all(chat.site.backends.map((backend) => openWithTool(chat, backend)));
    a.ask();
    (await chat.model.next()).write("first ").callTools("page");
    await chat.reply("then");
    assert.deepEqual(chat.storedTexts, ["Why?", "first then"]);
    assert.match(chat.model.calls[1].prompt, /here/);
    assert.equal(chat.model.calls.length, 2);
  },
  async "a tab that only follows an answer sends the result of its tool"(chat) {
    const a = await chat.open();
    const call = await chat.begin(a);
    a.close();
    const b = await openWithTool(chat);
    await b.untilShows("one ");
    call.callTools("page");
    await chat.reply("then");
    assert.deepEqual(chat.storedTexts, ["Why?", "one then"]);
    assertGrows(b);
  },
};

const RETRYING = {
  ...Object.fromEntries(
    [
      ["the asking tab", 0, "connected"],
      ["another tab", 1, "connected"],
      ["a tab whose socket is blocked", 0, "blocked"],
    ].map(([where, retrier, socket]) => [
      `Retry in ${where} continues from an approved tool's result, however often the model fails`,
      async (chat) => {
        const tabs = socket === "blocked" ? [await chat.open({ socket })] : await chat.openTwo();
        await chat.requestApproval(tabs[0]);
        tabs[0].decide(true);
        for (const text of ["one ", "two "]) {
          const call = (await chat.model.next()).write(text);
          for (const tab of tabs) await tab.untilShows(`first ${text}`);
          for (const tab of tabs) assert.deepEqual([tab.chat.messages.length, toolsOf(tab.chat.messages)[0].output], [2, "paid"]);
          call.fail(429);
          await chat.untilSettled(BUSY);
          assert.deepEqual(tabs.flatMap((tab) => tab.takeErrors()), ["An error occurred."]);
          tabs[retrier].chat.regenerate();
        }
        await chat.reply("three");
        assert.deepEqual([chat.storedTexts, chat.toolStates], [["Why?", "first three"], ["output-available"]]);
        assert.match(chat.model.calls[3].prompt, /paid/);
        assert.doesNotMatch(chat.model.calls[3].prompt, /one |two /);
      },
    ]),
  ),
  async "Regenerate keeps an approved tool of a complete answer, even if its first request fails"(chat) {
    const [a] = await chat.openTwo();
    await chat.requestApproval(a);
    a.decide(true);
    await chat.reply("then");
    a.intercept.POST = neverArrives;
    await a.chat.regenerate({ messageId: a.chat.messages[1].id });
    assert.deepEqual(a.takeErrors(), ["Failed to fetch"]);
    delete a.intercept.POST;
    a.chat.regenerate();
    const call = (await chat.model.next()).write("again");
    await a.untilShows("first again");
    call.finish();
    await chat.untilSettled(OK);
    assert.deepEqual(chat.toolStates, ["output-available"]);
  },
  async "Regenerate inside an approved tool keeps that it may have run"(chat) {
    chat.model.holdTools();
    const [a, b] = await chat.openTwo();
    await chat.requestApproval(a);
    a.decide(true);
    await chat.model.untilToolRuns();
    await b.until("the answer is running", ({ isAnswering }) => isAnswering);
    b.chat.regenerate();
    await chat.reply("then");
    assert.deepEqual([chat.storedTexts, chat.toolStates], [["Why?", "first then"], ["output-error"]]);
    assert.match(chat.model.calls[1].prompt, /may have run/);
  },
  async "Retry after a decision that never arrived keeps the tool that has run, and no other"(chat) {
    const a = await chat.open();
    await chat.requestApproval(a);
    a.decide(true);
    (await chat.model.next()).write("second ").callTools("pay");
    await chat.untilSettled(OK);
    a.intercept.POST = neverArrives;
    a.decide(true);
    await a.until("the request fails", ({ error }) => error);
    assert.deepEqual(a.takeErrors(), ["Failed to fetch"]);
    delete a.intercept.POST;
    a.chat.regenerate();
    const call = (await chat.model.next()).write("then");
    await a.untilShows("first then");
    call.finish();
    await chat.untilSettled(OK);
    assert.deepEqual(chat.toolStates, ["output-available"]);
  },
};

const STALLS = {
  ...Object.fromEntries(
    ["connected", "blocked"].map((socket) => [
      `with a ${socket} socket, Stop reaches an answer whose response stalls before its first chunk`,
      async (chat) => {
        const a = await chat.open({ socket });
        a.intercept.POST = stalls;
        a.ask();
        const call = await chat.model.next();
        a.chat.stop();
        await call.untilAborted();
        await chat.untilSettled(STOPPED);
        assert.equal(a.chat.unsent, undefined);
      },
    ]),
  ),
  async "the topic has the answers to a question and a decision whose responses stall before their first chunks"(chat) {
    const a = await chat.open();
    a.intercept.POST = stalls;
    await chat.requestApproval(a);
    a.decide(true);
    const call = (await chat.model.next()).write("one ");
    await a.untilShows("first one ");
    call.finish();
    await chat.untilSettled(OK);
    assert.deepEqual([chat.model.runs.length, a.chat.unsent], [1, undefined]);
  },
  async "a denial whose request stalls gives way to another tab's approval"(chat) {
    const [a, b] = await chat.openTwo();
    await chat.requestApproval(a);
    b.intercept.POST = () => new Promise(() => {});
    b.decide(false);
    await b.until("the denial is sent", ({ isAnswering }) => isAnswering);
    a.decide(true);
    const call = (await chat.model.next()).write("one ");
    await b.untilShows("first one ");
    assert.equal(toolsOf(b.chat.messages)[0].approval.approved, true);
    call.finish();
    await chat.untilSettled(OK);
  },
  async "a question arrives although the tab has left the chat"(chat) {
    const a = await chat.open();
    await holdPosts([a], () => a.ask(), () => a.show(new Chat(chat.site).id));
    await chat.reply("one", []);
    assert.deepEqual(chat.storedTexts, ["Why?", "one"]);
  },
  async "a Stop before the first chunk holds although the tab has left the chat"(chat) {
    const a = await chat.open();
    a.intercept.POST = stalls;
    a.ask();
    const call = await chat.model.next();
    a.chat.stop();
    await a.show(new Chat(chat.site).id);
    await call.untilAborted();
    await chat.untilSettled(STOPPED, []);
  },
  ...Object.fromEntries(
    ["arrives", "fails"].map((fate) => [
      `without a socket, a response that ${fate} after a load has found its answer causes no error`,
      async (chat) => {
        const a = await chat.open({ socket: "none" });
        a.intercept.POST = async (send) => {
          const response = await send();
          // The first load may predate the answer, and the third begins only after the page has handled the second.
          const count = a.requests.length + 3;
          await eventually("the tab loads the running answer", () => a.requests.length >= count);
          return fate === "arrives" ? response : neverArrives();
        };
        a.ask();
        const call = (await chat.model.next()).write("one ");
        if (fate === "arrives") await a.untilShows("one ");
        else await eventually("the reading ends", () => a.finishes.length > 0);
        call.finish();
        await chat.untilSettled(OK);
      },
    ]),
  ),
  async "a question whose request stalls becomes unsent when another tab asks"(chat) {
    const [a, b] = await chat.openTwo();
    a.intercept.POST = () => new Promise(() => {});
    a.ask("First?");
    b.ask("Second?");
    await chat.reply("one");
    assert.equal(a.chat.unsent.parts[0].text, "First?");
  },
  async "Stop gives up on a request that stalls, and still stops its answer if it arrives later"(chat) {
    const a = await chat.open();
    a.intercept.POST = () => {
      queueMicrotask(a.chat.stop);
      return new Promise(() => {});
    };
    a.ask();
    await a.until("the request fails", ({ error, isAnswering }) => error && !isAnswering);
    assert.deepEqual(a.takeErrors(), ["The server didn't respond."]);
    await chat.send("POST", { seen: null, message: a.chat.messages[0] });
    await chat.untilSettled(STOPPED);
  },
};

test("tabs", async (t) => {
  const wingbeat = await Wingbeat.start(t);
  const scenarios = Object.entries({ ...READING, ...ASKING, ...STOPPING, ...TOOLS, ...RETRYING, ...STALLS });
  for (const stack of STACKS) {
    await t.test(stack.name, { concurrency: 8 }, async (t) => {
      const site = await Site.start(t, stack, wingbeat);
      await Promise.all(scenarios.map((scenario) => Chat.run(t, site, scenario)));
    });
  }
});
