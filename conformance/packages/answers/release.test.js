// Programs that follow the manuals of earlier releases, with the current packages and server.

import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { createOpenAICompatible } from "@ai-sdk/openai-compatible";
import { jsonSchema, tool } from "ai";

import { chromiumForFile } from "../../kit/chromium.js";
import { skipWithout } from "../../kit/installed.js";
import { eventually, limit } from "../../kit/wait.js";
import { AnswerCluster } from "./cluster.js";
import { ask, buildExample, click, NOTES, openIn, startExample, untilFinished, untilShows } from "./example.js";
import { filesOf } from "./manual.js";
import { startModel } from "./model.js";
import { importWith, renderChat, SDK_6, servePage, writeProject } from "./project.js";
import { FIRST, LAST, releasedFile, unpackExample } from "./releases.js";

const FIRST_HISTORY = "answer:*=10000/15m/256MiB";
/** The upgrade step for Stop, as the old and the new text of the first example's worker. */
const UPGRADE_STEP = ["        streaming.cancel()\n", "        if self.is_stopped:\n            await api.stop_answer(self.turn.topic)\n"];
const MAIN = renderChat('storedMessages={await (await fetch("/api/chat/one")).json()}');

const options = { ...limit, skip: skipWithout("redis-server") };

/** @param {(code: string) => string} edit changes the page's component */
function projectOf(release, edit = (code) => code) {
  const { "answers.js": backend, "Chat.jsx": page } = filesOf(releasedFile(release, "docs/guide/ai-answers.md"));
  return writeProject({ "answers.js": backend, "Chat.jsx": edit(page), "main.jsx": MAIN });
}

/** The page has no buttons for approvals, so the test reaches its chat. */
const exposeChat = (code) => code.replace("const last =", "globalThis.chat = chat; const last =");

buildExample();
const browser = await chromiumForFile();
const firstProjects = { current: await projectOf(FIRST), released: await projectOf(FIRST) };
// A tab that stays open during a deploy has the release's `resumableFetch`.
await writeFile(join(firstProjects.released, "node_modules/wingbeat/stream.js"), releasedFile(FIRST, "crates/channels/js/stream.js"));
/** By the version of the AI SDK in the page. */
const lastProjects = {
  6: await projectOf(LAST, (code) => exposeChat(code).replace("throttle:", "experimental_throttle:")),
  7: await projectOf(LAST, exposeChat),
};

/** Serves a project with the routes and the storage that both manuals leave to the reader. */
async function serve(t, project, { history, alias }) {
  const cluster = await AnswerCluster.start(t, { history });
  const model = await startModel(t);
  const answers = await importWith(join(project, "answers.js"), cluster.env);
  const stored = new Map();
  const settings = {
    model: createOpenAICompatible({ name: "mock", baseURL: model.url })("mock"),
    tools: { rename_chat: tool({ inputSchema: jsonSchema({ type: "object" }), execute: () => "renamed" }) },
    toolApproval: { rename_chat: "user-approval" },
    load: () => structuredClone([...stored.values()]),
    save: (messages) => messages.map((message) => stored.set(message.id, structuredClone(message))),
  };
  const routes = {
    "/api/chat": async (request) => {
      const { messages } = await request.json();
      return answers.ask("ann", "one", { ...settings, messages, message: messages.at(-1) });
    },
    "/api/chat/one": () => Response.json(settings.load()),
    "/api/chat/one/stream": () => answers.resume("ann", "one"),
    "/api/chat/one/stop": () => answers.stop("ann", "one"),
  };
  const url = await servePage(t, project, cluster, (request) => routes[new URL(request.url).pathname](request), alias);
  return { cluster, model, answers, url };
}

/** Waits until a manual's page shows these messages, and no error. */
function untilParagraphs(page, ...texts) {
  return eventually("the page shows the messages, and no error", async () => {
    assert.deepEqual(await page.locator("p").allTextContents(), texts);
    return (await page.getByRole("alert").textContent()) === "";
  });
}

