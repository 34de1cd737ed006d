// Runs the backend of examples/ai-chat against a cluster and a mock model, and operates its page.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { holdPort } from "../../kit/port.js";
import { Program } from "../../kit/program.js";
import { eventually } from "../../kit/wait.js";
import { AnswerCluster } from "./cluster.js";
import { startModel } from "./model.js";

/** @typedef {import("playwright-core").Page} Page */

export const EXAMPLE = fileURLToPath(new URL("../../../examples/ai-chat", import.meta.url));
export const PYTHON = join(EXAMPLE, ".venv/bin/python");

/** Installs what the example lacks, and builds its page with the client of WINGBEAT_BINARY. */
export function buildExample() {
  execFileSync("python3", [join(EXAMPLE, "run.py"), "--build-only"], { stdio: "pipe" });
}

/**
 * Starts the backend with all that it needs. `startBackend` starts another process on the same database.
 * @param {import("node:test").TestContext} t
 * @param {object} [options]
 * @param {string} [options.history]
 * @param {Record<string, string>} [options.env] more variables for the backend
 * @param {string} [options.cwd] the folder of another version of the example
 */
export async function startExample(t, { history, env: more, cwd = EXAMPLE } = {}) {
  const cluster = await AnswerCluster.start(t, { history });
  const model = await startModel(t);
  const folder = await mkdtemp(join(tmpdir(), "wingbeat-ai-chat-"));
  const database = join(folder, "chats");
  const settings = { MODEL_URL: model.url, MODEL_NAME: "mock", MODEL_KEY: "model-key", MAX_ANSWERS_PER_MINUTE: "1000" };
  const env = { ...process.env, ...cluster.env, ...settings, DATABASE: database, ...more };
  /** @type {Program[]} */
  const backends = [];
  t.after(async () => {
    await Promise.all(backends.map((backend) => backend.stop()));
    await rm(folder, { recursive: true });
  });

  /** @param {number} [port] @param {{isCurrent?: boolean}} [options] `isCurrent` ignores `cwd` */
  async function startBackend(port, { isCurrent = false } = {}) {
    const command = [PYTHON, "-m", "uvicorn", "backend.app:app", "--timeout-graceful-shutdown", "1"];
    command.push("--port", `${port ?? (await holdPort())}`);
    const backend = new Program(command, { cwd: isCurrent ? EXAMPLE : cwd, env, isQuiet: true });
    backends.push(backend);
    return backend.untilListening(/Uvicorn running on (\S+)/);
  }
  return { cluster, model, backend: await startBackend(), startBackend, database, env };
}

/**
 * Opens a tab with a session of Ann's, and waits until it has the state of its chat's answer.
 * @param {import("playwright-core").Browser} browser
 * @param {string} url
 */
export async function openTab(browser, url) {
  const context = await browser.newContext();
  await context.request.post(`${new URL(url).origin}/api/login`, { data: { user: "ann" } });
  return openIn(context, url);
}

/** Opens another tab with the same cookies. @param {import("playwright-core").BrowserContext} context @param {string} url */
export async function openIn(context, url) {
  const page = await context.newPage();
  /** @type {Promise<void>} */
  const joined = new Promise((resolve) => {
    page.on("websocket", (socket) =>
      socket.on("framereceived", ({ payload }) => /"answer:[^"]+","phx_history"/.test(`${payload}`) && resolve()),
    );
  });
  await page.goto(url);
  await joined;
  return page;
}

/** @param {Page} page @param {string} question */
export async function ask(page, question) {
  await page.getByLabel("Question").fill(question);
  await click(page, "Send");
}

/** Waits until the page shows exactly these messages. @param {Page} page @param {string[]} texts */
export function untilShows(page, ...texts) {
  return eventually("the page shows the messages", async () => {
    assert.deepEqual(await page.locator("article .text").allTextContents(), texts);
    return true;
  });
}

/**
 * Waits until the page takes the next question, and checks its messages and notes.
 * @param {Page} page
 * @param {string[]} texts
 * @param {string[]} [notes]
 */
export async function untilFinished(page, texts, notes = []) {
  await untilShows(page, ...texts);
  await page.locator(".writing").waitFor({ state: "detached" });
  await eventually("the page shows the notes, and no error", async () => {
    assert.deepEqual(await page.locator(".note").allTextContents(), notes);
    assert.deepEqual(await page.getByRole("alert").allTextContents(), [""]);
    return true;
  });
  assert.deepEqual(await page.locator("article .text").allTextContents(), texts);
}

/** The notes under an answer that has not ended with `ok`, by the reason. */
export const NOTES = {
  user: "You stopped this answer.",
  lost: "This answer was interrupted.",
  cancelled: "The server restarted during this answer.",
};

/** @param {Page} page @param {string} name */
export const click = (page, name) => page.getByRole("button", { name }).click();
