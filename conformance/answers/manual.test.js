// The code of docs/guide/ai-answers.md: its quotes, its page with its Node backend, and AG-UI's client.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { PassThrough } from "node:stream";
import { test } from "node:test";
import { HttpAgent } from "@ag-ui/client";
import { createOpenAICompatible } from "@ai-sdk/openai-compatible";
import { jsonSchema, tool } from "ai";
import { WebSocket } from "ws";

import { Api, signToken } from "../../js/backend-node.js";
import { resumableFetch } from "../../js/stream.js";
import { Socket } from "../../js/wingbeat.js";
import { chromiumForFile } from "../kit/chromium.js";
import { skipWithout } from "../kit/installed.js";
import { eventually, limit } from "../kit/wait.js";
import { AnswerCluster } from "./cluster.js";
import { ask, click, EXAMPLE, openIn } from "./example.js";
import { BLOCKS, blockWith } from "./manual.js";
import { startModel } from "./model.js";
import { SDK_6, serveProject, writeProject } from "./project.js";
import { exposeTimeLimits } from "./time_limits.js";

const options = { ...limit, skip: skipWithout("redis-server") };

/** The manual's page has no buttons for approvals, so the test reaches its chat. It also gets an effect that sets state. */
const ADDITIONS = `
  globalThis.chat = chat;
  const [, setCount] = useState(0);
  useEffect(() => setCount(JSON.stringify(chat.messages).length), [chat.messages]);
  const last =`;
const blocks = BLOCKS.map((block) => ({ ...block, code: block.code.replace("const last =", ADDITIONS) }));
const blocksForSdk6 = blocks.map((block) => ({ ...block, code: block.code.replace("throttle:", "experimental_throttle:") }));
/** By the version of the AI SDK in the page. */
const PAGES = { 6: { project: await writeProject(blocksForSdk6), alias: SDK_6 }, 7: { project: await writeProject(blocks) } };
const browser = await chromiumForFile();
exposeTimeLimits();

async function opened(t, { execute = () => "renamed", sdk = 7 } = {}) {
  // The backend logs each failure of the model.
  t.mock.method(console, "error", () => {});
  const cluster = await AnswerCluster.start(t);
  const model = await startModel(t);
  const tools = { rename_chat: tool({ inputSchema: jsonSchema({ type: "object" }), execute }) };
  const toolApproval = { rename_chat: "user-approval" };
  const settings = { model: createOpenAICompatible({ name: "mock", baseURL: model.url })("mock"), tools, toolApproval };
  const backend = await serveProject(t, PAGES[sdk].project, cluster, settings, PAGES[sdk].alias);
  return { cluster, model, backend, page: await openIn(await browser.newContext(), backend.url) };
}

/** Waits until the page shows these messages and this note, and no error. */
function untilShows(page, texts, note = "") {
  return eventually("the page shows the messages, and no error", async () => {
    assert.deepEqual(await page.locator("p").allTextContents(), texts);
    assert.equal(await page.getByRole("status").textContent(), note);
    return (await page.getByRole("alert").textContent()) === "";
  });
}

async function approve(page) {
  await page.waitForFunction(() => globalThis.chat.status === "ready" && globalThis.chat.messages[1]?.metadata);
  await page.evaluate(() => {
    const { id } = globalThis.chat.messages[1].parts.find((part) => part.approval).approval;
    globalThis.chat.addToolApprovalResponse({ id, approved: true });
  });
}

test("the page's Python is quoted from the example, and the example's server has the page's options", () => {
  const unindented = (code) => code.replace(/^ +/gm, "");
  const quotes = BLOCKS.filter(({ language }) => language === "python");
  assert.ok(quotes.length > 0);
  for (const { file, code } of quotes) {
    assert.ok(unindented(readFileSync(join(EXAMPLE, file), "utf8")).includes(unindented(code)), code);
  }
  const rules = JSON.parse(/^RULES = (.*)$/m.exec(readFileSync(join(EXAMPLE, "run.py"), "utf8"))[1]);
  assert.equal(blockWith("wingbeat serve").trim().replaceAll("'", ""), `wingbeat serve ${rules.join(" ")}`);
});