for (const [sdk, project] of Object.entries(lastProjects)) {
  const alias = sdk === "6" ? SDK_6 : {};

  test(`the last manual, AI SDK ${sdk}: an answer survives reloads and a killed node, and another tab stops the next`, options, async (t) => {
    const { cluster, model, url } = await serve(t, project, { alias });
    const page = await openIn(await browser.newContext(), url);
    const other = await openIn(page.context(), url);
    const reloadWithFailure = (fail) => () => page.route("**/stream", fail, { times: 1 }).then(() => page.reload());
    await ask(page, "Why?");
    const first = await model.next();
    for (const disturb of [
      () => {},
      () => page.reload(),
      reloadWithFailure((route) => route.abort()),
      reloadWithFailure((route) => route.fulfill({ status: 204 })),
      () => cluster.stopFirst("SIGKILL"),
    ]) {
      await disturb();
      first.write(200);
      for (const tab of [page, other]) await untilParagraphs(tab, "Why?", first.text);
    }
    first.finish();

    await ask(page, "Again?");
    const second = await model.next();
    second.write(10);
    const texts = ["Why?", first.text, "Again?", second.text];
    await untilParagraphs(other, ...texts);
    await click(other, "Stop");
    await second.closed;
    for (const tab of [page, other]) {
      await tab.getByRole("status").getByText(NOTES.user).waitFor();
      await untilParagraphs(tab, ...texts);
    }
  });

  test(`the last manual, AI SDK ${sdk}: a reload after a tool approval keeps the message`, options, async (t) => {
    const { model, url } = await serve(t, project, { alias });
    const page = await openIn(await browser.newContext(), url);
    await ask(page, "Rename it.");
    const before = await model.next();
    before.write(10);
    before.rename("New");
    await page.waitForFunction(() => globalThis.chat.status === "ready" && globalThis.chat.messages[1]?.metadata);
    await page.evaluate(() => {
      const { id } = globalThis.chat.messages[1].parts.find((part) => part.approval).approval;
      globalThis.chat.addToolApprovalResponse({ id, approved: true });
    });
    const after = await model.next();
    for (const disturb of [() => {}, () => page.reload()]) {
      await disturb();
      after.write(10);
      await untilParagraphs(page, "Rename it.", before.text + after.text);
    }
    assert.equal(await page.evaluate(() => globalThis.chat.messages[1].parts.find((part) => part.approval).output), "renamed");
    after.finish();
    await page.waitForFunction(() => globalThis.chat.status === "ready");
  });
}

for (const [version, project] of Object.entries(firstProjects)) {
  test(`the first manual's page and Node backend work with the ${version} wingbeat/stream`, options, async (t) => {
    const { cluster, model, answers, url } = await serve(t, project, { history: FIRST_HISTORY, alias: SDK_6 });
    const untilIdle = () => eventually("the answer has ended", () => answers.resume("ann", "one").status === 204);
    const page = await browser.newPage();
    await page.goto(url);
    await ask(page, "Why?");
    const first = await model.next();
    for (const disturb of [() => {}, () => page.reload(), () => cluster.stopFirst("SIGKILL")]) {
      await disturb();
      first.write(200);
      await untilParagraphs(page, "Why?", first.text);
    }
    first.finish();
    await untilIdle();

    await ask(page, "Again?");
    const second = await model.next();
    second.write(10);
    const texts = ["Why?", first.text, "Again?", second.text];
    await untilParagraphs(page, ...texts);
    await click(page, "Stop");
    await second.closed;
    await untilIdle();
    await untilParagraphs(page, ...texts);
    await page.reload();
    await untilParagraphs(page, ...texts);
  });
}

/** Asks twice in an example's page: one answer survives a reload, and the other is stopped. */
async function reloadAndStop(page, model) {
  await ask(page, "Why?");
  const first = await model.next();
  for (const disturb of [() => {}, () => page.reload()]) {
    await disturb();
    first.write(100);
    await untilShows(page, "Why?", first.text);
  }
  first.finish();
  await untilFinished(page, ["Why?", first.text]);

  await ask(page, "Again?");
  const second = await model.next();
  second.write(10);
  await untilShows(page, "Why?", first.text, "Again?", second.text);
  await click(page, "Stop");
  await second.closed;
  await untilFinished(page, ["Why?", first.text, "Again?", second.text], [NOTES.user]);
  return ["Why?", first.text, "Again?", second.text];
}

test("the last example works, and the current one continues its session, its chat and its open approval", options, async (t) => {
  const { backend, startBackend, model } = await startExample(t, { cwd: await unpackExample(t, LAST) });
  const page = await browser.newPage();
  await page.goto(backend.url);
  await click(page, "Log in as Ann");
  const texts = await reloadAndStop(page, model);
  await ask(page, "Rename it.");
  (await model.next()).rename("New title");
  await page.getByRole("button", { name: "Approve" }).waitFor();
  await backend.stop("SIGTERM");

  await startBackend(backend.port, { isCurrent: true });
  await page.reload();
  await click(page, "Approve");
  const next = await model.next();
  assert.deepEqual(next.body.messages.map(({ content }) => content), [...texts, "Rename it.", null, "The chat was renamed."]);
  next.write(10);
  next.finish();
  await untilFinished(page, [...texts, "Rename it.", next.text], [NOTES.user]);
  await page.getByRole("link", { name: "New title" }).waitFor();
});

test("the first example works after the upgrade step for Stop", options, async (t) => {
  const cwd = await unpackExample(t, FIRST);
  const worker = join(cwd, "backend/worker.py");
  await writeFile(worker, (await readFile(worker, "utf8")).replace(...UPGRADE_STEP));
  const { backend, model } = await startExample(t, { history: FIRST_HISTORY, cwd });
  const page = await browser.newPage();
  await page.goto(backend.url);
  await reloadAndStop(page, model);
});
