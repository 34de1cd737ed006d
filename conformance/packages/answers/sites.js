// Starts a chat with two backends on two nodes: the example, or the manual's page with one of the manual's backends.

import assert from "node:assert/strict";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";

import { eventually } from "../../kit/wait.js";
import { AnswerCluster } from "./cluster.js";
import { click, openIn, openTab, startExample } from "./example.js";
import { filesOf, readPage } from "./manual.js";
import { startModel } from "./model.js";
import { environmentOf, forwardTo, importWith, renderChat, servePage, startServer, writeProject } from "./project.js";

/** @import { TestContext } from "node:test" */
/** @import { Browser, Page } from "playwright-core" */
/** @import { Backend } from "./project.js" */

/**
 * @typedef {object} Site
 * @property {AnswerCluster} cluster
 * @property {Awaited<ReturnType<typeof startModel>>} model
 * @property {Page[]} tabs two tabs of one chat, each with its own backend and its own node
 * @property {() => number} toolRuns
 * @property {(page: Page) => Promise<string[]>} texts of the messages that have any
 * @property {(page: Page) => Promise<string[]>} tools the state of each call, as the AI SDK names it
 * @property {(page: Page) => Promise<unknown>} regenerate
 * @property {(page: Page, text: string) => Promise<unknown>} editFirst
 */

/** The module that the manual's Node backend leaves to the reader. */
const MODEL = `
  import { createOpenAICompatible } from "@ai-sdk/openai-compatible";
  import { jsonSchema, tool } from "ai";

  export const runs = [];
  export const model = createOpenAICompatible({ name: "mock", baseURL: process.env.OPENAI_BASE_URL })("mock");
  export const tools = { rename_chat: tool({ inputSchema: jsonSchema({ type: "object" }), execute: () => runs.push("run") }) };
  export const toolApproval = { rename_chat: "user-approval" };
`;

/** The manual's page has no buttons to regenerate and to edit, so tests reach its chat. It also gets an effect that sets state. */
const ADDITIONS = `
  globalThis.chat = chat;
  const [, setCount] = useState(0);
  useEffect(() => setCount(JSON.stringify(chat.messages).length), [chat.messages]);
  const decide =`;

/** The first words of a card in the example, with the state that they show. */
const CARDS = Object.entries({
  "Rename this": "approval-requested",
  Asking: "approval-responded",
  Renamed: "output-available",
  "Did not": "output-denied",
  "May have": "output-error",
});

/** @param {TestContext} t @param {Browser} browser @returns {Promise<Site>} */
export async function startExampleSite(t, browser) {
  const { cluster, model, backend, startBackend, database } = await startExample(t);
  cluster.spreadPages();
  const db = new DatabaseSync(database, { timeout: 30_000 });
  t.after(() => db.close());
  db.exec("CREATE TABLE runs (title); CREATE TRIGGER run AFTER UPDATE OF title ON chats BEGIN INSERT INTO runs VALUES (new.title); END");
  const tabs = [];
  for (const { url } of [backend, await startBackend()]) tabs.push(await openTab(browser, `${url}/?chat=one`));
  return {
    cluster,
    model,
    tabs,
    toolRuns: () => db.prepare("SELECT * FROM runs").all().length,
    texts: (page) => page.locator("article .text").allTextContents(),
    tools: async (page) => (await page.locator(".tool p").allTextContents()).map((text) => CARDS.find(([words]) => text.startsWith(words))?.[1] ?? text),
    regenerate: (page) => click(page, "Regenerate"),
    async editFirst(page, text) {
      await page.getByRole("button", { name: "Edit" }).first().click();
      await page.getByLabel("New text").fill(text);
      await click(page, "Replace");
    },
  };
}

/**
 * @param {TestContext} t
 * @param {Browser} browser
 * @param {"storage.js" | "rows.js" | "routes.py"} listing the storage of the Node backend, or the Python backend
 * @returns {Promise<Site & {apis: {close(): Promise<void>}[]}>}
 */
export async function startManualSite(t, browser, listing) {
  /** @type {{close(): Promise<void>}[]} */
  const apis = [];
  // This hook comes first, because running answers are stored in the project's folder.
  t.after(() => Promise.all(apis.map((api) => api.close())));
  const files = filesOf(readPage("ai-answers.md"));
  const project = await writeProject({
    ...files,
    "Chat.jsx": `import { useEffect, useState } from "react";\n${files["Chat.jsx"]?.replace("const decide =", ADDITIONS)}`,
    "storage.js": files[listing === "rows.js" ? listing : "storage.js"] ?? "",
    "model.js": MODEL,
    "main.jsx": renderChat(),
  });
  const cluster = await AnswerCluster.start(t);
  cluster.spreadPages();
  const model = await startModel(t);
  const env = environmentOf(project, cluster, model);

  /** @returns {Promise<Backend>} */
  async function startBackend() {
    if (listing === "routes.py") return forwardTo((await startServer(t, ["--factory", "my_app:chat_app"], env)).url);
    const { api, route } = await importWith(join(project, "route.js"), env);
    apis.push(api);
    return (request) => route(request, "ann", "one");
  }

  const tabs = [];
  for (const backend of [await startBackend(), await startBackend()]) {
    tabs.push(await openIn(await browser.newContext(), await servePage(t, project, cluster, backend)));
  }
  const { runs } = listing === "routes.py" ? { runs: [] } : await import(join(project, "model.js"));
  return {
    cluster,
    model,
    tabs,
    apis,
    toolRuns: () => runs.length,
    texts: async (page) => (await page.locator("p").allTextContents()).map((text) => text.replace("ApproveDeny", "")).filter(Boolean),
    tools: (page) => page.evaluate("chat.messages.flatMap(({ parts }) => parts).filter((part) => part.toolCallId).map((part) => part.state)"),
    regenerate: (page) => page.evaluate("void chat.regenerate()"),
    editFirst: (page, text) => page.evaluate(`void chat.sendMessage({ text: ${JSON.stringify(text)}, messageId: chat.messages[0].id })`),
  };
}

/**
 * Waits until both tabs show exactly these messages and these calls, and agree that an answer is running or not.
 * @param {Site} site
 * @param {string[]} texts
 * @param {{isAnswering?: boolean, tools?: string[]}} [state]
 */
export function untilBothShow(site, texts, { isAnswering = false, tools = [] } = {}) {
  return eventually("both tabs show the chat", async () => {
    for (const tab of site.tabs) {
      const canStop = await tab.getByRole("button", { name: "Stop" }).isEnabled();
      assert.deepEqual([await site.texts(tab), await site.tools(tab), canStop], [texts, tools, isAnswering]);
      assert.equal(await tab.getByRole("button", { name: "Retry" }).count(), 0);
    }
    return true;
  });
}