for (const sdk of Object.keys(PAGES)) {
  test(`AI SDK ${sdk}: an answer survives a reload and a killed node, and another tab follows and stops the next one`, options, async (t) => {
    const { cluster, model, backend, page } = await opened(t, { sdk });
    const other = await openIn(page.context(), backend.url);
    await ask(page, "Why?");
    const first = await model.next();
    for (const disturb of [() => {}, () => page.reload(), () => cluster.stopFirst("SIGKILL")]) {
      await disturb();
      first.write(300);
      for (const tab of [page, other]) await untilShows(tab, ["Why?", first.text]);
    }
    first.finish();

    await ask(page, "Again?");
    const second = await model.next();
    second.write(10);
    const texts = ["Why?", first.text, "Again?", second.text];
    await untilShows(other, texts);
    await click(other, "Stop");
    await second.closed;
    for (const tab of [page, other]) await untilShows(tab, texts, "You stopped this answer.");
    await page.reload();
    await untilShows(page, texts, "You stopped this answer.");
  });

  test(`AI SDK ${sdk}: a reload after a tool approval keeps the message`, options, async (t) => {
    const { model, page } = await opened(t, { sdk });
    await ask(page, "Rename it.");
    const before = await model.next();
    before.write(10);
    before.rename("New");
    await approve(page);
    const after = await model.next();
    for (const disturb of [() => {}, () => page.reload()]) {
      await disturb();
      after.write(10);
      await untilShows(page, ["Rename it.", before.text + after.text]);
    }
    assert.equal(await page.evaluate(() => globalThis.chat.messages[1].parts.find((part) => part.approval).output), "renamed");
  });
}

test("each failure of the model has a reason, which is stored, and the page gets no details", options, async (t) => {
  const { model, backend, page } = await opened(t);
  const frames = [];
  page.on("websocket", (socket) => socket.on("framereceived", ({ payload }) => frames.push(payload)));
  await page.reload();
  const failures = {
    key: (completion) => completion.reject(401, "secret detail"),
    unknown_model: (completion) => completion.reject(404, "secret detail"),
    context: (completion) => completion.reject(400, "secret detail", "context_length_exceeded"),
    quota: (completion) => completion.reject(429, "secret detail", "insufficient_quota"),
    length: (completion) => [completion.write(5), completion.finish("length")],
    "content-filter": (completion) => [completion.sendDelta({ refusal: "I can't." }), completion.finish()],
    model: (completion) => [completion.write(5), completion.breakOff()],
    empty: (completion) => completion.finish(),
    timeout: (completion) => [completion.hang(), globalThis.endRequests()],
  };
  for (const [reason, fail] of Object.entries(failures)) {
    model.respond = fail;
    await ask(page, "Why?");
    await page.getByRole("status").getByText(reason).waitFor();
    assert.deepEqual([...backend.stored.values()].at(-1).metadata, { end: "failed", reason });
  }
  assert.match(frames.join(), /timeout/);
  assert.doesNotMatch(frames.join(), /secret detail/);
});

test("a question waits for the running answer, which a double click on Send does not stop", options, async (t) => {
  const { model, page } = await opened(t);
  await ask(page, "Why?");
  const first = await model.next();
  first.write(10);
  await untilShows(page, ["Why?", first.text]);
  await page.getByLabel("Question").fill("And then?");
  const waiting = page.waitForResponse((response) => response.status() === 429);
  await page.getByRole("button", { name: "Send" }).dblclick({ delay: 100 });
  await waiting;
  first.write(10);
  await untilShows(page, ["Why?", first.text, "And then? (Sending…)"]);
  first.finish();
  const second = await model.next();
  second.write(10);
  await untilShows(page, ["Why?", first.text, "And then?", second.text]);
  assert.deepEqual(second.body.messages.map(({ content }) => content), ["Why?", first.text, "And then?"]);
});

test("a Stop shows at once and keeps the text while a tool hangs, and its note stays with the message", options, async (t) => {
  let hasStarted = false;
  const { model, backend, page } = await opened(t, { execute: () => new Promise(() => (hasStarted = true)) });
  await ask(page, "Rename it.");
  const completion = await model.next();
  completion.write(10);
  completion.rename("New");
  await approve(page);
  await eventually("the tool runs", () => hasStarted);
  await page.reload();
  await page.waitForFunction(() => globalThis.chat?.status === "streaming");
  await click(page, "Stop");
  await untilShows(page, ["Rename it.", completion.text], "You stopped this answer.");
  await eventually("the answer is stored", () => [...backend.stored.values()].at(-1).metadata.end === "stopped");
  await page.waitForFunction(() => globalThis.chat.messages[1].metadata?.end === "stopped");
  await ask(page, "Again?");
  await page.locator("small").getByText("You stopped this answer.").waitFor();
});

