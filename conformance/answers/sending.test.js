// The scenario of every page that sends, with the page of examples/ai-chat and with that of docs/guide/ai-answers.md.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { createOpenAICompatible } from "@ai-sdk/openai-compatible";

import { launchChromium } from "../kit/chromium.js";
import { skipWithout } from "../kit/installed.js";
import { checkSending, sendingLimit } from "../kit/sending.js";
import { eventually } from "../kit/wait.js";
import { AnswerCluster } from "./cluster.js";
import { buildExample, startExample } from "./example.js";
import { BLOCKS } from "./manual.js";
import { startModel } from "./model.js";
import { serveProject, writeProject } from "./project.js";

const options = { ...sendingLimit, skip: skipWithout("redis-server") };

buildExample();
const project = await writeProject(BLOCKS);
const browser = await launchChromium();
after(() => browser.close());

const ANSWER = "Because.";
const respond = (completion) => [completion.say(ANSWER), completion.finish()];
const questionsOf = (messages) => messages.filter(({ role }) => role === "user").map(({ parts }) => parts[0].text);

const BOTH_PAGES = {
  field: (page) => page.getByLabel("Question"),
  button: (page) => page.getByRole("button", { name: "Send" }),
  shown: (page) => page.locator("article.user").allTextContents(),
  pending: (page) => page.locator(".sending, .retrying").filter({ hasText: "Sending…" }).allTextContents(),
  /** No question has stopped or replaced the answer to another, and none has two answers. */
  untilReady: (page) =>
    eventually("each question has its whole answer", async () => {
      const questions = await page.locator("article.user").count();
      assert.deepEqual(await page.locator("article.assistant").allTextContents(), Array(questions).fill(ANSWER));
      return true;
    }),
};

test("the example sends each question once", options, async (t) => {
  const { backend, startBackend, model } = await startExample(t);
  model.respond = respond;
  const body = JSON.stringify({ user: "ann" });
  const login = await fetch(`${backend.url}/api/login`, { method: "POST", headers: { "content-type": "application/json" }, body });
  const headers = { "x-user": "ann", cookie: login.headers.get("set-cookie").split(";")[0] };
  const get = (path) => fetch(`${backend.url}/api/chat/${path}`, { headers });
  await checkSending(t, browser, {
    ...BOTH_PAGES,
    async open(page) {
      await page.goto(`${backend.url}/?chat=one`);
      await page.getByRole("button", { name: "Log in as Ann" }).click();
      await page.getByLabel("Question").waitFor();
    },
    stored: async () => questionsOf(await (await get("one")).json()),
    // A worker that dies delays the next question for a minute. page.test.js has that case.
    async kill() {
      await eventually("the answer is stored", async () => (await (await get("one")).json()).at(-1).metadata.ending);
      await eventually("the answer has ended", async () => (await get("one/stream")).status === 204);
      await backend.stop("SIGKILL");
    },
    restart: () => startBackend(backend.port),
  });
});

test("the manual's page sends each question once", options, async (t) => {
  const model = await startModel(t);
  model.respond = respond;
  const settings = { model: createOpenAICompatible({ name: "mock", baseURL: model.url })("mock") };
  const { url, stored } = await serveProject(t, project, await AnswerCluster.start(t), settings);
  await checkSending(t, browser, {
    ...BOTH_PAGES,
    open: (page) => page.goto(url),
    stored: async () => questionsOf([...stored.values()]),
    // The manual leaves the HTTP server, the database and the HTML to the reader.
    except: ["kill", "script"],
  });
});