test("a failed answer keeps its note if the user asks before the chat has loaded", options, async (t) => {
  const { model, page } = await opened(t);
  await ask(page, "Why?");
  const completion = await model.next();
  completion.write(10);
  await untilShows(page, ["Why?", completion.text]);
  await page.route("**/api/chat/one", (route) => route.abort());
  completion.finish("length");
  await page.getByRole("status").getByText("maximum length").waitFor();
  await ask(page, "Again?");
  await model.next();
  await page.getByText("Again? (Sent)").waitFor();
  await page.unroute("**/api/chat/one");
  await page.locator("small").getByText("maximum length").waitFor();
});

test("an answer continues after a reload whose first resume fails", options, async (t) => {
  const { model, page } = await opened(t);
  await ask(page, "Why?");
  const completion = await model.next();
  for (const fail of [(route) => route.abort(), (route) => route.fulfill({ status: 503 }), (route) => route.fulfill({ status: 204 })]) {
    await page.route("**/stream", fail, { times: 1 });
    await page.reload();
    completion.write(10);
    await untilShows(page, ["Why?", completion.text]);
  }
});

test("a Stop during reasoning leaves no empty message in the next prompt", options, async (t) => {
  const { model, page } = await opened(t);
  await ask(page, "Why?");
  (await model.next()).sendDelta({ reasoning_content: "Hmm" });
  await page.waitForFunction(() => globalThis.chat.messages[1]?.parts.some((part) => part.text === "Hmm"));
  await click(page, "Stop");
  await untilShows(page, ["Why?", ""], "You stopped this answer.");
  await ask(page, "Again?");
  assert.deepEqual((await model.next()).body.messages.map(({ role }) => role), ["user", "user"]);
});

test("a question that is asked offline is sent later, and a shutdown fails its answer", options, async (t) => {
  const { model, backend, page } = await opened(t);
  await page.context().setOffline(true);
  await ask(page, "Why?");
  await untilShows(page, ["Why? (Sending…)"]);
  await page.context().setOffline(false);
  const completion = await model.next();
  completion.write(10);
  await untilShows(page, ["Why?", completion.text]);
  await backend.answers.api.close();
  await untilShows(page, ["Why?", completion.text], "This answer wasn't finished (cancelled).");
});

test("a rejected question keeps its text, and the user can retry it", options, async (t) => {
  const { model, page } = await opened(t);
  await page.route("**/api/chat", (route) => route.fulfill({ status: 403 }), { times: 1 });
  await ask(page, "Why?");
  await page.getByText("Why? (Not sent)").waitFor();
  await click(page, "Retry");
  const completion = await model.next();
  completion.write(10);
  await untilShows(page, ["Why?", completion.text]);
});

test("AG-UI's client reads a stream from its start, and through a killed node", options, async (t) => {
  const cluster = await AnswerCluster.start(t);
  const { WINGBEAT_URL, WINGBEAT_API_KEY, WINGBEAT_JWT_SECRET, WINGBEAT_SOCKET_URL } = cluster.env;
  const socket = new Socket(WINGBEAT_SOCKET_URL, {
    authToken: await signToken(WINGBEAT_JWT_SECRET, "ann"),
    transport: WebSocket,
  });
  t.after(() => socket.disconnect());
  socket.connect();

  const topic = "answer:ann:1";
  const events = new PassThrough();
  const streaming = new Api(WINGBEAT_URL, WINGBEAT_API_KEY).stream(topic, events);
  const send = (type, fields) => events.write(`data: ${JSON.stringify({ type, ...fields })}\n\n`);
  const words = Array.from({ length: 600 }, (_, index) => `größe${index} `);
  const say = (some) => some.map((delta) => send("TEXT_MESSAGE_CONTENT", { messageId: "m", delta }));
  send("RUN_STARTED", { threadId: "t", runId: "r" });
  send("TEXT_MESSAGE_START", { messageId: "m", role: "assistant" });
  say(words.slice(0, 300));

  const fetch = resumableFetch(socket, { fetch: async () => Response.json({ topic }, { status: 202 }) });
  const agent = new HttpAgent({ url: "/agent", threadId: "t", fetch });
  const running = agent.runAgent({ runId: "r" });
  await eventually("the client has the first half", () => agent.messages[0]?.content === words.slice(0, 300).join(""));
  await cluster.stopFirst("SIGKILL");
  say(words.slice(300));
  send("TEXT_MESSAGE_END", { messageId: "m" });
  send("RUN_FINISHED", { threadId: "t", runId: "r" });
  events.end();
  await streaming;
  assert.deepEqual((await running).newMessages, [{ id: "m", role: "assistant", content: words.join("") }]);
});
